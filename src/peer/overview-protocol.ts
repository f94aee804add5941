import * as v from "valibot";
import { CaskError } from "../core/errors.ts";
import { type Parsed, text } from "../core/json.ts";
import { isAmount, type Json } from "./protocol.ts";

const amount = v.custom<number>(isAmount);

/** What an operator should know. `bad`: act now. `warn`: good to know. */
export type Notice = Parsed<typeof NOTICE>;
const NOTICE = v.object({ level: v.picklist(["bad", "warn", "good"]), text });

/** Work in progress. `secondsLeft`: estimated, or null. */
export type Progress = Parsed<typeof PROGRESS>;
const PROGRESS = v.object({ done: amount, of: amount, secondsLeft: v.nullable(amount) });

/** The response of `POST /local/overview/`: what dashboards show about a node. Older versions lack optional fields. */
export type NodeOverview = Parsed<typeof OVERVIEW>;
const OVERVIEW = v.object({
  /** With the commit, if it is known. */
  version: v.optional(v.pipe(text, v.regex(/^\d[\w.+-]*$/))),
  freeBytes: v.nullable(amount),
  totalBytes: v.nullable(amount),
  /** Estimated size of all replicas. */
  storedBytes: v.nullish(amount),
  /** Null while they are being counted. */
  replicas: v.nullable(amount),
  /** Of the blobs that were queued since the queue was last empty. */
  repair: PROGRESS,
  scrub: PROGRESS,
  traffic: v.object({ end: amount, steps: v.array(v.array(amount)) }),
  /** Problems of this node alone. */
  notices: v.array(NOTICE),
  /** Why no other node should stop now, or null. */
  recovering: v.nullish(text),
});

/** Throws PEER_FAILED. */
export function parseOverview(json: Json): NodeOverview {
  const { success, output } = v.safeParse(OVERVIEW, json);
  if (success) return output;
  throw new CaskError("PEER_FAILED", "the node sent an invalid overview; it may have another version");
}
