import { isDeepStrictEqual } from "node:util";
import type { Outcome } from "../lagging/normalizer.ts";
import type { Difference } from "./comparison.ts";
import { isPairOf, type Pair } from "./pairs.ts";
import { SIDES } from "./subject.ts";

/** One aspect, as the overlap has left it and as a serial order has. */
interface Deviation {
  readonly pair: Pair;
  readonly aspect: string;
  /** The name of the operation, if the aspect is its answer. */
  readonly answerOf: string | undefined;
  readonly actual: Outcome;
  readonly expected: Outcome;
}

/** A way in which cask may differ from both serial orders. docs/consistency.md explains each under its name. */
export interface Exception {
  readonly name: string;
  readonly reason: string;
  /** One operation of a pair is among `operations`, and the other is among `against`. */
  readonly pairs: readonly { readonly operations: readonly string[]; readonly against: readonly string[] }[];
  readonly onlyOnCluster?: boolean;
  readonly covers: (deviation: Deviation) => boolean;
}

const ENCRYPTION = "x-amz-server-side-encryption";
const KMS_KEY_ID = "x-amz-server-side-encryption-aws-kms-key-id";

const INHERITING_UPLOADS = [
  "PutObject",
  "PutObject:if-*",
  "PostObject",
  "CopyObject*",
  "CompleteMultipartUpload",
  "http:put",
  "http:complete",
  "http:restore",
  "http:rollback",
];
const OBJECT_DELETIONS = ["DeleteObject*", "http:delete", "lifecycle"];
const OBJECT_WRITES = [...INHERITING_UPLOADS, "PutObject:with-attributes", "http:undelete", ...OBJECT_DELETIONS];
const PUBLICATIONS = ["PutObject:with-attributes", "PutObjectAcl:public-read", "PutObjectAcl:version-public-read"];
const BUCKET_DELETIONS = ["DeleteBucket", "http:delete-bucket"];
const LIMIT_CHANGES = ["http:set-limits", "admin:set-bucket-quota", "PutBucketLifecycle*", "DeleteBucketLifecycle"];
const KEY_REMOVALS = ["http:remove-key", "admin:remove-user"];

export const EXCEPTIONS: readonly Exception[] = [
  {
    name: "An overwrite stays private",
    reason: "The upload has seen a private object, and only a later PutObjectAcl makes what it has stored public.",
    pairs: [{ operations: INHERITING_UPLOADS, against: [...OBJECT_DELETIONS, ...PUBLICATIONS] }],
    covers: isMorePrivate,
  },
  {
    name: "Created or replaced",
    reason: "An unconditional write tells what its node saw. To know more, it would need a round trip.",
    pairs: [{ operations: ["http:put", "http:restore"], against: OBJECT_WRITES }],
    covers: ({ answerOf, actual, expected }) =>
      answerOf !== undefined && isDeepStrictEqual({ ...actual, status: actual.status === 200 ? 201 : 200 }, expected),
  },
  {
    name: "An object is deleted twice",
    reason: "An unconditional deletion tells what its node saw. To know more, it would need a round trip.",
    pairs: [
      { operations: ["http:delete"], against: OBJECT_DELETIONS },
      {
        operations: ["lifecycle"],
        against: ["DeleteObject:if-match", "PutObject:if-match", "CopyObject:onto-itself*", "http:rollback"],
      },
    ],
    covers: (deviation) =>
      differsOnlyInDeleteMarkers(deviation) ||
      (isPairOf(deviation.pair, ["http:delete"], OBJECT_DELETIONS) && succeedsInsteadOf404(deviation)),
  },
  {
    name: "A bucket is deleted twice",
    reason: "Buckets can be deleted without a majority, so no node decides which request was first.",
    pairs: [{ operations: BUCKET_DELETIONS, against: BUCKET_DELETIONS }],
    covers: succeedsInsteadOf404,
  },
  {
    name: "An access key is removed twice",
    reason: "Removing a key is idempotent, and each request tells what its node saw.",
    pairs: [
      { operations: ["http:remove-key"], against: KEY_REMOVALS },
      { operations: ["admin:delete-service-account"], against: [...KEY_REMOVALS, "admin:delete-service-account"] },
    ],
    covers: (deviation) => succeedsInsteadOf404(deviation) || claimsRemoval(deviation),
  },
  {
    name: "A policy is removed twice",
    reason: "Removing a policy is idempotent, and each request tells what its node saw.",
    pairs: [{ operations: ["http:remove-policy"], against: ["http:remove-policy", "admin:remove-canned-policy"] }],
    onlyOnCluster: true,
    covers: ({ answerOf, actual, expected }) =>
      answerOf !== undefined && actual.body === expected.body.replace("found no policy", "removed the policy"),
  },
  {
    name: "Encrypted, but not labelled",
    reason: "The request has read its labels before the setting arrived. The data is encrypted with the same key.",
    pairs: [{ operations: ["PutObject"], against: ["PutBucketEncryption"] }],
    covers: (deviation) =>
      deviation.actual.headers[ENCRYPTION] === "AES256" && differsOnlyInHeaders(deviation, [ENCRYPTION, KMS_KEY_ID]),
  },
  {
    name: "A different 404",
    reason: "The request has passed one check before the deletion, and fails at the next.",
    pairs: [
      { operations: ["UploadPart", "CompleteMultipartUpload"], against: BUCKET_DELETIONS },
      { operations: ["PutObjectAcl*", "PutObjectTagging", "DeleteObjectTagging"], against: OBJECT_DELETIONS },
      { operations: ["admin:update-service-account"], against: [...KEY_REMOVALS, "admin:delete-service-account"] },
    ],
    covers: ({ answerOf, actual, expected }) =>
      answerOf !== undefined && actual.status === 404 && expected.status === 404,
  },
  {
    name: "A part comes too late",
    reason: "Parts are stored without consensus. The object has exactly the parts that its completion lists.",
    pairs: [{ operations: ["UploadPart*"], against: ["CompleteMultipartUpload"] }],
    covers: (deviation) => Boolean(deviation.answerOf?.startsWith("UploadPart")) && succeedsInsteadOf404(deviation),
  },
  {
    name: "A tag is changed too late",
    reason: "The request gets 503 and the object has expired, but its noncurrent version has the new tags.",
    pairs: [{ operations: ["PutObjectTagging*", "DeleteObjectTagging*"], against: ["lifecycle"] }],
    onlyOnCluster: true,
    covers: differsOnlyInNoncurrentTags,
  },
  {
    name: "The response shows later limits",
    reason: "The response is read after the change, and so may include the next one.",
    pairs: [{ operations: ["http:set-limits"], against: LIMIT_CHANGES }],
    covers: ({ answerOf, actual, expected }) =>
      answerOf === "http:set-limits" && actual.status === 200 && expected.status === 200,
  },
  {
    name: "Settings that exclude each other",
    reason: "Bucket settings can change without a majority, so each node checks them only against those that it has.",
    pairs: [
      { operations: ["PutBucketVersioning:suspended"], against: ["PutObjectLockConfiguration"] },
      { operations: ["PutBucketVersioning*"], against: ["http:set-limits"] },
    ],
    onlyOnCluster: true,
    covers: ({ aspect, answerOf, actual, expected }) =>
      answerOf === undefined
        ? ["versioning", "limits"].includes(aspect)
        : actual.status === 200 && expected.status >= 400,
  },
  {
    name: "A TTL beside a lifecycle rule",
    reason: "A new TTL replaces the expiration of the rule that its node has, and settings change without a majority.",
    pairs: [{ operations: ["http:set-limits"], against: ["PutBucketLifecycleConfiguration"] }],
    onlyOnCluster: true,
    covers: ({ aspect, actual }) => aspect === "lifecycle" && actual.body.match(/<Rule>/g)?.length === 2,
  },
  {
    name: "A service account outlives its parent",
    reason: "They are separate records. The account is bound to its parent's id, so it never works.",
    pairs: [{ operations: ["http:add-service-account"], against: KEY_REMOVALS }],
    onlyOnCluster: true,
    covers: ({ aspect, actual }) => aspect === "keys" && actual.body.includes("is disabled or gone"),
  },
  {
    name: "A policy is attached and removed",
    reason: "They are separate records. The missing policy may have had a Deny, so the key allows nothing.",
    pairs: [
      {
        operations: ["http:add-key", "http:attach-policy", "admin:set-user-policy"],
        against: ["http:remove-policy", "admin:remove-canned-policy"],
      },
    ],
    onlyOnCluster: true,
    covers: showsMissingPolicy,
  },
];

/** Returns the exceptions that together cover all differences from one serial order, or null if one is left over. */
export function exceptionsFor(pair: Pair, isCluster: boolean, differences: readonly Difference[]): Exception[] | null {
  const candidates = EXCEPTIONS.filter(
    ({ pairs, onlyOnCluster }) =>
      pairs.some(({ operations, against }) => isPairOf(pair, operations, against)) && (isCluster || !onlyOnCluster),
  );
  const applied = new Set<Exception>();
  for (const { aspect, actual, expected } of differences) {
    if (actual === undefined || expected === undefined) return null;
    const side = SIDES.find((each) => aspect === `answer ${each}`);
    const answerOf = side && pair[side].name;
    const deviation = { pair, aspect, answerOf, actual: JSON.parse(actual), expected: JSON.parse(expected) };
    const exception = candidates.find(({ covers }) => covers(deviation));
    if (!exception) return null;
    applied.add(exception);
  }
  return [...applied];
}

function isMorePrivate({ aspect, actual, expected }: Deviation): boolean {
  if (aspect === "anonymous download") return actual.status === 403 && expected.status === 200;
  const isPublic = ({ body }: Outcome) => body.includes("AllUsers");
  return aspect.startsWith("acl") && actual.status === 200 && !isPublic(actual) && isPublic(expected);
}

function succeedsInsteadOf404({ answerOf, actual, expected }: Deviation): boolean {
  return answerOf !== undefined && actual.status < 400 && expected.status === 404;
}

function differsOnlyInNoncurrentTags({ aspect, actual, expected }: Deviation): boolean {
  if (aspect.startsWith("tags of noncurrent")) return true;
  const withoutCount = (outcome: Outcome) => JSON.stringify(outcome).replace(/"x-amz-tagging-count":"\d+",?/, "");
  return aspect.startsWith("download of noncurrent") && withoutCount(actual) === withoutCount(expected);
}

function differsOnlyInHeaders({ actual, expected }: Deviation, names: readonly string[]): boolean {
  const without = (outcome: Outcome) => ({
    ...outcome,
    headers: Object.entries(outcome.headers).filter(([name]) => !names.includes(name)),
  });
  return isDeepStrictEqual(without(actual), without(expected));
}

function claimsRemoval({ answerOf, actual, expected }: Deviation): boolean {
  return answerOf !== undefined && actual.body === expected.body.replace('"removed":false', '"removed":true');
}

/** Compared with the order in which the attachment comes first, and the removal is refused. */
function showsMissingPolicy({ aspect, answerOf, actual, expected }: Deviation): boolean {
  if (answerOf !== undefined) return actual.status === 200 && expected.status === 412;
  if (aspect === "keys") return actual.body.includes("is missing, so it allows nothing");
  return aspect === "policies" || actual.status === 403;
}

/** A further delete marker also shifts the labels of the version ids. */
function differsOnlyInDeleteMarkers({ actual, expected }: Deviation): boolean {
  const withoutMarkers = (outcome: Outcome) =>
    JSON.stringify(outcome).replaceAll(/<DeleteMarker>.*?<\/DeleteMarker>|@id\d+|@new/g, "");
  return withoutMarkers(actual) === withoutMarkers(expected);
}
