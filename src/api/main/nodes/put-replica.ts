import type { IncomingMessage, ServerResponse } from "node:http";
import type { Key } from "../../../core/key.ts";
import type { PutReceipt } from "../../../dht/peer/peer.ts";
import { HEADER } from "../../../dht/peer/protocol.ts";
import { receiveUpload } from "../../../dht/replica/staged-upload.ts";
import { contentLength } from "../../http/transfer/read-body.ts";
import { holdReplica } from "../../http/transfer/request-memory.ts";
import { sendJson } from "../../http/transfer/responses.ts";
import { uploadOf } from "../../http/transfer/upload.ts";
import type { PeerContext } from "../../serving/blob-context.ts";
import { acceptedPurpose, purposeOf } from "./batches.ts";
import { siblingUploadOf } from "./sibling-upload.ts";

/** `POST /local/` as Go nodes send it: multipart, answered with the key as text. */
export async function postLocal(context: PeerContext, req: IncomingMessage, res: ServerResponse): Promise<void> {
  const { key } = await storeReplica(context, req, undefined);
  res.writeHead(200, { "content-type": "text/plain; charset=utf-8", "content-length": key.length }).end(key);
}

/** Stores a replica on this node. */
export async function putLocal(
  context: PeerContext,
  req: IncomingMessage,
  res: ServerResponse,
  key: Key,
): Promise<void> {
  context.localPeer.checkDeleted(key, purposeOf(req)); // before the body is read
  using _transit = context.localPeer.inTransit.begin(key, acceptedPurpose(context, req));
  const { store, outcome } = await storeReplica(context, req, key);
  res.setHeader(HEADER.store, store);
  res.setHeader(HEADER.outcome, outcome);
  sendJson(res, outcome === "stored" ? 201 : 200, { key, outcome });
}

/** Another node takes back the replica of an upload that it has rejected. */
export async function deleteLocal(context: PeerContext, res: ServerResponse, key: Key): Promise<void> {
  await context.removeReplica(key);
  sendJson(res, 200, { key });
}

async function storeReplica(
  context: PeerContext,
  req: IncomingMessage,
  expected: Key | undefined,
): Promise<PutReceipt & { readonly key: Key }> {
  const replica = await replicaIn(context, req, expected);
  using received = await receiveUpload(replica);
  const { key, stage } = await received.seal();
  return { key, ...(await context.localPeer.put(key, stage, undefined, replica.purpose)) };
}

async function replicaIn(context: PeerContext, req: IncomingMessage, expected: Key | undefined) {
  const purpose = acceptedPurpose(context, req);
  const shared = expected && siblingUploadOf(req, expected, context.siblingDrives);
  await holdReplica(req, shared ? shared.sizeBytes : contentLength(req));
  const upload = shared ?? (await uploadOf(req, context, expected));
  // Staging alone would take space that belongs to uploads. The commit checks the space again.
  if (purpose !== "upload") await context.writes.charge(upload.sizeBytes ?? 0, purpose);
  // The sender of a file sees only interim responses, and those go on until this node has noticed that its drive hangs.
  const watched = shared && { writes: context.writes };
  // The node that received the upload from the client has applied the limit.
  return { ...upload, ...watched, purpose, backend: context.backend, maxBytes: Number.MAX_SAFE_INTEGER };
}
