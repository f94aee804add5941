import * as v from "valibot";
import { mapOf, type Parsed } from "../../core/json.ts";
import { PEER_ASK_TIMEOUT_MS } from "../../core/limits.ts";
import type { Message } from "../../dht/peer/messages.ts";
import { PATH } from "../../dht/peer/protocol.ts";
import { BLOB_TOTALS } from "../../dht/peer/sample-protocol.ts";

const bytes = v.nullish(v.number());

/** The gauges that are the same on all nodes. */
export type Figures = Parsed<typeof FIGURES>;
const FIGURES = v.object({
  /** The severity of each notice, by its code. */
  notices: mapOf(v.number()),
  space: v.nullable(v.object({ current_bytes: bytes, history_bytes: bytes, shortfall_bytes: bytes })),
  blobs: v.nullable(BLOB_TOTALS),
});

export const FIGURES_MESSAGE: Message<{ readonly figures: boolean }, Figures> = {
  path: PATH.overview,
  parseRequest: (json) => ({ figures: json["figures"] === true }),
  parseAnswer: (json) => v.parse(FIGURES, json),
  stallMs: PEER_ASK_TIMEOUT_MS,
};
