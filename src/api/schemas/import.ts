/** The messages of `POST /import/`. A request is one line of JSON, which an object's content may follow. */

import * as v from "valibot";
import type { AccessKey } from "../../core/access-key.ts";
import { ALGORITHMS } from "../../core/hashing/hashers.ts";
import { count, listOf, type Parsed, parserOf, text } from "../../core/json.ts";
import type { BucketSettings } from "../../model/buckets/settings.ts";
import type { Lock, ObjectAttributes, ObjectDetails, Order } from "../../model/metadata/object-version.ts";
import type { ClaimedBucket } from "../../model/objects/imports/imported-buckets.ts";
import { digestOf } from "../../model/objects/imports/ledger.ts";
import { SETTING_TITLES } from "../../model/objects/imports/settings.ts";
import { ATTRIBUTES } from "./restore-line.ts";

/** So many object keys of the greatest length fit into one line, even if all their characters are escaped. */
export const LOOKUP_MAX_COUNT = 500;

/** The command needs a node with at least this version of the messages. A node also serves older commands. */
export const PROTOCOL_VERSION = 2;

const bucket = text;
/** Identifies the server that is imported. */
const source = v.pipe(text, v.maxLength(300));
const isDryRun = v.boolean();
/** A value that a parser of `restore-line.ts` checks. */
const asInRestore = v.unknown();

const KEY = v.strictObject({
  secret: text,
  endsMs: v.optional(count()),
  isDisabled: v.optional(v.literal(true)),
  policies: v.optional(v.array(text)),
  account: v.optional(
    v.object({ parent: text, policy: v.optional(text), label: v.optional(text), description: v.optional(text) }),
  ),
});

const PROOF = v.strictObject({ algorithm: v.picklist(Object.keys(ALGORITHMS)), digest: text, isOfParts: v.boolean() });

function request<const Action extends string, Fields extends v.ObjectEntries>(action: Action, fields: Fields) {
  return v.strictObject({ action: v.literal(action), ...fields });
}

const REQUEST = v.variant("action", [
  request("describe", { source }),
  request("setMinioOrigin", {}),
  request("openBucket", {
    bucket,
    source,
    formerSource: v.optional(source),
    settings: asInRestore,
    startsAfresh: v.optional(v.boolean()),
    isNamed: v.optional(v.boolean()),
    isDryRun,
  }),
  request("setBucket", { bucket, title: v.picklist(SETTING_TITLES), settings: asInRestore, isDryRun }),
  request("noteComplete", { bucket, completeMs: count() }),
  request("noteSwitch", { bucket }),
  request("noteLastRun", { bucket }),
  request("removeBucket", { bucket, isDryRun }),
  request("forgetBucket", { bucket }),
  request("lookUp", { bucket, names: listOf(text, LOOKUP_MAX_COUNT) }),
  request("list", { bucket, from: text, below: v.optional(v.strictObject({ name: text, id: text })) }),
  request("listCurrent", { bucket, from: text }),
  request("putMarker", { bucket, name: text, version: asInRestore }),
  request("putObject", {
    file: asInRestore,
    version: asInRestore,
    isMultipart: v.boolean(),
    isEncrypted: v.boolean(),
    proof: PROOF,
    /** The delete marker that keeps the version noncurrent. */
    cover: v.optional(asInRestore),
    /** Set for a new key in a switched bucket: the digest of the bucket's access settings in the source. */
    access: v.optional(text),
  }),
  request("amendVersion", { bucket, id: text, attributes: v.strictObject(ATTRIBUTES) }),
  request("removeVersion", { bucket, id: text }),
  request("setPolicy", { source, name: text, document: v.nullable(text), isDryRun }),
  request("noteKeys", { source: v.optional(source), names: listOf(text, LOOKUP_MAX_COUNT) }),
  request("setKey", { source, name: text, key: v.union([KEY, v.picklist(["disabled", "removed"])]), isDryRun }),
]);

export type ImportRequest = Parsed<typeof REQUEST>;
export type RequestOf<Action> = Extract<ImportRequest, { readonly action: Action }>;
export type ImportedKey = Parsed<typeof KEY>;

export const importRequestIn = parserOf(REQUEST, (field) => `the field ${field} is missing, unknown or invalid`);

/** What an import must know about the cluster. */
export interface Destination {
  /** The command refuses a node that leaves this out. */
  readonly protocolVersion?: number;
  /** The access keys that were created in cask, and that earlier runs have seen in this source too. */
  readonly sharedKeys: readonly string[];
  /** The access keys of CASK_ACCESS_KEYS. */
  readonly configuredKeys: readonly Omit<AccessKey, "secret">[];
  /** The ids and names of the master keys. */
  readonly masterKeys: readonly string[];
  readonly webhooks: readonly string[];
  readonly bucketCount: number;
  /** The buckets that no import has created, as far as this cluster knows. */
  readonly otherBuckets: readonly { readonly name: string; readonly createdMs: number }[];
  /** The buckets that imports from any source have created. */
  readonly claimedBuckets: readonly ClaimedBucket[];
  readonly isFromMinio: boolean;
  /** An estimate of how much object data fits, with all its replicas. Null: unknown. */
  readonly roomBytes: number | null;
  /** What earlier runs have brought from this source, and still exists. */
  readonly imported: Readonly<Record<"buckets" | "keys" | "policies", readonly string[]>>;
}

/** What tells the versions of an object apart, and one null version from the next. */
export interface VersionIdentity {
  readonly name: string;
  readonly versionId: string;
  readonly modifiedMs: number;
  /** Null for a delete marker. */
  readonly etag: string | null;
  readonly sizeBytes: number;
}

/** An object as applications see it in cask. */
export interface CurrentObject {
  readonly name: string;
  readonly sizeBytes: number;
  readonly etag: string;
  readonly modifiedMs: number;
  /** Whether its ACL or its bucket lets anonymous clients download it. */
  readonly isPublic: boolean;
}

export type Attributes = ObjectAttributes & Lock;

/** A version that an import has stored. */
export interface StoredVersion extends VersionIdentity {
  readonly id: string;
  readonly order: Order;
  readonly attributes: Attributes;
  /** The result of `descriptionDigestOf`. Only a lookup has it, and only for objects. */
  readonly description?: string;
  /** Set if it was deleted in cask. */
  readonly endedBy?: "client" | "lifecycle";
  /** Set if a lifecycle rule in cask has put a delete marker on top of it. */
  readonly hasExpiryMarker?: true;
}

/**
 * Changes with an object's type, headers and metadata. It ignores the headers that follow from cask's own encryption.
 */
export function descriptionDigestOf({ type, headers = {}, metadata = {} }: Description): string {
  const kept = Object.entries(headers).filter(([name]) => !name.startsWith("x-amz-server-side-encryption"));
  return digestOf({ type, headers: Object.fromEntries(kept), metadata });
}

type Description = Pick<ObjectDetails, "type" | "headers" | "metadata">;

export type ListPosition = Pick<RequestOf<"list">, "from" | "below">;

interface Answers {
  readonly describe: Destination;
  readonly openBucket: {
    readonly isClaimed: boolean;
    readonly hasPolicy: boolean;
    /** The bucket's present settings in cask. */
    readonly settings: BucketSettings;
  };
  /** See `ImportedObjects`. */
  readonly lookUp: {
    readonly objects: readonly (readonly StoredVersion[] | null)[];
    readonly forgottenUntilMs: number;
    readonly isSwitched: boolean;
  };
  readonly listCurrent: {
    readonly objects: readonly CurrentObject[];
    readonly next: string | null;
    readonly hasPolicy: boolean;
  };
  readonly list: {
    readonly versions: readonly StoredVersion[];
    readonly next: ListPosition | null;
    /** Whether a client has changed the bucket, or one of these versions. */
    readonly isSwitched: boolean;
  };
}

export type AnswerTo<Action> = Action extends keyof Answers ? Answers[Action] : { readonly isChanged: boolean };
