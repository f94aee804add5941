import { type Request, type RequestHandler, type Response, Router } from "express";
import { Pacer } from "../../../core/async/steps.ts";
import { CaskError, fieldsOf, messageOf } from "../../../core/errors.ts";
import { parseKey } from "../../../core/key.ts";
import { parseJsonObject } from "../../../dht/peer/protocol.ts";
import { parseHasRequest } from "../../../dht/peer/repair-protocol.ts";
import { readFooter } from "../../../dht/replica/footer.ts";
import { bytesOf } from "../../../dht/replica/opened.ts";
import { ObjectContent } from "../../../model/objects/object-content.ts";
import { restoreMarker, restoreObject, restoreVersion } from "../../../model/objects/restore.ts";
import { type LineAndBytes, lineAndBytesOf } from "../../http/transfer/line-and-bytes.ts";
import { listingSignal } from "../../http/transfer/listing-signal.ts";
import { closeSignal, sendJson, sendLines } from "../../http/transfer/responses.ts";
import { serveContent } from "../../http/transfer/serve-content.ts";
import { partObserver } from "../../s3/copy-object.ts";
import type { BackupLine, ClusterState } from "../../schemas/backup.ts";
import {
  accessRequestIn,
  fileIn,
  markerIn,
  positionIn,
  sealedKeyIn,
  sealedPolicyIn,
  settingsIn,
  stateIn,
  versionIn,
} from "../../schemas/restore-line.ts";
import { expressPath } from "../../schemas/routes.ts";
import { authorize } from "../../serving/authorize.ts";
import type { BlobContext } from "../../serving/blob-context.ts";
import type { OperatorContext } from "../../serving/context.ts";
import { getBlob, putBlob } from "../blobs/blobs.ts";
import { listingLines } from "./backup-lines.ts";
import { operation } from "./operation.ts";
import { type Requester, restoreAccess } from "./restore-access.ts";

const WRITE_MIN_CHARS = 32_768;

/** What `cask backup` and `cask restore` need. */
export function backupRoutes(context: OperatorContext, blobs: BlobContext): Router {
  const router = Router();
  const forOperators: RequestHandler = (req, _res, next) => {
    authorize(context, req, {});
    next();
  };
  router.get(expressPath("backup"), forOperators, (req, res) => sendListing(context, req, res));
  router.post(expressPath("backup"), forOperators, (req, res) => restore(context, req, res));
  router.get(expressPath("backup-state"), forOperators, async (req, res) => {
    sendJson(res, 200, await clusterState(context, req.query));
  });
  router.post(expressPath("backup-state"), async (req, res) => {
    const { secret: _checked, ...given } = await operation(context, req, res);
    const noted = await noteState(context, given, req.query);
    // Not in `noteState`, because the snapshots that a server makes by itself confirm nothing.
    if (stateIn(given).state === "saved" && context.backupHold.awaitsConfirmation())
      await context.objects.noteBackup(() => context.backupHold.confirm());
    sendJson(res, 200, noted);
  });
  router.get(expressPath("backup-content"), forOperators, (req, res) => sendContent(blobs, req, res));
  router.put(expressPath("backup-content"), forOperators, (req, res) =>
    putBlob(blobs, req, res, parseKey(req.params["key"] as string), { isRestored: true }),
  );
  return router;
}

/** `GET /backup/`: lists the metadata, with `?blobs` all blob hashes, or with `?uploads` those of new blobs. */
export async function sendListing(context: OperatorContext, req: Request, res: Response): Promise<void> {
  const signal = listingSignal(res, context.clock);
  const lines = await listingLines(context, req.query, signal);
  await sendLines(res, withFinalLine(context, lines, signal), WRITE_MIN_CHARS);
}

export async function clusterState(
  { cluster, backend, objects, encryptedBackup, backupHold, storedKeys, webIdentities }: OperatorContext,
  { position, removals }: Record<string, unknown>,
): Promise<ClusterState> {
  const volumes = [backend.store, ...cluster.view().nodes.map(({ knownStore }) => knownStore)];
  const encrypted = encryptedBackup();
  return {
    ...(position !== undefined && { has_position: await objects.hasPosition(positionIn(position)) }),
    ...(removals !== undefined && { removals: await storedKeys.removals() }),
    can_hold: backupHold.canBegin(),
    backups_ended: Number.isFinite(objects.backups.heldSinceMs()) ? undefined : objects.backups.last()?.ended,
    encrypted_target: encrypted?.target,
    has_seen_key: encrypted?.hasSeenKey,
    has_web_identities: Boolean(webIdentities),
    time_ms: objects.backups.wallMs(),
    volumes: [...new Set(volumes)].filter((volume) => volume !== ""),
  };
}

async function* withFinalLine(
  { log, clock }: OperatorContext,
  lines: Iterable<BackupLine | null> | AsyncIterable<BackupLine>,
  signal: AbortSignal,
) {
  try {
    const pacer = new Pacer(clock, signal);
    for await (const line of lines) {
      if (line) yield line;
      if (pacer.mustPause()) await pacer.pause();
    }
    yield { done: true } satisfies BackupLine;
  } catch (error) {
    if (signal.aborted) return;
    log.warn({ err: error }, `a list for a backup ended early: ${messageOf(error)}`);
    yield { error: messageOf(error) } satisfies BackupLine;
  }
}

/**
 * `GET /backup/<key>/?size=…&blob=…`: the bytes before the footer of a blob that belongs to an object. HEAD returns
 * their hash. Both sizes are in the metadata listing. Without them, it sends a standalone blob.
 */
export async function sendContent(
  context: BlobContext,
  req: Request,
  res: Response,
  { isInternal = false } = {},
): Promise<void> {
  const key = parseKey(req.params["key"] as string);
  const isStandalone = req.query["size"] === undefined && req.query["blob"] === undefined;
  if (isStandalone) {
    return getBlob(context, req, res, key, { isInternal, isBackup: true, headers: { "cache-control": "no-store" } });
  }
  const sizeBytes = sizeIn(req, "size");
  const blobBytes = sizeIn(req, "blob");
  if (sizeBytes >= blobBytes) throw new CaskError("BAD_REQUEST", "blob: expected more bytes than size");
  if (req.method === "HEAD") {
    const footer = { start: sizeBytes, end: blobBytes - 1 };
    const opened = await context.get.openRange(key, blobBytes, footer, closeSignal(res));
    const sha1 = readFooter(await bytesOf({ ...opened, sizeBytes: blobBytes - sizeBytes }))?.sha1;
    if (sha1 === undefined) throw new CaskError("BAD_REQUEST", `${key} has no footer there`);
    res.writeHead(200, { "x-content-sha1": sha1 }).end();
    return;
  }
  const content = new ObjectContent(context.get, { sizeBytes, parts: [{ key, sizeBytes, blobBytes }] });
  const headers = { "content-type": "application/octet-stream", etag: `"${key}"` };
  await serveContent(req, res, { content, headers, isInternal, stallMs: context.writeTimeoutMs });
}

function sizeIn({ query }: Request, name: string): number {
  const size = Number(query[name] || Number.NaN);
  if (Number.isSafeInteger(size) && size >= 0) return size;
  throw new CaskError("BAD_REQUEST", `${name}: expected a number of bytes`);
}

async function restore(context: OperatorContext, req: Request, res: Response): Promise<void> {
  const body = lineAndBytesOf(req, context);
  try {
    await restoreLine(context, body, closeSignal(res), context.access.keyFor(req));
    sendJson(res, 200, { restored: true });
  } finally {
    await body.close();
  }
}

/**
 * Restores the settings of a bucket, an access key, a policy, bans, a delete marker, or an object whose contents
 * follow the first line.
 */
export async function restoreLine(
  context: OperatorContext,
  body: LineAndBytes,
  signal: AbortSignal,
  requester: Requester = null,
): Promise<void> {
  const { objects, multipart } = context;
  const given = parseJsonObject(await body.line());
  if (given["access"] !== undefined) {
    await restoreAccess(context, accessRequestIn(given["access"]), requester);
  } else if (given["settings"] !== undefined) {
    await objects.bucketRequests.set(String(given["bucket"]), settingsIn(given["settings"]));
  } else if (given["bans"] !== undefined) {
    await objects.bans.restore(parseHasRequest(fieldsOf(given["bans"])), signal);
  } else if (given["isCopy"] === true) {
    await objects.noteBackup(() => context.backupHold.begin());
  } else if (given["isFromMinio"] === true) {
    await objects.bucketRequests.setMinioOrigin();
  } else if (given["accessKey"] !== undefined) {
    await context.storedKeys.restore(context.backupSeals.fromBackup(sealedKeyIn(given["accessKey"])));
  } else if (given["accessPolicy"] !== undefined) {
    await context.policies.restore(context.backupSeals.fromBackup(sealedPolicyIn(given["accessPolicy"])));
  } else if (given["lost"] !== undefined) {
    const saved = given["saved"] === undefined ? undefined : fileIn(given["saved"]);
    await objects.lostData.restore(String(given["lost"]), (bytes) => body.take(bytes), signal, saved);
    await body.end();
  } else if (given["marker"] !== undefined) {
    await restoreMarker(markerIn(given["marker"]), versionIn(given["version"]), objects);
  } else {
    const expected = given["expected"] === undefined ? undefined : String(given["expected"]);
    const cover = given["cover"] === undefined ? undefined : versionIn(given["cover"]);
    const restoring = { objects, multipart, expected, cover, observerOf: partObserver, signal };
    const object = fileIn(given["file"]);
    if (!object.encryption && objects.keyring.isEmpty && objects.buckets.encrypts(object.bucket)) {
      const advice = "set CASK_ENCRYPTION_KEYS to any key on all nodes, and repeat the restore";
      throw new CaskError("BAD_REQUEST", `its bucket has default encryption: ${advice}`);
    }
    if (given["version"] === undefined) await restoreObject(object, body, restoring);
    else await restoreVersion(object, versionIn(given["version"]), body, restoring);
  }
}

/** `POST /backup-state/`. What is known of the target is in the query. */
export async function noteState({ objects }: OperatorContext, body: unknown, query: Record<string, unknown>) {
  const { id, state, problems = 0, every_seconds: everySeconds, shrunk } = stateIn(body);
  const { target } = query;
  const isEncrypted = "encrypted" in query ? query["encrypted"] === "true" : undefined;
  const hasSecondWriter = "second_writer" in query || undefined;
  const nodes = await objects.noteBackup(async (backups) => {
    if (state === "saved") await backups.noteSaved({ problems, everySeconds, shrunk, isEncrypted, hasSecondWriter });
    else if (everySeconds === null) await backups.expectNoMore();
    await (state === "running" ? backups.hold(id) : backups.release(id));
    if (typeof target === "string")
      await backups.schedules.note(target, { state, problems, everySeconds, shrunk, hasSecondWriter });
  });
  return { nodes };
}
