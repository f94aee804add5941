/** The bytes of a blob on their way to a reader. They may be in pooled buffers, which higher layers need not know. */

import type { Key } from "../../core/key.ts";
import { assertNotReleased, releaseBuffer, retainBuffer } from "../../core/memory/buffer-pool.ts";
import { BufferWriter } from "../../core/memory/buffer-writer.ts";
import type { BlobBody } from "../peer/peer.ts";
import { FileChunks } from "./file-chunks.ts";
import { verifiedChunks } from "./verify.ts";

export interface OpenedWhole {
  readonly kind: "whole";
  readonly sizeBytes: number;
  readonly bytes: Buffer;
}

export interface OpenedStream {
  readonly kind: "stream";
  readonly sizeBytes: number;
  readonly chunks: AsyncIterable<Uint8Array>;
  readonly isOfFile?: BlobBody["isOfFile"];
  /** Releases everything, whether `chunks` was read completely, partly, or not at all. */
  readonly close: () => void;
}

/** `whole`: verified bytes; each user must close them once. `stream`: for a single reader. */
export type Opened = OpenedWhole | OpenedStream;

/**
 * Waits for the first chunk, so that a hedged read is won by data: a hanging disk still opens files from its cache, and
 * a peer sends its headers before it reads.
 */
export async function openStream(body: BlobBody, key: Key): Promise<OpenedStream> {
  const verified = verifiedChunks(body, key);
  let { value: first } = await verified.next();
  const end = async () => {
    if (first) releaseBuffer(first);
    first = undefined;
    await verified.return(undefined);
  };
  async function* chunks(): AsyncGenerator<Uint8Array> {
    try {
      const chunk = first;
      first = undefined; // a slow reader must not keep it in memory
      if (chunk) yield chunk;
      yield* verified;
    } finally {
      await end();
    }
  }
  const close = () => {
    body.close(); // close the body first, because the pending chunk may never arrive
    end().catch(() => undefined); // a generator that was never started does not run its `finally`
  };
  return { kind: "stream", sizeBytes: body.sizeBytes, chunks: chunks(), isOfFile: body.isOfFile, close };
}

export function closeOpened(result: Opened): void {
  if (result.kind === "whole") releaseBuffer(result.bytes);
  else result.close();
}

/** For `using`: closes it at the end of the block. */
export function closing<T extends Opened>(opened: T): T & Disposable {
  return { ...opened, [Symbol.dispose]: () => closeOpened(opened) };
}

/**
 * Reads either kind as a stream. The reader releases each chunk, and `opened` must be closed as well. Neither depends
 * on the other, so a chunk stays valid if `opened` is closed first.
 */
export function chunksOf(opened: Opened): AsyncIterable<Uint8Array> {
  return opened.kind === "whole" ? asOneChunk(opened) : opened.chunks;
}

async function* asOneChunk({ bytes }: OpenedWhole): AsyncGenerator<Uint8Array> {
  yield retainBuffer(bytes);
}

/** Reads everything into a buffer that need not be released. */
export async function bytesOf(opened: Opened): Promise<Buffer> {
  using _opened = closing(opened);
  if (opened.kind === "whole") return Buffer.from(opened.bytes);
  const writer = BufferWriter.allocate(opened.sizeBytes);
  for await (const chunk of opened.chunks) {
    writer.append(chunk);
    releaseBuffer(chunk);
  }
  return writer.seal();
}

/** Shares the bytes of an opened blob with another reader. */
export function sharedWhole(opened: OpenedWhole): OpenedWhole {
  return { ...opened, bytes: retainBuffer(opened.bytes) };
}

/** Yields copies, which the reader may keep. */
export async function* copiesOf(chunks: Iterable<Uint8Array> | AsyncIterable<Uint8Array>): AsyncGenerator<Uint8Array> {
  for await (const chunk of chunks) {
    assertNotReleased(chunk);
    const copy = new Uint8Array(chunk);
    releaseBuffer(chunk);
    yield copy;
  }
}

/** Reads a stream to its end, and releases its chunks. */
export async function discardChunks(chunks: AsyncIterable<Uint8Array>): Promise<void> {
  for await (const chunk of chunks) releaseBuffer(chunk);
}

/** Divides a chunk. Each piece is released on its own. */
export function* piecesOf(chunk: Uint8Array, maxBytes: number): Generator<Uint8Array> {
  try {
    for (let at = 0; at < chunk.length; at += maxBytes) yield retainBuffer(chunk.subarray(at, at + maxBytes));
  } finally {
    releaseBuffer(chunk);
  }
}

/** Cuts off what follows the first bytes, which are still verified. */
export function firstBytes(opened: Opened, sizeBytes: number): Opened {
  if (opened.kind === "whole") return { ...opened, sizeBytes, bytes: opened.bytes.subarray(0, sizeBytes) };
  const chunks = contentChunks(opened.chunks, sizeBytes);
  if (!(opened.chunks instanceof FileChunks)) return { ...opened, sizeBytes, chunks };
  const { extent } = opened.chunks;
  const range = { start: extent.range.start, end: extent.range.start + sizeBytes - 1 };
  return { ...opened, sizeBytes, chunks: new FileChunks(chunks, { ...extent, range }) };
}

/** Holds the last chunk back until the stream ends, because the hash is verified only then. */
export async function* contentChunks(chunks: AsyncIterable<Uint8Array>, sizeBytes: number): AsyncGenerator<Uint8Array> {
  let left = sizeBytes;
  let held: Uint8Array | undefined;
  for await (const chunk of chunks) {
    if (left === 0) {
      releaseBuffer(chunk);
      continue;
    }
    const content = chunk.subarray(0, left);
    left -= content.length;
    if (left > 0) yield content;
    else held = content;
  }
  if (held) yield held;
}
