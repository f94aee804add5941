import { CaskError, messageOf } from "../core/errors.ts";
import type { NodeRequest, NodeRequests } from "./node-requests.ts";
import { createSha1, type Sha1 } from "./sha1.ts";

/** Content that can be read again, such as a Blob. */
export interface Repeatable {
  readonly size: number;
  stream(): AsyncIterable<Uint8Array>;
}

/** Streams and iterables can be read only once, so a failed upload of them is not repeated. */
export type Source = Repeatable | AsyncIterable<Uint8Array>;

export type Content = string | Uint8Array | ArrayBuffer | Blob | ReadableStream<Uint8Array> | Source;

export interface UploadOptions {
  readonly signal?: AbortSignal;
  /** Called with the number of bytes that were sent. Only on Node.js. */
  readonly onProgress?: (bytes: number) => void;
}

interface UploadRequest<T> extends UploadOptions {
  readonly content: Content;
  readonly request: NodeRequest;
  /** Returns the hash of what was stored, from the response. */
  readonly hashIn: (stored: T) => string;
}

const CHUNK_BYTES = 64 * 1_024;

/** The streams that an upload has consumed. Storing one again would overwrite an object with empty content. */
const READ = new WeakSet<object>();

/** Browsers send only whole bodies. */
const CAN_STREAM = globalThis.process?.getBuiltinModule !== undefined;

/** Rejects with CORRUPT if other bytes arrived than were sent. */
export async function upload<T>(requests: NodeRequests, path: string, options: UploadRequest<T>): Promise<T> {
  const { content, request, signal, onProgress = () => undefined, hashIn } = options;
  const source = await sourceOf(content);
  let hash = createSha1();
  let readError: CaskError | null = null;
  async function* hashed() {
    hash = createSha1();
    readError = null;
    try {
      yield* hashing(isRepeatable(source) ? ofSize(chunksOf(source), source.size) : chunksOf(source), hash, onProgress);
    } catch (error) {
      readError = error instanceof CaskError ? error : new CaskError("BAD_REQUEST", messageOf(error), error);
      throw readError;
    }
  }
  const stored = await requests.json<T>(path, {
    ...request,
    headers: { ...request.headers, ...(isRepeatable(source) ? { "content-length": String(source.size) } : {}) },
    body: CAN_STREAM ? hashed : () => source as Blob,
    readError: () => readError,
    isRepeatable: request.isRepeatable !== false && isRepeatable(source),
    signal,
  });
  if (!CAN_STREAM) for await (const _chunk of hashed());
  if (hash.digest() === hashIn(stored)) return stored;
  throw new CaskError("CORRUPT", "the node received different bytes than were sent: upload them again");
}

function isRepeatable(content: Content): content is Repeatable {
  const { size, stream } = content as Partial<Repeatable>;
  return typeof size === "number" && typeof stream === "function";
}

/** Whether an upload has read this stream. */
export function wasRead(content: Content): boolean {
  return READ.has(content as object);
}

/** Returns content in the form that uploads read. Call it only once for a stream. */
export async function sourceOf(content: Content): Promise<Source> {
  if (typeof content === "string" || content instanceof ArrayBuffer || ArrayBuffer.isView(content)) {
    return new Blob([content as Uint8Array<ArrayBuffer>]);
  }
  if (isRepeatable(content)) return content;
  if (READ.has(content)) throw new CaskError("BAD_REQUEST", "this stream was read before: open it again");
  READ.add(content);
  return CAN_STREAM ? (content as Source) : new Response(content as ReadableStream).blob();
}

/** Returns bytes as content, on Node.js without a copy. They must not change during the upload. */
export function viewOf(bytes: Uint8Array): Repeatable {
  async function* stream() {
    for (let at = 0; at < bytes.length; at += CHUNK_BYTES) yield bytes.subarray(at, at + CHUNK_BYTES);
  }
  return CAN_STREAM ? { size: bytes.length, stream } : new Blob([bytes as Uint8Array<ArrayBuffer>]);
}

/** Returns the body of a request with this text. */
export function bodyOf(text: string): () => Blob | AsyncIterable<Uint8Array> {
  return () => (CAN_STREAM ? new Blob([text]).stream() : new Blob([text]));
}

/** Fails with BAD_REQUEST if the source does, or if it has fewer bytes than its size. */
export async function* chunksOf(source: Source): AsyncGenerator<Uint8Array> {
  let read = 0;
  try {
    for await (const chunk of isRepeatable(source) ? source.stream() : source) {
      read += chunk.length;
      yield chunk;
    }
  } catch (error) {
    throw new CaskError("BAD_REQUEST", `cannot read the content to upload: ${messageOf(error)}`, error);
  }
  if (isRepeatable(source) && read < source.size) {
    throw new CaskError("BAD_REQUEST", `the content ended after ${read} of ${source.size} bytes`);
  }
}

/**
 * Fails if the source has more bytes than it declared, which happens because `openAsBlob` of Node.js reports sizes
 * modulo 4 GiB.
 *
 * A node stores the object as soon as it has the declared number of bytes. So the last chunk is held back until the
 * source has ended, or a truncated object would be stored.
 */
async function* ofSize(chunks: AsyncIterable<Uint8Array>, sizeBytes: number): AsyncGenerator<Uint8Array> {
  let last: Uint8Array | undefined;
  let read = 0;
  for await (const chunk of chunks) {
    read += chunk.length;
    if (read > sizeBytes) throw new CaskError("TOO_LARGE", `the content is larger than its size of ${sizeBytes} bytes`);
    if (read < sizeBytes) yield chunk;
    else last ??= chunk;
  }
  if (last) yield last;
}

async function* hashing(
  chunks: AsyncIterable<Uint8Array>,
  hash: Sha1,
  onProgress: (bytes: number) => void,
): AsyncGenerator<Uint8Array> {
  let sent = 0;
  for await (const chunk of chunks) {
    hash.update(chunk);
    yield chunk;
    sent += chunk.length;
    onProgress(sent);
  }
}
