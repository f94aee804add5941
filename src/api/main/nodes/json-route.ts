import type { IncomingMessage } from "node:http";
import { SMALL_BODY_MAX_BYTES } from "../../../core/limits.ts";
import { type Json, parseJsonObject } from "../../../dht/peer/protocol.ts";
import { readBytes } from "../../http/transfer/read-body.ts";
import { closeSignal, sendJson } from "../../http/transfer/responses.ts";
import type { PeerContext } from "../../serving/blob-context.ts";
import type { Handler } from "../../serving/handlers.ts";
import { guarded } from "./guard.ts";

/** A route for other nodes whose request and response are JSON. */
export function jsonRoute(context: PeerContext, answer: (json: Json, signal: AbortSignal) => unknown): Handler {
  return guarded(context, async (req, res) => {
    sendJson(res, 200, await answer(await readJson(req, context, SMALL_BODY_MAX_BYTES), closeSignal(res)));
  });
}

/** An empty body counts as an empty object. */
export async function readJson(req: IncomingMessage, context: PeerContext, maxBytes: number): Promise<Json> {
  const bytes = await readBytes(req, maxBytes, context);
  return parseJsonObject(bytes.toString("utf8") || "{}");
}
