import type { IncomingMessage, ServerResponse } from "node:http";
import { CaskError, hasCode } from "../../core/errors.ts";
import { type Key, parseKey } from "../../core/key.ts";
import { type FileVersion, SYSTEM_BUCKET } from "../../files/file-version.ts";
import { checkBucket, nameAfter } from "../../files/names.ts";
import { parseJsonObject } from "../../peer/protocol.ts";
import { authorize } from "../authorize.ts";
import { type FoundReplicas, findReplicas } from "../blobs/blobs.ts";
import type { FileExchange, HttpContext } from "../context.ts";
import type { Html } from "../html.ts";
import { blobPage, bucketsPage, type FoundFiles, filesPage, searchPage } from "../pages/files-page.ts";
import { sendPage } from "../pages/routes.ts";
import { readBody } from "../transfer/read-body.ts";
import { assertKnown, sendJson, wantsPage } from "../transfer/responses.ts";
import { closeSignal } from "../transfer/serve-content.ts";
import { changeSettings, settingsJson } from "./bucket-settings.ts";

const LIMIT_MAX_COUNT = 1_000;

/** Files of each bucket that a search in all buckets shows. */
const FOUND_MAX_COUNT = 100;

/** `/files/` and `/files/<bucket>/`: lists, and settings of a bucket. */
export async function answerBucket(exchange: FileExchange, bucket: string): Promise<void> {
  const { context, req, res } = exchange;
  if (req.method === "GET" || req.method === "HEAD") {
    if (bucket === SYSTEM_BUCKET) return listBuckets(exchange);
    return listFiles(exchange, bucket);
  }
  if (req.method === "DELETE" && bucket === SYSTEM_BUCKET) return purgeDeleted(exchange);
  if (req.method !== "PUT" || bucket === SYSTEM_BUCKET || !isJson(req)) {
    throw new CaskError("BAD_REQUEST", "the file name is missing: use /files/BUCKET/NAME");
  }
  await changeSettings(exchange, bucket, parseJsonObject(await readBody(req, context)));
  sendJson(res, 200, settingsJson(context, bucket));
}

/** `DELETE /files/?deleted` */
async function purgeDeleted({ context, req, res }: FileExchange): Promise<void> {
  authorize(context, req, {});
  if (!/\?deleted$/.test(req.url as string)) {
    throw new CaskError("BAD_REQUEST", "DELETE /files/ supports only ?deleted, which purges deleted files");
  }
  const { copies } = await context.files.purgeDeleted();
  context.log.warn({}, "an operator purged the deleted files");
  sendJson(res, 200, { nodes: copies });
}

async function listBuckets(exchange: FileExchange): Promise<void> {
  const { context, req, res } = exchange;
  const { access, files } = context;
  const key = access.keyFor(req);
  await files.prepareLists();
  const names = files.buckets.list().filter((name) => access.may(key, "read", name));
  if (!wantsPage(req)) return sendJson(res, 200, { buckets: names });
  const query = new URL(req.url as string, "http://node").searchParams;
  const [bucket, prefix] = [query.get("bucket"), query.get("prefix") ?? ""];
  if (bucket !== null) {
    checkBucket(bucket);
    return redirect(res, `/files/${bucket}/`);
  }
  if (prefix !== "") return search(exchange, prefix, names);
  const totals = new Map(files.buckets.totals().map((total) => [total.bucket, total]));
  // the bucket of a key may have no files yet
  const shown = [...new Set([...names, ...(key?.buckets ?? [])])].sort();
  const mayCreate = access.may(key, "write", null);
  const page = bucketsPage({ buckets: shown.map((name) => totals.get(name) ?? { bucket: name }), mayCreate });
  sendFilesPage(context, res, "Files", page);
}

/** Shows the first files of each bucket that begin with `prefix`, or the blob with this key. */
async function search({ context, req, res }: FileExchange, prefix: string, buckets: readonly string[]): Promise<void> {
  const key = keyIn(prefix);
  if (key) context.access.check(req, { need: "inspect", bucket: null }); // the page names nodes
  const blob = key && (await findBlob(context, key, closeSignal(res)));
  if (blob) return sendFilesPage(context, res, "Blob", blobPage(blob));
  const found: FoundFiles[] = [];
  for (const bucket of buckets) {
    const { files } = await context.files.list(bucket, { prefix, limit: FOUND_MAX_COUNT });
    const mayWrite = context.access.may(context.access.keyFor(req), "write", bucket);
    if (files.length > 0) found.push({ bucket, files, mayWrite });
  }
  sendFilesPage(context, res, "Search", searchPage(prefix, found));
}

async function findBlob(context: HttpContext, key: Key, signal: AbortSignal): Promise<FoundReplicas | null> {
  try {
    return await findReplicas(context, key, signal);
  } catch (error) {
    if (hasCode(error, "NOT_FOUND")) return null;
    throw error;
  }
}

function redirect(res: ServerResponse, location: string): void {
  res.writeHead(303, { location, "content-length": 0 }).end();
}

/** People may search for a hash without "sha1:". */
function keyIn(text: string): Key | null {
  const [, hash] = /^(?:sha1:)?([0-9a-f]{40})$/i.exec(text) ?? [];
  return hash === undefined ? null : parseKey(`sha1:${hash.toLowerCase()}`);
}

/**
 * `?prefix=&delimiter=&after=&limit=`. `next` in the response is the value of `after` for the next
 * page. After a folder, its files are left out. `?deleted`: files that can be restored.
 */
async function listFiles({ context, req, res }: FileExchange, bucket: string): Promise<void> {
  const query = new URL(req.url as string, "http://node").searchParams;
  const isPage = wantsPage(req);
  if (!isPage) assertKnown("parameter", query.keys(), ["prefix", "delimiter", "after", "limit", "deleted"]);
  const [prefix, after] = [query.get("prefix") ?? "", query.get("after") ?? ""];
  // not here: this request may have credentials for this bucket only
  if (isPage && keyIn(prefix)) return redirect(res, `/files/?prefix=${prefix}`);
  const isDeleted = query.has("deleted");
  // that everybody may read the files does not include those that were withdrawn
  if (isDeleted) context.access.check(req, { need: "inspect", bucket });
  const delimiter = query.get("delimiter") ?? (isPage && !isDeleted ? "/" : "");
  const part = { prefix, delimiter, from: nameAfter(after, prefix, delimiter), limit: limitIn(query.get("limit")) };
  const listing = isDeleted ? context.files.listDeleted(bucket, part) : context.files.list(bucket, part);
  const { files, folders, next, last } = await listing;
  const nextAfter = next === null ? null : last;
  if (isPage) {
    const { maxUploadBytes, access } = context;
    const key = access.keyFor(req);
    const mayWrite = access.may(key, "write", bucket);
    const mayInspect = access.may(key, "inspect", bucket);
    const page = { bucket, prefix, files, folders, after: nextAfter, isDeleted, maxUploadBytes, mayWrite, mayInspect };
    return sendFilesPage(context, res, `${bucket}/${prefix}`, filesPage(page));
  }
  sendJson(res, 200, { ...settingsJson(context, bucket), files: files.map(shown), folders, next: nextAfter });
}

function sendFilesPage(context: HttpContext, res: ServerResponse, title: string, body: Html): void {
  sendPage(context, res, { path: "/files/", title, body, hasHeading: true, scripts: ["files.js", "uploads.js"] });
}

function isJson({ headers }: IncomingMessage): boolean {
  return /^application\/json/i.test(headers["content-type"] ?? "");
}

function limitIn(text: string | null): number {
  const limit = Number(text ?? LIMIT_MAX_COUNT);
  if (Number.isInteger(limit) && limit >= 1 && limit <= LIMIT_MAX_COUNT) return limit;
  throw new CaskError("BAD_REQUEST", `limit: expected a number from 1 to ${LIMIT_MAX_COUNT}`);
}

function shown({ name, sizeBytes, expiresMs, details }: FileVersion) {
  const modified = new Date(details.modifiedMs).toISOString();
  const expires = expiresMs === null ? {} : { expires: new Date(expiresMs).toISOString() };
  return { name, size: sizeBytes, sha1: details.sha1, modified, ...expires };
}
