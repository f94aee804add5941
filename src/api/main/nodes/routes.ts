import type { IncomingMessage, ServerResponse } from "node:http";
import { type Request, type Response, Router } from "express";
import type { Clock } from "../../../core/async/clock.ts";
import { IdleTimeout } from "../../../core/async/clock.ts";
import { CaskError } from "../../../core/errors.ts";
import { type Key, parseKey } from "../../../core/key.ts";
import { SMALL_BODY_MAX_BYTES } from "../../../core/limits.ts";
import { parseCleanUpRequest } from "../../../dht/peer/clean-up-protocol.ts";
import { unsealed } from "../../../dht/peer/encryption-protocol.ts";
import { parseJournalCursor } from "../../../dht/peer/journal-protocol.ts";
import { ANSWER_TIMEOUT_MS, parseMetadataComparison, parseMetadataQuery } from "../../../dht/peer/metadata-protocol.ts";
import { type PutReceipt, withMembers } from "../../../dht/peer/peer.ts";
import { HEADER, type Json, PATH, parseJsonObject } from "../../../dht/peer/protocol.ts";
import {
  digestsJson,
  parseHasOptions,
  parseHasRequest,
  parseRangeRequest,
  parseRanges,
  parseVouchRequest,
} from "../../../dht/peer/repair-protocol.ts";
import {
  CHANGES_LINE_MAX_BYTES,
  type ChangesPart,
  parseAnnouncement,
  parseChangesRequest,
  parseConditionalChange,
} from "../../../dht/peer/replication-protocol.ts";
import { stageCompared, stageUpload } from "../../../dht/replica/staged-upload.ts";
import { isSmall } from "../../../dht/replica/verify.ts";
import type { Stage } from "../../../dht/storage/backend.ts";
import { contentLength, readBytes } from "../../http/transfer/read-body.ts";
import { holdReplica } from "../../http/transfer/request-memory.ts";
import { sendJson, sendLines } from "../../http/transfer/responses.ts";
import { closeSignal } from "../../http/transfer/serve-content.ts";
import { uploadOf } from "../../http/transfer/upload.ts";
import { expressPath, pathOf } from "../../schemas/routes.ts";
import type { PeerContext } from "../../serving/context.ts";
import { answerOverview } from "../../status/snapshot.ts";
import { acceptedPurpose, fetchBatch, purposeOf, putBatch } from "./batches.ts";
import { getLocal } from "./get-replica.ts";
import { assertSupportedSender } from "./sender-version.ts";
import { siblingUploadOf } from "./sibling-upload.ts";

/** After this many interim responses (15 minutes) the request is considered stuck. */
export const PEER_PROCESSING_MAX_COUNT = 1_200;

/** The interval between interim responses, which must be well below PEER_ASK_TIMEOUT_MS. */
export const PEER_PROCESSING_MS = 750;

/** For a node that has lost its metadata, each part is followed by a pause: this time, plus what the part took. */
const PART_PAUSE_MS = 1;
const PART_PAUSE_MAX_MS = 100;

/** Routes for other nodes. They never call another node, and require the cluster secret. */
export function localRoutes(context: PeerContext): Router {
  const router = Router();
  router.use("/local", (req, res, next) => {
    guard(context, req, res);
    next();
  });
  router.post(PATH.batch, (req, res) => putBatch(context, req, res));
  router.post(PATH.fetch, (req, res) => fetchBatch(context, req, res));
  router.post(PATH.changes, async (req, res) => {
    const request = parseChangesRequest(await readMetadataRequest(req, context));
    // A node that stops reading would keep a transaction open, and the log of SQLite would grow.
    res.setTimeout(context.writeTimeoutMs, () => res.destroy());
    const parts = await context.exchange.answerFetch(request);
    // Other members get no pauses: while many objects change, they might never catch up.
    await sendLines(res, request.lacksNames ? withPauses(parts, context.clock) : parts);
  });
  const { cluster, localPeer, vouchServer, objects, placements } = context;
  /** The request and the response are JSON. */
  const post = (path: string, answer: (json: Json, signal: AbortSignal) => unknown) => {
    router.post(path, async (req, res) => {
      sendJson(res, 200, await answer(await readJson(req, context), closeSignal(res)));
    });
  };
  /** Like `post`, for a request that reads or changes metadata. */
  const postMetadata = (path: string, answer: (json: Json) => unknown) => {
    router.post(path, async (req, res) => {
      sendJson(res, 200, await answer(await readMetadataRequest(req, context)));
    });
  };
  post(PATH.has, async (json, signal) => {
    const statuses = await localPeer.has(parseHasRequest(json), signal, parseHasOptions(json));
    return { holdings: withMembers(statuses, cluster.view().membersDigest) };
  });
  post(PATH.describe, async (json, signal) => ({
    replicas: await localPeer.describe(parseHasRequest(json), signal),
    ...(json["sample"] === true && { sample: await context.ownSample.answer() }),
  }));
  post(PATH.uploads, (json) => context.journal.read(parseJournalCursor(json["after"])));
  post(PATH.cleanUp, (json, signal) => context.cleanUp.answer(parseCleanUpRequest(json), signal));
  post(PATH.vouch, async (json, signal) => {
    const request = parseVouchRequest(json);
    return { nonce: request.nonce, vouches: await vouchServer.vouch(request, signal) };
  });
  post(PATH.digests, async (json) => digestsJson(await localPeer.digests(parseRanges(json))));
  post(PATH.keys, (json) => localPeer.keysIn(parseRangeRequest(json)));
  router.post(PATH.announce, (req, res) => answerAnnouncement(context, req, res));
  postMetadata(PATH.changeFile, async (json) => ({
    copies: await context.decider.decide(parseConditionalChange(json)),
  }));
  postMetadata(PATH.names, async (json) => {
    const query = parseMetadataQuery(json);
    const late = () => new CaskError("DONT_KNOW", "the listing took longer than the asking node waits");
    const timeout = new IdleTimeout(context.clock, ANSWER_TIMEOUT_MS, late);
    return objects.lookup.answer(query, timeout.signal).finally(() => timeout.stop());
  });
  postMetadata(PATH.compareMetadata, async (json) => {
    const versions = await context.comparison.answer(parseMetadataComparison(json));
    return { versions };
  });
  post(PATH.encryption, () => ({ ...objects.keySelector.report(), seals: context.storedKeys.sealIds }));
  post(PATH.action, (json) => ({ state: context.actions.stateOf(String(json["digest"])) }));
  post(PATH.table, () => ({ table: placements.table }));
  post(PATH.overview, (json) =>
    answerOverview(context.status, { compare: json["compare"] === true, audit: json["audit"] === true }),
  );
  router.post(PATH.local, (req, res) => postLocal(context, req, res));
  router.put(expressPath("replica"), (req, res) => putLocal(context, req, res, parseKey(String(req.params["key"]))));
  router.get(expressPath("replica"), (req, res) => getLocal(context, req, res, parseKey(String(req.params["key"]))));
  return router;
}

/** The caller must have passed `guard`. */
export async function answerAnnouncement(
  context: PeerContext,
  req: IncomingMessage,
  res: ServerResponse,
): Promise<void> {
  const announcement = parseAnnouncement(unsealed(await readMetadataRequest(req, context)));
  sendJson(res, 200, await context.exchange.answerAnnouncement(announcement));
}

/** An empty body counts as an empty object. A version vector may be longer than other requests. */
async function readJson(req: IncomingMessage, context: PeerContext): Promise<Json> {
  const hasVector = [PATH.changes, PATH.announce, PATH.names].some((path) => path === pathOf(req));
  const bytes = await readBytes(req, hasVector ? CHANGES_LINE_MAX_BYTES : SMALL_BODY_MAX_BYTES, context);
  return parseJsonObject(bytes.toString("utf8") || "{}");
}

async function readMetadataRequest(req: IncomingMessage, context: PeerContext): Promise<Json> {
  const json = await readJson(req, context);
  const sender = { version: req.headers[HEADER.version], uuid: json["member"] ?? json["from"] };
  assertSupportedSender(sender, context.cluster.members());
  return json;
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

/** `POST /local/` as Go nodes send it: multipart, answered with the key as text. */
async function postLocal(context: PeerContext, req: Request, res: Response): Promise<void> {
  const { key, stage } = await stageUpload(await replicaIn(context, req, undefined));
  await thenAbort(stage, context.localPeer.put(key, stage));
  res.type("text/plain").send(key);
}

/** Stores a replica on this node. The caller must have passed `guard`. */
export async function putLocal(
  context: PeerContext,
  req: IncomingMessage,
  res: ServerResponse,
  key: Key,
): Promise<void> {
  context.localPeer.checkDeleted(key, purposeOf(req)); // before the body is read
  const endTransit = context.localPeer.inTransit.begin(key, acceptedPurpose(context, req));
  const { store, outcome } = await storeReplica(context, req, key).finally(endTransit);
  res.setHeader(HEADER.store, store);
  res.setHeader(HEADER.outcome, outcome);
  sendJson(res, outcome === "stored" ? 201 : 200, { key, outcome });
}

/** Another node takes back the replica of an upload that it has rejected. */
export async function deleteLocal(
  context: PeerContext,
  _req: IncomingMessage,
  res: ServerResponse,
  key: Key,
): Promise<void> {
  await context.removeReplica(key);
  sendJson(res, 200, { key });
}

async function storeReplica(context: PeerContext, req: IncomingMessage, key: Key): Promise<PutReceipt> {
  const replica = await replicaIn(context, req, key);
  const fingerprintsDigest = req.headers[HEADER.fingerprints];
  if (typeof fingerprintsDigest === "string" && "chunks" in replica && !isSmall(replica.sizeBytes ?? 0)) {
    const stage = await stageCompared({ key, fingerprintsDigest }, replica.chunks, replica);
    return thenAbort(stage, context.localPeer.putCompared(key, stage, replica.purpose));
  }
  const { stage } = await stageUpload(replica);
  return thenAbort(stage, context.localPeer.put(key, stage, undefined, replica.purpose));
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

/** Does not wait for the abort, because a hanging disk would delay the response. */
function thenAbort(stage: Stage, storing: Promise<PutReceipt>): Promise<PutReceipt> {
  return storing.finally(() => void stage.abort());
}

/**
 * Pauses between parts to keep uploads fast. An upload takes many turns of the event loop, and building a part blocks
 * one.
 */
async function* withPauses<Part extends Pick<ChangesPart, "end">>(
  parts: Iterable<Part>,
  clock: Clock,
): AsyncGenerator<Part> {
  let begunMs = clock.nowMs();
  for (const part of parts) {
    const blockedMs = clock.nowMs() - begunMs;
    yield part;
    if (!part.end) await clock.sleep(Math.min(PART_PAUSE_MS + blockedMs, PART_PAUSE_MAX_MS));
    begunMs = clock.nowMs();
  }
}
