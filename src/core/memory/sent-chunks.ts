import { getDefaultHighWaterMark } from "node:stream";
import { freeAlone, isPooled, releaseBuffer } from "./buffer-pool.ts";

/**
 * Releases the pooled chunks of a request body. The sender must heed backpressure: it then asks for the next chunk only
 * when the socket holds less than its high-water mark, so a larger chunk has left. Smaller ones are copied.
 */
export async function* releasedWhenSent(chunks: AsyncIterable<Uint8Array>): AsyncGenerator<Uint8Array> {
  for await (const chunk of chunks) {
    yield isPooled(chunk) && chunk.length <= getDefaultHighWaterMark(false) ? Buffer.from(chunk) : chunk;
    releaseBuffer(chunk);
  }
}

/** A socket may go on sending a body that was refused, and only pooled memory outlasts its stage. */
export function forSocket(staged: Uint8Array): Uint8Array {
  return isPooled(staged) ? staged : Buffer.from(staged);
}

/** Frees a body once `send` has resolved, which it may do only if the peer has read all of it. */
export async function freedWhenAccepted<T>(body: Buffer, send: (body: Buffer) => Promise<T>): Promise<T> {
  const result = await send(body);
  freeAlone(body);
  return result;
}
