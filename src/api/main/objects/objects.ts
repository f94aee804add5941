import type { IncomingMessage, ServerResponse } from "node:http";
import { typeOf } from "../../../core/content-type.ts";
import { CaskError, hasCode } from "../../../core/errors.ts";
import { HEADER } from "../../../dht/peer/protocol.ts";
import { EXPIRY_MAX_MS } from "../../../model/buckets/settings.ts";
import { COCKATIEL_BUCKET, etagOf, type ObjectVersion, versionIdOf } from "../../../model/metadata/object-version.ts";
import type { ObjectLocation } from "../../../model/metadata/protocol/metadata-protocol.ts";
import { noSuchObject } from "../../../model/objects/lookup.ts";
import type { StoredObject } from "../../../model/objects/uploads.ts";
import { putAs } from "../../access/add-only.ts";
import { loginCookie } from "../../access/logins.ts";
import { queryIn } from "../../access/route-questions.ts";
import { sendErrorPage } from "../../console/routes.ts";
import { httpDate, parseDate } from "../../http/transfer/dates.ts";
import { assertKnown, closeSignal, sendJson } from "../../http/transfer/responses.ts";
import { type Headers, STALE, serveContent } from "../../http/transfer/serve-content.ts";
import { LINK_HEADERS, privateCacheControl, varyByCredentials } from "../../http/transfer/shared-caches.ts";
import { rawUpload } from "../../http/transfer/upload.ts";
import { decodePath, FILES_PATH, pathOf, pathTo } from "../../schemas/routes.ts";
import { noteForAudit } from "../../serving/audit/audit.ts";
import { checkExpiring, publicObject } from "../../serving/authorize.ts";
import type { ObjectApiContext, ObjectExchange } from "../../serving/context.ts";
import {
  admitRestoring,
  checkRestoring,
  isCopiedWhole,
  restoreEarlier,
  restoreInParts,
} from "../../serving/earlier-files.ts";
import { countUpload } from "../../serving/measure.ts";
import { checkNow, expectedBy } from "../../serving/write-conditions.ts";
import { reliesOnLink } from "../share-links.ts";
import { asksForHistory, findEarlier } from "./history.ts";
import { answerBucket } from "./list-objects.ts";
import { answerUpload } from "./multipart.ts";
import { findShared } from "./share.ts";

/** Headers of an upload that are sent with each download. */
const KEPT_HEADERS = ["cache-control", "content-disposition", "content-encoding", "content-language"];

/**
 * An object may be overwritten a moment later. A cache must therefore ask again for each client, which also authorizes
 * it.
 */
const REVALIDATED = "no-cache";

const METADATA_PREFIX = "x-cask-meta-";
const METADATA_MAX_BYTES = 8_192;

/** `/files/<bucket>/<name>` stores, reads and deletes objects. `/files/<bucket>/` lists them. */
export async function answerObjects(
  context: ObjectApiContext,
  req: IncomingMessage,
  res: ServerResponse,
): Promise<void> {
  const exchange = { context, req, res };
  const { bucket, name } = locationIn(req);
  if (name === "") {
    return answerBucket(exchange, bucket, queryIn(req)).catch((error: unknown) =>
      sendErrorPage(context, res, error, pathTo("buckets")),
    );
  }
  if (req.method === "GET" || req.method === "HEAD") {
    const query = req.url?.includes("?") ? queryIn(req) : null;
    const isEarlier = query !== null && asksForHistory(query);
    if (isEarlier) return sendObject(exchange, await findEarlier(exchange, { bucket, name }, query));
    return sendCurrentObject(exchange, await context.objects.find(bucket, name));
  }
  const answer = req.headers["cask-action"] === undefined ? answerChange : changeOnce;
  const changing = answer(exchange, { bucket, name });
  if (req.method === "DELETE") return changing;
  const hasBytes = req.method === "PUT" || ["undelete", "restore"].some((each) => queryIn(req).has(each));
  return countUpload(context, changing, () => (hasBytes ? "success" : null));
}

/** The scripts of the console name each action in the header `Cask-Action`. */
async function changeOnce(exchange: ObjectExchange, location: ObjectLocation): Promise<void> {
  const { context, req, res } = exchange;
  // The requests of a multipart upload can be repeated anyway, and their clients need the real response.
  const isOfParts = req.url?.includes("?upload") === true;
  const id = isOfParts ? undefined : req.headers["cask-action"]?.toString();
  const isFirst = await context.actions.once(req, id, async () => {
    if (req.headers["cask-bucket"] === "exists") await context.objects.bucketRequests.assertExists(location.bucket);
    await answerChange(exchange, location);
  });
  if (!isFirst) sendJson(res, 200, { ...location, repeated: true });
}

async function answerChange(exchange: ObjectExchange, { bucket, name }: ObjectLocation): Promise<void> {
  const { req } = exchange;
  const query = queryIn(req);
  const id = query.get("upload");
  const isBeginning = req.method === "POST" && query.has("uploads");
  checkHeaders(req, id !== null || req.method === "POST" ? [] : ["x-cask-expires", HEADER.contentSha1]);
  if (id !== null) return answerUpload(exchange, { bucket, name, id }, query);
  const action = ["uploads", "restore"].find((each) => query.has(each)) ?? "undelete";
  assertKnown("parameter", query.keys(), req.method === "POST" ? [action] : []);
  if (isBeginning) return beginUpload(exchange, { bucket, name });
  if (req.method === "PUT") return putObject(exchange, { bucket, name });
  if (action === "restore") return restore(exchange, { bucket, name }, query.get("restore") as string);
  if (req.method === "POST") return undelete(exchange, { bucket, name });
  return deleteObject(exchange, { bucket, name });
}

/** Answers a request that the route refused, if the object is public or the URL is presigned. */
export async function answerPublic(
  context: ObjectApiContext,
  req: IncomingMessage,
  res: ServerResponse,
  refusal: unknown,
): Promise<void> {
  if (req.method !== "GET" && req.method !== "HEAD") throw refusal;
  const exchange = { context, req, res };
  const location = locationIn(req);
  const query = queryIn(req);
  if (asksForHistory(query)) throw refusal;
  if (!reliesOnLink(query, refusal)) {
    const download = { req, caller: context.access.callerOf(req), bucket: location.bucket, scope: location.name };
    return sendCurrentObject(exchange, await publicObject(context, { ...download, action: "s3:GetObject" }, refusal));
  }
  const shared = await findShared(exchange, location, query);
  return sendObject(exchange, shared, { headers: { ...LINK_HEADERS, ...withCharset(shared.details.type) } });
}

/**
 * Most clients upload text without a charset, and a browser would show it as Windows-1252. HTML, XML and CSS can
 * declare their own, which the header would override.
 */
function withCharset(type: string | null): Headers {
  const needsCharset = /^text\/(?!(html|xml|css)$)[^;]+$/i.test(type ?? "");
  return needsCharset ? { "content-type": `${type}; charset=utf-8` } : {};
}

/** Rejects unknown `X-Cask-` headers. If they were ignored, a mistyped expiry would keep the object for ever. */
function checkHeaders({ headers }: IncomingMessage, known: readonly string[]): void {
  const isOwn = (name: string) =>
    name === HEADER.contentSha1 || (name.startsWith("x-cask-") && !name.startsWith(METADATA_PREFIX));
  assertKnown("header", Object.keys(headers).filter(isOwn), [...known, HEADER.secret]);
}

/** Returns the bucket and object key in the path. Each is decoded exactly once, so that any key can be expressed. */
function locationIn(req: IncomingMessage): ObjectLocation {
  const [, bucket = "", name = ""] = FILES_PATH.exec(pathOf(req)) ?? [];
  // The empty name belongs to the bucket in which nodes keep their own records.
  if (bucket === "" && name !== "") throw new CaskError("BAD_REQUEST", "the bucket is missing: use /files/BUCKET/NAME");
  return { bucket: decodePath(bucket), name: decodePath(name) };
}

function sendCurrentObject(exchange: ObjectExchange, version: ObjectVersion): Promise<void> {
  const object = { bucket: version.bucket, scope: version.name, file: version.details };
  return sendObject(exchange, version, {
    isPublic: () => exchange.context.access.isPublicObject(exchange.req, object),
  });
}

interface Download {
  /** Added to the object's own headers. */
  readonly headers?: Headers;
  /** Whether every anonymous client would get the same response. By default, that holds only without access keys. */
  readonly isPublic?: () => boolean;
  /** The download also counts as a use of these objects, so that a build cache keeps them as long. */
  readonly needed?: readonly ObjectVersion[];
}

/** Answers GET and HEAD for an object. */
export function sendObject(
  { context, req, res }: ObjectExchange,
  version: ObjectVersion,
  { headers: more = {}, isPublic = () => context.access.isOpen, needed = [] }: Download = {},
): Promise<void> {
  if (req.method === "GET") context.accessTimes.note([version, ...needed]);
  // No cache knows the login cookie, so the browser's own must not show the object after a logout.
  const hasLoginCookie = loginCookie(req) !== undefined;
  const own = hasLoginCookie ? { ...more, "cache-control": "private, no-cache" } : more;
  const content = context.objects.content(version);
  const headers = headersOf(version, own);
  const cacheControl = headers["cache-control"] as string;
  if (!isPublic()) {
    if (cacheControl !== REVALIDATED) headers["cache-control"] = privateCacheControl(cacheControl);
    varyByCredentials(req, res, hasLoginCookie);
  }
  const stallMs = context.writeTimeoutMs;
  const nowMs = context.clock.wallMs();
  return serveContent(req, res, { content, headers, stallMs, nowMs });
}

async function putObject({ context, req, res }: ObjectExchange, location: ObjectLocation): Promise<void> {
  const { headers } = req;
  if (headers["x-cask-expires"] !== undefined) checkExpiring({ context, req }, location);
  const body = rawUpload(req, context);
  const object = {
    ...location,
    ...detailsIn(req),
    uploader: context.access.keyFor(req)?.name,
    expiresMs: expiryIn(req, context.objects),
    sha1: headers["x-content-sha1"]?.toString().toLowerCase(),
    expected: await expectedBy(context.objects, location, headers),
  };
  answerStored(res, await putAs({ context, ...context.access.callerOf(req), signal: closeSignal(res) }, object, body));
}

/** `POST /files/<bucket>/<name>?uploads` */
async function beginUpload({ context, req, res }: ObjectExchange, location: ObjectLocation): Promise<void> {
  await checkNow(context.objects, location, req.headers);
  sendJson(res, 200, {
    upload: await context.multipart.begin({
      ...location,
      ...detailsIn(req),
      uploader: context.access.keyFor(req)?.name,
    }),
  });
}

function detailsIn(req: IncomingMessage) {
  const { headers } = req;
  return {
    type: headers["content-type"] || null,
    headers: Object.fromEntries(KEPT_HEADERS.flatMap((name) => (headers[name] ? [[name, String(headers[name])]] : []))),
    metadata: metadataIn(req),
  };
}

function answerStored(res: ServerResponse, { version, isNew }: Pick<StoredObject, "version" | "isNew">): void {
  const { bucket, name, sizeBytes, details } = version;
  if (details.isVersioned) noteForAudit(res.req, { version: versionIdOf(version) });
  res.setHeader("etag", `"${etagOf(version)}"`);
  sendJson(res, isNew ? 201 : 200, {
    bucket,
    name,
    size: sizeBytes,
    sha1: details.sha1,
    ...(details.isVersioned && { version_id: versionIdOf(version) }),
  });
}

/** `POST /files/<bucket>/<name>?undelete` */
async function undelete({ context, req, res }: ObjectExchange, { bucket, name }: ObjectLocation): Promise<void> {
  if (!/\?undelete$/.test(req.url as string)) {
    throw new CaskError("BAD_REQUEST", "store an object with PUT; POST supports only ?undelete and multipart uploads");
  }
  checkRestoring({ context, req }, { bucket, name });
  const signal = closeSignal(res);
  await checkNow(context.objects, { bucket, name }, req.headers);
  const deleted = await admitRestoring({ context, req }, await context.objects.findDeleted(bucket, name));
  const to = { bucket, name, expected: "absent", uploader: context.access.keyFor(req)?.name };
  try {
    if (isCopiedWhole(context, deleted)) answerStored(res, await context.objects.copy(deleted, to, signal));
    else answerStored(res, { version: await restoreInParts(context, deleted, signal, to), isNew: true });
  } catch (error) {
    // If another request has removed the delete marker meanwhile, nothing is deleted any more, which is a 404.
    if (hasCode(error, "PRECONDITION_FAILED")) await context.objects.findDeleted(bucket, name);
    throw error;
  }
}

/** `POST /files/<bucket>/<name>?restore=<version_id>` stores an earlier version again. */
async function restore(exchange: ObjectExchange, location: ObjectLocation, id: string): Promise<void> {
  answerStored(exchange.res, await restoreEarlier(exchange, location, id));
}

/** The console names the version in `Cask-Version`, because a later upload of the same content has the same ETag. */
async function deleteObject({ context, req, res }: ObjectExchange, { bucket, name }: ObjectLocation): Promise<void> {
  const versionId = req.headers["cask-version"];
  const conditions = versionId === undefined ? req.headers : { "if-match": "*", ...req.headers };
  const isMeant = versionId === undefined ? undefined : ({ id }: ObjectVersion) => id === versionId;
  const expected = await expectedBy(context.objects, { bucket, name }, conditions, isMeant);
  if (!(await context.objects.remove(bucket, name, expected, context.access.keyFor(req)?.name)))
    throw noSuchObject(bucket);
  res.writeHead(204).end();
}

function headersOf(version: ObjectVersion, more: Headers): Record<string, string> {
  const { name, expiresMs, details } = version;
  const isImmutable = version.bucket === COCKATIEL_BUCKET; // so its objects may be cached, also if they are stale
  const headers: Record<string, string> = {
    "content-type": details.type ?? typeOf(name) ?? "application/octet-stream",
    "cache-control": REVALIDATED,
    "accept-ranges": "bytes",
    "last-modified": httpDate(details.modifiedMs),
    etag: `"${etagOf(version)}"`,
    // An object may be a page: its scripts must not run as if they belonged to this site.
    "x-content-type-options": "nosniff",
    "content-security-policy": "sandbox",
  };
  if (details.sha1 !== "") headers["x-content-sha1"] = details.sha1; // unknown after a multipart upload
  for (const key in details.metadata) headers[METADATA_PREFIX + key] = details.metadata[key] as string;
  if (details.isVersioned) headers["x-cask-version-id"] = versionIdOf(version);
  if (expiresMs !== null) headers["x-cask-expires"] = httpDate(expiresMs);
  return Object.assign(headers, details.headers, more, version.isStale && STALE, isImmutable && more);
}

function metadataIn({ headers }: IncomingMessage): Record<string, string> {
  const entries = Object.entries(headers).flatMap(([name, value]) =>
    name.startsWith(METADATA_PREFIX) ? [[name.slice(METADATA_PREFIX.length), String(value)] as const] : [],
  );
  const size = entries.reduce((sum, [name, value]) => sum + name.length + value.length, 0);
  if (size <= METADATA_MAX_BYTES) return Object.fromEntries(entries);
  throw new CaskError("BAD_REQUEST", `the headers X-Cask-Meta-… have more than ${METADATA_MAX_BYTES} bytes`);
}

/** `X-Cask-Expires`: a date, or the number of seconds from now. */
function expiryIn({ headers }: IncomingMessage, objects: Pick<ObjectApiContext["objects"], "exactMs">): number | null {
  const text = headers["x-cask-expires"]?.toString();
  if (text === undefined) return null;
  const nowMs = objects.exactMs();
  const atMs = /^\d+$/.test(text) ? nowMs + Number(text) * 1_000 : parseDate(text);
  if (atMs > nowMs && atMs <= EXPIRY_MAX_MS) return atMs;
  throw new CaskError("BAD_REQUEST", "X-Cask-Expires: expected a date in the future, or a number of seconds");
}
