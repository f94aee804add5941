/** MinIO's snowball uploads: a tar archive whose files become objects. */

import { hash } from "node:crypto";
import { posix } from "node:path";
import { promisify } from "node:util";
import { gunzip } from "node:zlib";
import { messageOf, systemCode } from "../../../core/errors.ts";
import { KIB, MIB } from "../../../core/limits.ts";
import { memorySizes } from "../../../core/memory/budget.ts";
import { assertRoomFor, containerRoomBytes, noRoomFor } from "../../../core/memory/container.ts";
import { copiesOf } from "../../../dht/replica/opened.ts";
import { checkObjectKey } from "../../../model/metadata/object-key.ts";
import { putAs } from "../../access/add-only.ts";
import { verdictOf } from "../../access/caller.ts";
import { auditItem } from "../../serving/audit/audit.ts";
import { checkAccess, checkNewObject } from "../auth/check-access.ts";
import { mustExist } from "../buckets/buckets.ts";
import { type Answer, type S3Exchange, sendEmpty } from "../context.ts";
import { notImplemented, S3Error } from "../errors.ts";
import { checkedHeader, latin1Of, textOf } from "../headers.ts";
import { bodyOfExchange, newObject, putObject, uploaderOf } from "../objects.ts";
import { lockIn } from "../versions/object-lock.ts";
import { isSnowball } from "./extensions.ts";
import { invalidArchive, type TarEntry, tarEntries } from "./tar.ts";

const ARCHIVE_MAX_BYTES = 64 * MIB;
/** Other requests may take the free memory while an archive arrives, so it is checked again after this much. */
const ROOM_CHECK_BYTES = MIB;
const LARGE_ARCHIVE = "a snowball archive of this size";
const STEP_COUNT = 8;

const OPTION = "x-amz-meta-minio-snowball-";
const METADATA_RECORD = "minio.metadata.";

/** Headers that describe one file. Those of the request describe the archive. */
const OF_FILE = /^(x-amz-meta-|content-|cache-control$|expires$)/;

/** The first bytes of S2, zstd, LZ4 and bzip2. */
const OTHER_COMPRESSION = /^(ff060000|28b52ffd|04224d18|425a683.3141)/;

/** Archives are held in memory, because nothing may be stored before their signature and checksums are verified. */
let archiveCount = 0;

export const putObjectOrArchive: Answer = (exchange) =>
  isSnowball(exchange.request) ? putArchive(exchange) : putObject(exchange);

async function putArchive(exchange: S3Exchange): Promise<void> {
  const refused = Object.keys(exchange.request.headers).find((name) => name.startsWith("if-"));
  if (refused) throw notImplemented(`the header ${refused} in a snowball upload`);
  await mustExist(exchange);
  if (archiveCount >= memorySizes().archiveCount)
    throw new S3Error(503, "SlowDown", "too many snowball uploads: try again");
  archiveCount++;
  try {
    const { bytes, etag } = await receive(exchange);
    await extract(exchange, await decompressed(bytes));
    exchange.response.setHeader("etag", `"${etag}"`);
    sendEmpty(exchange, 200);
  } finally {
    archiveCount--;
  }
}

async function receive(exchange: S3Exchange) {
  const body = bodyOfExchange(exchange, null);
  if ((body.sizeBytes ?? 0) > ARCHIVE_MAX_BYTES) throw tooLarge();
  assertRoomFor(LARGE_ARCHIVE, body.sizeBytes ?? 0);
  // The operating system provides the pages of a large buffer only as they are written.
  const bytes = Buffer.alloc(body.sizeBytes ?? ARCHIVE_MAX_BYTES);
  let sizeBytes = 0;
  let checkedBytes = 0;
  for await (const chunk of copiesOf("whole" in body ? [await body.whole()] : body.chunks)) {
    if (sizeBytes + chunk.length > bytes.length) throw tooLarge();
    bytes.set(chunk, sizeBytes);
    sizeBytes += chunk.length;
    if (sizeBytes < checkedBytes + ROOM_CHECK_BYTES) continue;
    assertRoomFor(LARGE_ARCHIVE, 2 * ROOM_CHECK_BYTES);
    checkedBytes = sizeBytes;
  }
  return { bytes: bytes.subarray(0, sizeBytes), etag: (await body.complete())?.etag };
}

async function decompressed(bytes: Buffer): Promise<Buffer> {
  const start = bytes.toString("hex", 0, 6);
  if (OTHER_COMPRESSION.test(start)) throw notImplemented("this compression of a snowball archive: use gzip, or none");
  if (!start.startsWith("1f8b")) return bytes;
  const maxOutputLength = Math.max(1, Math.min(ARCHIVE_MAX_BYTES, Math.floor(containerRoomBytes())));
  // With several chunks, the archive would be in memory twice while they are joined.
  const chunkSize = maxOutputLength + KIB;
  return promisify(gunzip)(bytes, { maxOutputLength, chunkSize }).catch((error: unknown) => {
    const isTooLong = error instanceof RangeError || systemCode(error) === "ERR_BUFFER_TOO_LARGE";
    if (!isTooLong) throw invalidArchive(messageOf(error));
    throw maxOutputLength < ARCHIVE_MAX_BYTES ? noRoomFor(LARGE_ARCHIVE) : tooLarge();
  });
}

function tooLarge(): S3Error {
  return notImplemented(`snowball archives of more than ${ARCHIVE_MAX_BYTES} bytes: send several smaller ones`);
}

/**
 * Validates and authorizes all files before it stores the first. Of several files with one path, the last wins. The
 * archive is read twice, because the objects of all its files would take several times its size.
 */
async function extract(exchange: S3Exchange, archive: Buffer): Promise<void> {
  const { http } = exchange.request;
  const uploader = uploaderOf(exchange);
  const lock = await lockIn(exchange);
  const verdict = verdictOf(http);
  const lastOffsets = new Map<string, number>();
  for await (const entry of tarEntries(archive)) {
    const key = keyOf(exchange, entry);
    if (key === null) continue;
    admitted(exchange, key, entry);
    lastOffsets.set(pathOf(entry), entry.offset);
  }
  const store = async (entry: TarEntry) => {
    const object = admitted(exchange, keyOf(exchange, entry) as string, entry);
    await putAs(uploader, { ...object, ...lock }, { ...uploadOf(entry.bytes), requested: uploader.requested });
    auditItem(http, { verdict: verdict && { ...verdict, scope: object.name }, status: 200 });
  };
  const step: TarEntry[] = [];
  const storeStep = async () => {
    uploader.signal.throwIfAborted();
    await Promise.all(step.splice(0).map(store));
  };
  for await (const entry of tarEntries(archive)) {
    if (lastOffsets.get(pathOf(entry)) === entry.offset) step.push(entry);
    if (step.length === STEP_COUNT) await storeStep();
  }
  await storeStep();
}

function pathOf({ path, isFolder }: TarEntry): string {
  return posix.join("/", path, isFolder ? "/" : "");
}

function uploadOf(bytes: Buffer) {
  async function* chunks() {
    yield Buffer.from(bytes); // a cached view would keep the whole archive in memory
  }
  const complete = async () => ({ etag: hash("md5", bytes) });
  return { chunks: chunks(), sizeBytes: bytes.length, expected: undefined, complete };
}

/** Returns null for an entry that becomes no object. */
function keyOf({ request: { headers } }: S3Exchange, entry: TarEntry): string | null {
  const own = pathOf(entry);
  if (entry.isFolder && (own === "/" || headers[`${OPTION}ignore-dirs`] === "true")) return null;
  return posix.join("/", textOf(String(headers[`${OPTION}prefix`] ?? "")), own).slice(1);
}

function admitted(exchange: S3Exchange, key: string, { records }: TarEntry) {
  const { request } = exchange;
  checkObjectKey(key);
  const headers = Object.fromEntries(Object.entries(request.headers).filter(([name]) => !OF_FILE.test(name)));
  for (const [record, value] of records) {
    const name = record.slice(METADATA_RECORD.length).toLowerCase();
    if (record.startsWith(METADATA_RECORD) && OF_FILE.test(name)) headers[name] = checkedHeader(name, latin1Of(value));
    else if (/^(minio|GNU\.sparse)\./.test(record)) throw notImplemented(`${record} in a snowball archive`);
  }
  const put = { ...exchange, request: { ...request, key, headers } };
  checkAccess(put, { action: "s3:PutObject", bucket: request.bucket, scope: key, isNew: true });
  checkNewObject(put);
  return newObject(put);
}
