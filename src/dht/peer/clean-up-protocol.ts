/** `POST /local/clean-up/`, with which the node that coordinates a clean-up of blobs asks each member. */

import * as v from "valibot";
import { CaskError } from "../../core/errors.ts";
import { isKey, type Key } from "../../core/key.ts";
import { HAS_KEYS_MAX_COUNT } from "../../core/limits.ts";

const KEYS = v.pipe(
  v.array(v.custom<Key>((key) => typeof key === "string" && isKey(key))),
  v.maxLength(HAS_KEYS_MAX_COUNT),
);

/** A time on the monotonic clock of one process. It means nothing to any other. */
export const MOMENT = v.object({ process: v.string(), timeMs: v.pipe(v.number(), v.finite()) });
export type Moment = v.InferOutput<typeof MOMENT>;

export const RUN_NUMBER = v.pipe(v.number(), v.safeInteger(), v.minValue(1));

const BATCH = {
  run: RUN_NUMBER,
  /** The node keeps each blob that it has used since this moment. */
  cutoff: MOMENT,
  /** The `membersDigest` of the nodes that are asked. */
  members: v.string(),
  keys: KEYS,
};

const REQUEST = v.variant("step", [
  v.object({ step: v.literal("begin"), olderThanMs: v.pipe(v.number(), v.finite()), members: v.string() }),
  v.object({ step: v.literal("check"), ...BATCH }),
  v.object({ step: v.literal("delete"), ...BATCH }),
]);
export type CleanUpRequest = v.InferOutput<typeof REQUEST>;

/**
 * What one node says about a blob. `unused`: it has a replica that it would delete, and the replica has no footer.
 * `absent`: it has none, or has just deleted it. Each of the others keeps the blob on all nodes.
 */
const VERDICT = v.picklist(["absent", "unused", "recent", "object", "unreadable"]);
export type Verdict = v.InferOutput<typeof VERDICT>;

const ANSWER = v.object({
  /** Why the node takes no part. `waitMs` tells when it can, if that is only a matter of time. */
  refusal: v.optional(v.object({ reason: v.string(), waitMs: v.optional(v.number()) })),
  /** For `begin`. */
  cutoff: v.optional(MOMENT),
  /** For `check` and `delete`, in the order of the keys. */
  verdicts: v.optional(v.array(VERDICT)),
});
export type CleanUpAnswer = v.InferOutput<typeof ANSWER>;

export function parseCleanUpRequest(value: unknown): CleanUpRequest {
  if (v.is(REQUEST, value)) return value;
  throw new CaskError("BAD_REQUEST", "expected a step of a clean-up");
}

export function parseCleanUpAnswer(value: unknown): CleanUpAnswer {
  if (v.is(ANSWER, value)) return value;
  throw new CaskError("PEER_FAILED", "unexpected response to a step of a clean-up");
}
