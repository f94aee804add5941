/** The response to `POST /local/describe/` with `{"keys":[],"sample":true}`. */

import * as v from "valibot";
import { CaskError } from "../../core/errors.ts";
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

/** Throws PEER_FAILED. Nodes of 0.11 send no sample. */
export function parseSample(json: Json): SampleAnswer {
  const { success, output } = v.safeParse(ANSWER, json["sample"]);
  if (success) return output;
  throw new CaskError("PEER_FAILED", "it sent no sample of its blobs: upgrade it");
}
