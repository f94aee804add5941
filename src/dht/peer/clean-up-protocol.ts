/** `POST /local/clean-up/`, with which one node asks each member to take a step of a clean-up of blobs. */

import * as v from "valibot";
import { CaskError } from "../../core/errors.ts";
import { isKey, type Key } from "../../core/key.ts";
import { HAS_KEYS_MAX_COUNT } from "../../core/limits.ts";

const KEY = v.custom<Key>((key) => typeof key === "string" && isKey(key));
const AMOUNT = v.pipe(v.number(), v.safeInteger(), v.minValue(0));
/** By the cluster's clock. A list of unknown age may date from before 1970. */
const TIME = v.pipe(v.number(), v.safeInteger());

function batchOf<Item extends v.GenericSchema>(item: Item) {
  return v.pipe(v.array(item), v.maxLength(HAS_KEYS_MAX_COUNT));
}

/** One run of a clean-up. Its client keeps this between its requests, so that any node can take each of them. */
export const RUN = v.object({
  /** Identifies the list. A run that repeats a list has the same id. */
  id: AMOUNT,
  /** By the cluster's clock. */
  begunMs: AMOUNT,
  olderThanMs: AMOUNT,
  /** The `membersDigest` of the nodes that take part. */
  members: v.string(),
  /** How many blobs and bytes the list may lack. */
  limit: v.optional(v.object({ count: AMOUNT, bytes: AMOUNT })),
});
export type CleanUpRun = v.InferOutput<typeof RUN>;

/** `isNew`: the mark counts from now, even if the node has an older one. */
const UNLISTED = v.object({ key: KEY, sizeBytes: AMOUNT, isNew: v.boolean() });
export type UnlistedBlob = v.InferOutput<typeof UNLISTED>;

const REQUEST = v.variant("step", [
  v.object({ step: v.literal("check"), run: RUN, keys: batchOf(KEY) }),
  v.object({ step: v.literal("mark"), run: RUN, blobs: batchOf(UNLISTED), listMadeMs: TIME }),
  v.object({ step: v.literal("delete"), run: RUN, keys: batchOf(KEY), markedByMs: TIME }),
  v.object({ step: v.literal("finish"), run: RUN, keys: batchOf(KEY) }),
  v.object({ step: v.literal("spare"), key: KEY }),
]);
export type CleanUpRequest = v.InferOutput<typeof REQUEST>;

/** What one node knows about a blob. */
const FINDING = v.object({
  /** `standalone`: it has a replica, and has verified that it has no footer. */
  replica: v.picklist(["absent", "standalone", "object", "unreadable"]),
  sizeBytes: AMOUNT,
  /** Since when the node has had its mark, by the cluster's clock. `read`: a download has removed the mark. */
  mark: v.nullable(v.union([AMOUNT, v.literal("read")])),
});
export type Finding = v.InferOutput<typeof FINDING>;

const ANSWER = v.object({
  /** Why the node takes no part. */
  refusal: v.optional(v.string()),
  /** For `check`, in the order of the keys. */
  findings: v.optional(v.array(FINDING)),
  /** For `check`: when the list was made, if an earlier run has given it to this node. */
  listMadeMs: v.optional(TIME),
  /** For `mark`: the list lacks more than the run allows. */
  isOverLimit: v.optional(v.boolean()),
  /** For `delete`: the blobs of which the node has no replica any more. */
  gone: v.optional(batchOf(KEY)),
  /** For `spare`: the node has a replica, and no clean-up that has begun will delete it. */
  isSpared: v.optional(v.boolean()),
});
export type CleanUpAnswer = v.InferOutput<typeof ANSWER>;

export function parseCleanUpRequest(value: unknown): CleanUpRequest {
  if (v.is(REQUEST, value)) return value;
  throw new CaskError("BAD_REQUEST", "expected a step of a clean-up. All nodes must have the same version for that");
}

export function parseCleanUpAnswer(value: unknown): CleanUpAnswer {
  if (v.is(ANSWER, value)) return value;
  throw new CaskError("PEER_FAILED", "unexpected response to a step of a clean-up");
}
