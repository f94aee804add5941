import type { Action } from "./bucket.ts";
import * as buckets from "./bucket-actions.ts";
import { readAnything } from "./inspection.ts";
import * as objects from "./object-actions.ts";

/** A kind of state, the requests that change it, and those whose effect or answer depends on it. */
export interface Topic {
  readonly name: string;
  /** Runs in a new bucket that has both objects. */
  readonly setup: readonly Action[];
  /** Undoes a change, so that the next one has an effect again. */
  readonly reset?: Action;
  readonly changes: readonly Action[];
  readonly uses: readonly Action[];
  /** Who sends the uses. Default: the administrator. */
  readonly caller?: "user" | "anonymous";
  readonly needsMasterKey?: boolean;
}

const UPLOADS = [
  objects.put,
  objects.putThroughFiles,
  objects.putIfMatch,
  objects.copyFromOther,
  objects.copyOntoItself,
  objects.postForm,
  objects.completeUpload,
  objects.undelete,
  objects.rollBack,
];
const DELETIONS = [objects.deleteObject, objects.deleteVersion, objects.deleteBatch];
const READS = [objects.download, objects.copyToOther, readAnything];
const LOCKS = [objects.setRetention, objects.setLegalHold];
const ATTRIBUTES = [objects.setTags, objects.makePrivate, objects.makePublic];
const PUBLIC_ACCESS = [
  buckets.setBucketPolicy,
  buckets.setBucketAcl,
  buckets.setPublicAccessBlock,
  buckets.setOwnership,
];
const MULTIPART = [objects.beginUpload, objects.uploadPart, objects.completeUpload, objects.abortUpload];

export const TOPICS: readonly Topic[] = [
  {
    name: "acl",
    setup: [buckets.allowDownloads],
    reset: objects.makePublic,
    changes: [objects.makePrivate],
    uses: UPLOADS,
  },
  {
    name: "content",
    setup: [],
    changes: [objects.put, objects.putOther, ...DELETIONS],
    uses: [objects.putIfAbsent, ...UPLOADS, ...DELETIONS, ...READS, ...ATTRIBUTES],
  },
  {
    name: "attributes",
    setup: [],
    changes: ATTRIBUTES,
    uses: [objects.copyOntoItself, objects.undelete, ...READS, ...ATTRIBUTES],
  },
  {
    name: "anonymous",
    setup: [buckets.setBucketPolicy],
    changes: [buckets.setBucketPolicy, objects.makePrivate, objects.makePublic, ...PUBLIC_ACCESS],
    uses: [objects.download, objects.put, objects.postForm, objects.deleteBatch, ...READS],
    caller: "anonymous",
  },
  {
    name: "restrictions",
    setup: [objects.makePrivate],
    changes: PUBLIC_ACCESS,
    uses: [objects.put, objects.makePublic, objects.undelete, ...READS, ...PUBLIC_ACCESS],
  },
  {
    name: "user",
    setup: [buckets.setUserPolicy, buckets.addUser],
    reset: buckets.addUser,
    changes: [
      buckets.setUserPolicy,
      buckets.setUserPolicy,
      buckets.setBucketPolicy,
      buckets.removeUser,
      buckets.addUser,
    ],
    uses: [...UPLOADS, ...DELETIONS, ...READS],
    caller: "user",
  },
  {
    name: "versioning",
    setup: [],
    changes: [buckets.enableVersioning, buckets.suspendVersioning],
    uses: [buckets.setObjectLock, ...UPLOADS, ...DELETIONS],
  },
  {
    name: "versions",
    setup: [buckets.enableVersioning, objects.put],
    changes: [objects.put, ...DELETIONS],
    uses: [objects.putIfAbsent, objects.undelete, objects.rollBack, ...DELETIONS, ...READS, ...ATTRIBUTES],
  },
  {
    name: "default-retention",
    setup: [buckets.enableVersioning],
    changes: [buckets.setObjectLock],
    uses: [buckets.suspendVersioning, ...UPLOADS, ...LOCKS],
  },
  {
    name: "locks",
    setup: [buckets.enableVersioning, buckets.setObjectLock, objects.put],
    changes: [objects.put, ...LOCKS],
    uses: [objects.deleteVersion, objects.deleteVersion, objects.download, ...LOCKS],
  },
  { name: "encryption", needsMasterKey: true, setup: [], changes: [buckets.setEncryption], uses: UPLOADS },
  { name: "lifecycle", setup: [], changes: [buckets.setLifecycle], uses: [objects.put, objects.beginUpload, ...READS] },
  {
    name: "quota",
    setup: [buckets.setQuota],
    changes: [buckets.setQuota, objects.putOther, objects.putOther, objects.deleteBatch],
    uses: UPLOADS,
  },
  { name: "multipart", setup: [objects.beginUpload], changes: MULTIPART, uses: [objects.listParts, ...MULTIPART] },
  {
    name: "existence",
    setup: [objects.deleteBatch],
    changes: [buckets.emptyAndDeleteBucket, buckets.createBucket, objects.put],
    uses: [
      buckets.createBucket,
      buckets.deleteBucket,
      buckets.deleteBucket,
      buckets.setBucketTags,
      readAnything,
      ...UPLOADS,
    ],
  },
];

export const ALL_ACTIONS = [...new Set(TOPICS.flatMap(({ changes, uses }) => [...changes, ...uses]))];
