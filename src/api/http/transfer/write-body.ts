import type { ServerResponse } from "node:http";
import type { Socket } from "node:net";
import { KIB, MIB, READ_LARGE_CHUNK_BYTES } from "../../../core/limits.ts";
import { memorySizes } from "../../../core/memory/budget.ts";
import { assertNotReleased, releaseBuffer } from "../../../core/memory/buffer-pool.ts";
import { ByteBudget } from "../../../core/memory/byte-budget.ts";
import { FRAME_PAYLOAD_MAX_BYTES } from "../../../dht/peer/frames.ts";
import { FileChunks, type FileExtent, JoinedChunks } from "../../../dht/replica/file-chunks.ts";
import { drainedOrClosed } from "./responses.ts";
import { SEND_THREADS } from "./send-threads.ts";

/** A shorter range has been read completely by the time its response begins. */
const IN_THREADS_MIN_BYTES = MIB + 128 * KIB;

/** A file is sent in steps of at most this size, each either by a thread or by the main thread. */
const STEP_BYTES = 16 * MIB;

/** A thread that gets less out in one step has met a slow client, which the main thread serves at less cost. */
const WORTHWHILE_BYTES = 512 * KIB;

/** Only some downloads at a time get large writes, because a slow client holds one twice: as it is, and encrypted. */
const LARGE_WRITES = new ByteBudget(32 * MIB);

/** A response that is being written. */
interface Body {
  readonly res: ServerResponse;
  /** Infinite if the response has no Content-Length. */
  unsentBytes: number;
}

/** Writes a stream to a response whose headers are set, and ends it. Returns early if the client has left. */
export async function writeBody(
  res: ServerResponse,
  chunks: AsyncIterable<Uint8Array>,
  lengthBytes: number,
): Promise<void> {
  await writeStream({ res, unsentBytes: lengthBytes }, chunks);
  if (!isOver(res)) res.end();
}

async function writeStream(body: Body, chunks: AsyncIterable<Uint8Array>): Promise<void> {
  if (chunks instanceof JoinedChunks) {
    for await (const part of chunks.parts) {
      await writeStream(body, part);
      if (isOver(body.res)) return;
    }
  } else if (chunks instanceof FileChunks && suitsThreads(body.res, chunks.extent)) {
    await chunks.extent.file.borrow(() => writeExtent(body, chunks.extent));
  } else if (chunks instanceof FileChunks || !memorySizes().isAmple) {
    await writeChunks(body, chunks);
  } else {
    await writeGathered(body, chunks);
  }
}

/**
 * Bytes from another node arrive in small chunks, while a local replica is read in large ones. Each download gets one
 * write in a turn of the event loop, so without gathering, a busy node would starve those that it relays.
 */
async function writeGathered(body: Body, chunks: AsyncIterable<Uint8Array>): Promise<void> {
  const isLarge = LARGE_WRITES.tryTake(READ_LARGE_CHUNK_BYTES);
  try {
    await writeChunks(body, chunks, isLarge ? READ_LARGE_CHUNK_BYTES : FRAME_PAYLOAD_MAX_BYTES);
  } finally {
    if (isLarge) LARGE_WRITES.give(READ_LARGE_CHUNK_BYTES);
  }
}

/**
 * Returns how many bytes it has written. Node.js sends the chunks of one tick in one system call, and may collect
 * `gatheredBytes` for it.
 */
async function writeChunks(body: Body, chunks: AsyncIterable<Uint8Array>, gatheredBytes = 0): Promise<number> {
  const { res } = body;
  let writtenBytes = 0;
  for await (const chunk of chunks) {
    if (isOver(res)) {
      releaseBuffer(chunk);
      break;
    }
    writtenBytes += chunk.length;
    const hasRoom = writeChunk(body, chunk);
    const isGathering = res.socket?.writable === true && res.writableLength < gatheredBytes;
    if (!hasRoom && !isGathering && !isOver(res)) await drainedOrClosed(res);
  }
  return writtenBytes;
}

/**
 * Returns whether the response can take more bytes.
 *
 * The response ends in the same tick as its last byte is written. A client that has all bytes closes the connection or
 * sends its next request at once, and does not wait until the stream or a thread has reported its end. Node.js would
 * count the download as interrupted, or take the next request for a pipelined one. That is also why no thread sends the
 * last byte.
 */
function writeChunk(body: Body, chunk: Uint8Array): boolean {
  assertNotReleased(chunk);
  // The buffer may be reused only after the operating system has the bytes.
  const hasRoom = body.res.write(chunk, (error) => error || releaseBuffer(chunk));
  body.unsentBytes -= chunk.length;
  if (body.unsentBytes === 0) body.res.end();
  return hasRoom;
}

function isOver(res: ServerResponse): boolean {
  return res.destroyed || res.writableEnded;
}

/** A thread writes bare bytes, so it can serve only a response that Node.js would not frame or drop. */
function suitsThreads({ socket, chunkedEncoding, req }: ServerResponse, { range }: FileExtent): boolean {
  const isLarge = range.end + 1 - range.start >= IN_THREADS_MIN_BYTES;
  return isLarge && socket !== null && SEND_THREADS.canSendTo(socket) && !chunkedEncoding && req.method === "GET";
}

/**
 * Threads handle no errors: they only stop. The main thread then takes the next step in the usual way, which reports a
 * corrupt block or a failing disk, and fetches the rest of the extent from another node.
 */
async function writeExtent(body: Body, extent: FileExtent): Promise<void> {
  const { res } = body;
  const { file, range } = extent;
  const socket = res.socket as Socket;
  const stepFrom = (start: number) => ({ start, end: Math.min(range.end, start + STEP_BYTES - 1) });
  extent.closeStream();
  res.flushHeaders();
  for (let at = range.start; at <= range.end && !isOver(res);) {
    await flushed(socket);
    const step = stepFrom(at);
    const { sentBytes, nextBytes } = await SEND_THREADS.send(socket, file, step);
    // Node.js has not seen that progress, and would take the client for a stalled one.
    if (sentBytes > 0) socket.setTimeout(socket.timeout ?? 0);
    body.unsentBytes -= sentBytes;
    if (nextBytes && !res.destroyed) writeChunk(body, nextBytes);
    at += sentBytes + (nextBytes?.length ?? 0);
    if (at > range.end || res.destroyed) return;
    const hasFailed = nextBytes === null;
    if (hasFailed || sentBytes < WORTHWHILE_BYTES) at += await writeChunks(body, extent.read(stepFrom(at), range.end));
  }
}

/** Resolves when the operating system has all bytes that were written, or the connection has ended. */
async function flushed(socket: Socket): Promise<void> {
  if (socket.writable && socket.writableLength > 0) await new Promise((resolve) => socket.write("", resolve));
}
