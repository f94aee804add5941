import { createHash } from "node:crypto";
import type { IncomingMessage } from "node:http";
import { CaskError } from "../../../core/errors.ts";
import { type Key, keyOfHex } from "../../../core/key.ts";
import { CACHED_UPLOAD_MAX_BYTES } from "../../../core/limits.ts";
import { releaseBuffer } from "../../../core/memory/buffer-pool.ts";
import type { BufferWriter } from "../../../core/memory/buffer-writer.ts";
import { STREAM_BUFFERS } from "../../../core/memory/pools.ts";
import type { Upload } from "../../../dht/blobs/put.ts";
import { HEADER } from "../../../dht/peer/protocol.ts";
import type { UploadBody } from "../../../dht/replica/staged-upload.ts";
import { inOneBuffer } from "../../../dht/replica/upload-buffers.ts";
import { isSmall } from "../../../dht/replica/verify.ts";
import { expectedMd5, md5Mismatch } from "./content-md5.ts";
import { formUpload, type UploadOfUnknownKey } from "./form-upload.ts";
import { contentLength, type ReadTiming, readBytes, readInto, receivedChunks } from "./read-body.ts";

/** The bytes that `curl -d` strips from a file: CR, LF and NUL. */
const REMOVED_BYTES = [13, 10, 0];

/** Returns the field `file` of a multipart form, or else the raw body. `named` is the blob hash in the path. */
export async function uploadOf(req: IncomingMessage, timing: ReadTiming, named?: Key): Promise<Upload> {
  assertWhole(req);
  const expected = named ?? expectedKey(req);
  const type = req.headers["content-type"] ?? "";
  const isMultipart = /^multipart\//i.test(type);
  // With a hash to compare, the client has said which bytes it means.
  if (!isMultipart && expected === undefined && /;\s*boundary\s*=/i.test(type)) throw formOfOtherType(type);
  const body = isMultipart ? await checkedForm(req, timing) : checkedRaw(req, timing);
  const isForm = expected === undefined && /^application\/x-www-form-urlencoded/i.test(type);
  return { ...(isForm ? unaltered(body) : body), expected };
}

/**
 * Many programs send files with the type of a form: `curl --data-binary`, `wget --post-file`. Rejects
 * with BAD_TYPE if the body has no CR, LF or NUL, which `curl -d` removes. A form without enctype
 * sends only the file's name.
 */
function unaltered(body: UploadOfUnknownKey): UploadOfUnknownKey {
  let isWhole = false;
  const look = (bytes: Uint8Array) => {
    isWhole ||= REMOVED_BYTES.some((byte) => bytes.includes(byte));
  };
  const complete = async (): Promise<undefined> => {
    await body.complete();
    if (!isWhole) throw alteredByForm();
  };
  return { ...observed(body, look), sizeBytes: body.sizeBytes, complete };
}

function alteredByForm(): CaskError {
  return new CaskError(
    "BAD_TYPE",
    "a file sent as application/x-www-form-urlencoded may have been altered. " +
      'Use curl -F file=@NAME; in an HTML form, set enctype="multipart/form-data"; ' +
      "for a raw body, send Content-Type: application/octet-stream",
  );
}

/**
 * curl appends the boundary of `-F` to any type that it is given. As a raw body, the file would be stored with its
 * envelope.
 */
function formOfOtherType(type: string): CaskError {
  return new CaskError(
    "BAD_TYPE",
    `the Content-Type ${type.split(";", 1)[0]?.slice(0, 100)} has a boundary, as only that of a form has. ` +
      "Send a form as multipart/form-data, and a raw body without a boundary",
  );
}

function expectedKey(req: IncomingMessage): Key | undefined {
  const hex = req.headers[HEADER.contentSha1];
  if (hex === undefined) return undefined;
  const text = String(hex).toLowerCase();
  return keyOfHex(text.startsWith("sha1:") ? text.slice(5) : text);
}

/** Rejects a partial upload, with which `curl -C` resumes. The fragment would otherwise replace the whole object. */
function assertWhole({ headers }: IncomingMessage): void {
  if (headers["content-range"] === undefined) return;
  throw new CaskError("BAD_REQUEST", "Content-Range is not supported: send the whole file");
}

/** The raw body of a request, whatever its type. */
export function rawUpload(req: IncomingMessage, timing: ReadTiming): Upload {
  assertWhole(req);
  return { ...checkedRaw(req, timing), expected: undefined };
}

/** Like `rawUpload`, for a caller that computes the MD5 anyway, and compares it with Content-MD5 itself. */
export function uncheckedUpload(req: IncomingMessage, timing: ReadTiming): Upload {
  assertWhole(req);
  return { ...raw(req, timing), expected: undefined };
}

function checkedRaw(req: IncomingMessage, timing: ReadTiming): UploadOfUnknownKey {
  const md5 = expectedMd5(req.headers);
  const body = raw(req, timing);
  return md5 === undefined ? body : checkedAfterReading(body, (digest) => digest === md5);
}

/** By the standard, Content-MD5 covers the whole form, but many clients hash only the file. Either one proves it. */
async function checkedForm(req: IncomingMessage, timing: ReadTiming): Promise<UploadOfUnknownKey> {
  const md5 = expectedMd5(req.headers);
  if (md5 === undefined) return formUpload(req, timing);
  const ofForm = createHash("md5");
  const { readTimeoutMs, clock } = timing;
  const file = await formUpload(req, { readTimeoutMs, clock, onChunk: (chunk) => ofForm.update(chunk) });
  return checkedAfterReading(file, (ofFile) => ofFile === md5 || ofForm.copy().digest("hex") === md5);
}

/** Returns an upload whose `complete` rejects unless `isExpected` accepts the MD5 of its bytes. */
function checkedAfterReading(body: UploadOfUnknownKey, isExpected: (md5: string) => boolean): UploadOfUnknownKey {
  const hash = createHash("md5");
  const complete = async (): Promise<undefined> => {
    await body.complete();
    if (!isExpected(hash.copy().digest("hex"))) throw md5Mismatch();
  };
  return { ...observed(body, (bytes) => hash.update(bytes)), sizeBytes: body.sizeBytes, complete };
}

function raw(req: IncomingMessage, timing: ReadTiming): UploadOfUnknownKey {
  const length = contentLength(req);
  return { ...rawBody(req, length, timing), sizeBytes: length, complete: async () => undefined };
}

function rawBody(req: IncomingMessage, length: number | undefined, timing: ReadTiming): UploadBody {
  const received = () => counted(receivedChunks(req, timing), length);
  // The length is unknown and may be small, and the buffers below are for large uploads.
  if (!length) return { chunks: received() };
  if (length <= CACHED_UPLOAD_MAX_BYTES) return { whole: () => collected(req, length, timing) };
  if (isSmall(length)) return { chunks: inOneBuffer((writer) => collected(req, length, timing, writer), received) };
  return { chunks: counted(receivedChunks(req, timing, { pool: STREAM_BUFFERS }), length) };
}

/** Returns the same body, and passes its bytes to `update` while they are read. */
export function observed(body: UploadBody, update: (bytes: Uint8Array) => void): UploadBody {
  async function* each(chunks: AsyncIterable<Uint8Array>): AsyncGenerator<Uint8Array> {
    for await (const chunk of chunks) {
      update(chunk);
      yield chunk;
    }
  }
  if (!("whole" in body)) return { chunks: each(body.chunks) };
  const whole = async () => {
    const bytes = await body.whole();
    update(bytes);
    return bytes;
  };
  return { whole };
}

async function collected(
  req: IncomingMessage,
  length: number,
  timing: ReadTiming,
  into?: BufferWriter,
): Promise<Buffer> {
  const bytes = await (into ? readInto(into, req, length, timing) : readBytes(req, length, timing));
  if (bytes.length === length) return bytes;
  releaseBuffer(bytes);
  throw endedEarly(bytes.length, length);
}

function endedEarly(received: number, length: number): CaskError {
  return new CaskError("BAD_REQUEST", `the body ended after ${received} of ${length} bytes`);
}

/** Checks the length of the body, because the parser does not always reject one that ends early. */
async function* counted(chunks: AsyncIterable<Uint8Array>, length: number | undefined): AsyncGenerator<Uint8Array> {
  let received = 0;
  for await (const chunk of chunks) {
    received += chunk.length;
    yield chunk;
  }
  if (length !== undefined && received !== length) throw endedEarly(received, length);
}
