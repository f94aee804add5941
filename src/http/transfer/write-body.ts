import type { ServerResponse } from "node:http";
import type { Socket } from "node:net";
import { KIB, MIB } from "../../core/limits.ts";
import { memorySizes } from "../../core/memory/budget.ts";
import { assertNotReleased, releaseBuffer } from "../../core/memory/buffer-pool.ts";
import { FRAME_PAYLOAD_MAX_BYTES } from "../../peer/frames.ts";
import { FileChunks, type FileExtent, JoinedChunks } from "../../replica/file-chunks.ts";
import { drainedOrClosed } from "./responses.ts";
import { SEND_THREADS } from "./send-threads.ts";

/** A shorter range has been read completely by the time its response begins. */
const IN_THREADS_MIN_BYTES = MIB + 128 * KIB;

/** A file is sent in steps of at most this size, each either by a thread or by the main thread. */
const STEP_BYTES = 16 * MIB;

/** A thread that gets less out in one step has met a slow client, which the main thread serves at less cost. */
const WORTHWHILE_BYTES = 512 * KIB;

/** Writes a stream to a response whose headers are set. Returns early if the client has left. */
export async function writeBody(res: ServerResponse, chunks: AsyncIterable<Uint8Array>): Promise<void> {
  if (chunks instanceof JoinedChunks) {
    for await (const part of chunks.parts) {
      await writeBody(res, part);
      if (res.destroyed) return;
    }
  } else if (chunks instanceof FileChunks && suitsThreads(res, chunks.extent)) {
    await chunks.extent.file.borrow(() => writeExtent(res, chunks.extent));
  } else {
    // A frame from another node arrives in several small chunks.
    const gathers = !(chunks instanceof FileChunks) && memorySizes().isAmple;
    await writeChunks(res, chunks, gathers ? FRAME_PAYLOAD_MAX_BYTES : 0);
  }
}

/**
 * Returns how many bytes it has written. Node.js sends the chunks of one tick in one system call, and may collect
 * `gatheredBytes` for it.
 */
async function writeChunks(res: ServerResponse, chunks: AsyncIterable<Uint8Array>, gatheredBytes = 0): Promise<number> {
  let writtenBytes = 0;
  for await (const chunk of chunks) {
    if (res.destroyed) {
      releaseBuffer(chunk);
      break;
    }
    writtenBytes += chunk.length;
    assertNotReleased(chunk);
    // The buffer may be reused only after the operating system has the bytes.
    const hasRoom = res.write(chunk, (error) => error || releaseBuffer(chunk));
    const isGathering = res.socket?.writable === true && res.writableLength < gatheredBytes;
    if (!hasRoom && !isGathering) await drainedOrClosed(res);
  }
  return writtenBytes;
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
async function writeExtent(res: ServerResponse, extent: FileExtent): Promise<void> {
  const { file, range } = extent;
  const socket = res.socket as Socket;
  const stepFrom = (start: number) => ({ start, end: Math.min(range.end, start + STEP_BYTES - 1) });
  extent.closeStream();
  res.flushHeaders();
  for (let at = range.start; at <= range.end && !res.destroyed; ) {
    await flushed(socket);
    const step = stepFrom(at);
    const { sentBytes, nextBytes } = await SEND_THREADS.send(socket, file, step);
    // Node.js has not seen that progress, and would take the client for a stalled one.
    if (sentBytes > 0) socket.setTimeout(socket.timeout ?? 0);
    if (nextBytes && !res.destroyed) res.write(nextBytes);
    at += sentBytes + (nextBytes?.length ?? 0);
    if (at > range.end || res.destroyed) return;
    const hasFailed = nextBytes === null && at <= step.end;
    if (hasFailed || sentBytes < WORTHWHILE_BYTES) at += await writeChunks(res, extent.read(stepFrom(at), range.end));
  }
}

/** Resolves when the operating system has all bytes that were written, or the connection has ended. */
async function flushed(socket: Socket): Promise<void> {
  if (socket.writable && socket.writableLength > 0) await new Promise((resolve) => socket.write("", resolve));
}
