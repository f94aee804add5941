import type { IncomingMessage, ServerResponse } from "node:http";
import { CaskError } from "../../../core/errors.ts";
import { isKey, type Key } from "../../../core/key.ts";
import { BATCH_MAX_COUNT, GET_HEDGE_MS, TINY_BLOB_MAX_BYTES } from "../../../core/limits.ts";
import { REPLICA_PURPOSES, type ReplicaPurpose } from "../../../core/space-policy.ts";
import {
  ASKED_MAX_BYTES,
  BATCH_BODY_MAX_BYTES,
  type BatchOutcome,
  decodeAsked,
  decodeBatch,
  encodeReplicas,
} from "../../../dht/peer/batch-protocol.ts";
import { sourceOfBytes } from "../../../dht/peer/peer.ts";
import { HEADER } from "../../../dht/peer/protocol.ts";
import { readBytes, readReplicas } from "../../http/transfer/read-body.ts";
import { sendJson } from "../../http/transfer/responses.ts";
import type { PeerContext } from "../../serving/blob-context.ts";

/** Stores each blob independently: one that is refused does not affect the others. */
export async function putBatch(context: PeerContext, req: IncomingMessage, res: ServerResponse): Promise<void> {
  const purpose = acceptedPurpose(context, req);
  using transits = new DisposableStack();
  for (const key of announcedKeys(req)) transits.use(context.localPeer.inTransit.begin(key, purpose));
  const body = await readReplicas(req, BATCH_BODY_MAX_BYTES, context);
  const items = decodeBatch(body.bytes);
  const copies = await Promise.all(
    items.map(({ key, bytes }) =>
      context.localPeer.put(key, sourceOfBytes(bytes), undefined, purpose).catch((error: unknown): BatchOutcome => {
        if (error instanceof CaskError) return { error: { code: error.code, message: error.message } };
        context.log.error({ err: error }, `${key} could not be stored because of an unexpected error`);
        return { error: { code: "INTERNAL", message: "unexpected error; see the log of this node" } };
      }),
    ),
  );
  sendJson(res, 200, { copies });
  if (copies.every((copy) => "store" in copy)) body.free(); // a write that has timed out may still read it
}

/** Repair leaves these blobs alone while their bytes arrive. */
function announcedKeys({ headers }: IncomingMessage): Key[] {
  return String(headers[HEADER.keys] ?? "")
    .split(",", BATCH_MAX_COUNT)
    .filter(isKey);
}

/** Returns the small blobs that this node can read at once, and null for the others. */
export async function fetchBatch(context: PeerContext, req: IncomingMessage, res: ServerResponse): Promise<void> {
  const keys = decodeAsked(await readBytes(req, ASKED_MAX_BYTES, context));
  const copies = await Promise.all(
    keys.map((key) => context.localPeer.tryReadSmall(key, GET_HEDGE_MS, TINY_BLOB_MAX_BYTES)),
  );
  const body = encodeReplicas(copies);
  res.writeHead(200, { "content-type": "application/octet-stream", "content-length": body.length }).end(body);
}

export function purposeOf(req: IncomingMessage): ReplicaPurpose {
  return REPLICA_PURPOSES.find((each) => each === req.headers[HEADER.purpose]) ?? "upload";
}

/** Returns the purpose of a request's replicas. Throws before the body is read if this node is read-only for them. */
export function acceptedPurpose({ writes, cluster }: PeerContext, req: IncomingMessage): ReplicaPurpose {
  const purpose = purposeOf(req);
  writes.assertAccepts(purpose, cluster.uuid);
  return purpose;
}
