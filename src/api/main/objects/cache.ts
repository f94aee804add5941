import type { IncomingMessage, ServerResponse } from "node:http";
import { CaskError, hasCode, messageOf } from "../../../core/errors.ts";
import type { Logger } from "../../../core/log.ts";
import type { ObjectVersion } from "../../../model/metadata/object-version.ts";
import { noSuchObject } from "../../../model/objects/lookup.ts";
import { CACHE_BUCKET } from "../../access/access.ts";
import { changeBy, FOR_WHOLE_KEYS } from "../../access/route-questions.ts";
import { closeSignal, STATUS_OF_CODE, sendJson } from "../../http/transfer/responses.ts";
import { rawUpload } from "../../http/transfer/upload.ts";
import { decodePath, pathOf } from "../../schemas/routes.ts";
import type { ObjectApiContext, ObjectExchange } from "../../serving/context.ts";
import { countUpload } from "../../serving/measure.ts";
import { expectedBy } from "../../serving/write-conditions.ts";
import { casHashIn, checkedCasUpload, isHashOfEmptyBlob } from "./cas-hash.ts";
import { sendObject } from "./objects.ts";
import { neededBlobs } from "./result-check.ts";
import { artifactHeaders, artifactMetadata, queryArtifacts, turboName } from "./turbo.ts";
import { answerProperties } from "./webdav.ts";

/** The methods of a cache entry. The route has POST too, for Turborepo's own paths. */
const ENTRY_METHODS = "GET, HEAD, PUT, DELETE, PROPFIND, OPTIONS";

interface CacheEntry {
  readonly name: string;
  /** True if an entry is written once. */
  readonly isImmutable?: true;
  /** The hash that the body must have. */
  readonly hash?: string;
}

/**
 * `/cache/`: the protocols of Turborepo, Nx and Bazel, plain GET and PUT for ccache, Gradle and others, and as much of
 * WebDAV as sccache needs. The access key of a cache space (CASK_CACHE_SPACES) writes there, and reads from both its
 * space and the shared cache. Thus builds of pull requests can't change what others use.
 */
export async function answerCache(context: ObjectApiContext, req: IncomingMessage, res: ServerResponse): Promise<void> {
  const path = decodePath(pathOf(req).replace(/^\/cache\//, ""));
  if (path === "v8/artifacts/status") return sendJson(res, 200, { status: "enabled" });
  if (path === "v8/artifacts/events") return void res.writeHead(200, { "content-length": 0 }).end();
  if (req.method === "OPTIONS") return answerPreflight(req, res);
  const exchange = { context, req, res };
  const entry = entryAt(path);
  const bucket = context.access.cacheBucketOf(req);
  if (req.method !== "POST" && req.method !== "PROPFIND") {
    const action = req.method === "GET" || req.method === "HEAD" ? "s3:GetObject" : changeBy(req);
    context.access.check(req, { action, bucket, scope: entry.name, ...FOR_WHOLE_KEYS });
  }
  if (req.method === "GET" || req.method === "HEAD") return getEntry(exchange, bucket, entry);
  if (req.method === "PUT") return putEntry(exchange, bucket, entry);
  if (req.method === "PROPFIND") return answerProperties(exchange, () => find(exchange, bucket, entry.name));
  if (req.method === "POST" && path === "v8/artifacts") {
    return queryArtifacts(exchange, (name) => find(exchange, bucket, name));
  }
  if (req.method !== "DELETE") {
    res.setHeader("allow", ENTRY_METHODS);
    throw new CaskError("BAD_METHOD", `an entry of a cache supports ${ENTRY_METHODS}, not ${req.method}`);
  }
  const expected = await expectedBy(context.objects, { bucket, name: entry.name }, req.headers);
  await context.objects.remove(bucket, entry.name, expected, context.access.keyFor(req)?.name);
  res.writeHead(204).end();
}

/** Turborepo sends its token only if this allows it (TURBO_PREFLIGHT). Browsers need more than this. */
function answerPreflight({ headers }: IncomingMessage, res: ServerResponse): void {
  res.setHeader("access-control-allow-headers", headers["access-control-request-headers"] ?? "authorization");
  res.setHeader("access-control-allow-methods", "GET, HEAD, PUT, POST, DELETE");
  res.writeHead(204).end();
}

function entryAt(path: string): CacheEntry {
  const [, turbo] = /^v8\/artifacts\/([^/]+)$/.exec(path) ?? [];
  if (turbo !== undefined) return { name: turboName(turbo) };
  const [, nx] = /^v1\/cache\/([^/]+)$/.exec(path) ?? [];
  if (nx !== undefined) return { name: `nx/${nx}`, isImmutable: true };
  const hash = casHashIn(path);
  return hash === undefined ? { name: path } : { name: `cas/${hash}`, hash };
}

async function getEntry(exchange: ObjectExchange, bucket: string, { name, hash }: CacheEntry): Promise<void> {
  const version = await find(exchange, bucket, name);
  if (!version && hash !== undefined && isHashOfEmptyBlob(hash)) {
    // Clients don't upload the empty blob, and action results that name it count as hits.
    exchange.res.writeHead(200, { "content-type": "application/octet-stream", "content-length": 0 }).end();
    return;
  }
  if (!version) throw noSuchObject(bucket);
  const blobs = await blobsFor(exchange, bucket, version);
  if (!blobs) {
    throw new CaskError("NOT_FOUND", "the result counts as missing, because it names blobs that are missing");
  }
  await sendObject(exchange, version, { headers: artifactHeaders(version), needed: blobs });
}

function blobsFor(exchange: ObjectExchange, bucket: string, entry: ObjectVersion) {
  const { context, res } = exchange;
  return neededBlobs(context, entry, (hash) => find(exchange, bucket, `cas/${hash}`), closeSignal(res));
}

/** An entry that the request may not read counts as missing. */
async function find(
  { context: { cacheObjects, access }, req }: ObjectExchange,
  own: string,
  name: string,
): Promise<ObjectVersion | null> {
  const caller = access.callerOf(req);
  const findIn = (bucket: string) =>
    access.may(caller, { action: "s3:GetObject", bucket, scope: name, unlessDenied: bucket !== own })
      ? cacheObjects.find(bucket, name)
      : null;
  return (await findIn(own)) ?? (own === CACHE_BUCKET ? null : findIn(CACHE_BUCKET));
}

async function putEntry(exchange: ObjectExchange, bucket: string, entry: CacheEntry): Promise<void> {
  const { context, req, res } = exchange;
  const { name, isImmutable = false, hash } = entry;
  const encoding = req.headers["content-encoding"];
  const headers: Record<string, string> = encoding === undefined ? {} : { "content-encoding": encoding };
  const object = {
    bucket,
    name,
    type: null,
    headers,
    metadata: artifactMetadata(req.headers),
    expiresMs: null,
    uploader: context.access.keyFor(req)?.name,
  };
  const store = async () => {
    const expected = isImmutable ? undefined : await expectedBy(context.objects, object, req.headers);
    const received = rawUpload(req, context);
    const body = hash === undefined ? received : checkedCasUpload(received, hash);
    if (expected === undefined) await context.cacheObjects.put(object, isImmutable, body, closeSignal(res));
    else await context.objects.put({ ...object, expected }, body, closeSignal(res));
  };
  try {
    await countUpload(context, store());
  } catch (error) {
    if (!isImmutable) throw error;
    if (hasCode(error, "PRECONDITION_FAILED")) {
      return sendJson(res, 409, { error: { code: error.code, message: "the entry already exists" } });
    }
    // Nx ends a build at every status but 200, 403 and 409. `cacheError` converts the faults of nodes.
    throw error instanceof CaskError && STATUS_OF_CODE[error.code] < 500 ? notCached(error) : error;
  }
  await noteBlobs(exchange, bucket, name).catch(() => undefined); // the entry is stored
  sendJson(res, 200, { name });
}

/**
 * Records which blobs an action result needs, so that they are not evicted first. Without them it would only take
 * space.
 */
async function noteBlobs(exchange: ObjectExchange, bucket: string, name: string): Promise<void> {
  const { objects, accessTimes } = exchange.context;
  const entry = accessTimes.hasLimit(bucket) ? objects.findUnguarded(bucket, name) : null;
  const blobs = entry && (await blobsFor(exchange, bucket, entry));
  if (blobs) accessTimes.noteNeeded(entry, blobs);
}

/**
 * Returns what a client of the cache gets for an error. After a status of 500 or more, some tools end
 * the build, and others repeat the request for a minute.
 */
export function cacheError(req: IncomingMessage, error: unknown, log: Logger): unknown {
  const { method } = req;
  const status = error instanceof CaskError ? STATUS_OF_CODE[error.code] : 500;
  const hasLeft = req.destroyed && !req.complete;
  if (status < 500 || method === "DELETE" || hasLeft) return error;
  if (status === 500) log.warn({ err: error }, `build cache: ${messageOf(error)}`);
  if (method === "PUT") return notCached(error);
  return new CaskError("NOT_FOUND", `the entry counts as missing: ${messageOf(error)}`, error);
}

function notCached(error: unknown): CaskError {
  return new CaskError("NOT_CACHED", `the entry was not stored: ${messageOf(error)}`, error);
}
