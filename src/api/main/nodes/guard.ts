import type { IncomingMessage, ServerResponse } from "node:http";
import { CaskError } from "../../../core/errors.ts";
import { HEADER } from "../../../dht/peer/protocol.ts";
import type { PeerContext } from "../../serving/blob-context.ts";
import type { Handler } from "../../serving/handlers.ts";

/** After this many interim responses (15 minutes) the request is considered stuck. */
export const PEER_PROCESSING_MAX_COUNT = 1_200;

/** The interval between interim responses, which must be well below PEER_ASK_TIMEOUT_MS. */
export const PEER_PROCESSING_MS = 750;

export function guarded(context: PeerContext, handler: Handler): Handler {
  return async (req, res) => {
    guard(context, req, res);
    return handler(req, res);
  };
}

/** Admits only callers that know the secret and meant this node. */
export function guard(context: PeerContext, req: IncomingMessage, res: ServerResponse): void {
  if (!context.secrets.accepts(req.headers[HEADER.secret])) {
    throw new CaskError("FORBIDDEN", "the cluster secret (header X-Cask-Cluster-Secret) is missing or wrong");
  }
  res.setHeader(HEADER.node, context.cluster.uuid);
  const meant = req.headers[HEADER.node];
  if (meant !== undefined && meant !== context.cluster.uuid) {
    throw new CaskError("WRONG_NODE", `this is node ${context.cluster.uuid}, not ${meant}`);
  }
  if (context.writes.isHanging) res.setHeader(HEADER.hanging, "true");
  // Go nodes don't send this header, and accept few interim responses
  if (meant !== undefined) sendProcessing(req, res, context);
}

/**
 * Sends `102 Processing` until the response begins, but not while writes to the storage hang. Each restarts the
 * sender's timeout, which can thus be short although a slow link or a busy disk takes long. A proxy between nodes must
 * forward them. Go nodes get none, because older versions of their HTTP client fail after five.
 */
function sendProcessing(req: IncomingMessage, res: ServerResponse, { clock, writes }: PeerContext): void {
  let count = 0;
  const next = () =>
    clock.timer(PEER_PROCESSING_MS, () => {
      if (res.headersSent || res.destroyed || ++count > PEER_PROCESSING_MAX_COUNT) return;
      if (!writes.isHanging) writeProcessing(req, res);
      cancel = next();
    });
  let cancel = next();
  res.once("close", () => cancel());
}

/** Tells the sender whether the network is what holds a request up. Node.js can't add a header to this status. */
function writeProcessing(req: IncomingMessage, res: ServerResponse): void {
  const awaitsBytes = !req.complete && req.readableLength === 0;
  if (awaitsBytes) res.socket?.write(`HTTP/1.1 102 Processing\r\n${HEADER.awaitsBytes}: true\r\n\r\n`);
  else res.writeProcessing();
}
