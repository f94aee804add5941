import { getDefaultHighWaterMark } from "node:stream";
import { isPooled, releaseBuffer } from "./buffer-pool.ts";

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
