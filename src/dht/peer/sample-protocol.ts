/** The responses to `POST /local/describe/` with `{"keys":[]}` and `"sample":true` or `"share":true`. */

import * as v from "valibot";
import { CaskError } from "../../core/errors.ts";
import { type Parsed, text } from "../../core/json.ts";
import { isKey, type Key } from "../../core/key.ts";
import { MIB } from "../../core/limits.ts";
import { isAmount, type Json } from "./protocol.ts";

export const SAMPLE_RESPONSE_MAX_BYTES = MIB;

/** Some of a node's standalone blobs. See `Sample`. */
export interface SampleReport {
  readonly halvings: readonly number[];
  readonly blobs: readonly (readonly [key: Key, sizeBytes: number])[];
}

/** `counting`: the node has no sample yet, and must be asked again. */
export type SampleAnswer = SampleReport | "counting";

const amount = v.custom<number>(isAmount);
const key = v.custom<Key>((value) => typeof value === "string" && isKey(value));
const ANSWER = v.union([
  v.literal("counting"),
  v.object({ halvings: v.array(amount), blobs: v.array(v.tuple([key, amount])) }),
]);

/** Standalone blobs, without replicas. */
export type BlobTotals = Parsed<typeof BLOB_TOTALS>;
export const BLOB_TOTALS = v.object({
  count: amount,
  bytes: amount,
  /** Whether the figures are extrapolated from a sample. */
  estimated: v.boolean(),
});

/** See `countOwnShare`. Only shares with the same `division` add up. */
export type BlobShare = Parsed<typeof SHARE>;
const SHARE = v.object({ ...BLOB_TOTALS.entries, division: text });

export function parseShare(json: Json): BlobShare | null {
  const share = json["share"];
  return v.is(SHARE, share) ? share : null;
}

/** Throws PEER_FAILED. Nodes of 0.11 send no sample. */
export function parseSample(json: Json): SampleAnswer {
  const { success, output } = v.safeParse(ANSWER, json["sample"]);
  if (success) return output;
  throw new CaskError("PEER_FAILED", "it sent no sample of its blobs: upgrade it");
}
