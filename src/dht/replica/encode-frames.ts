import { releaseBuffer, retainBuffer } from "../../core/memory/buffer-pool.ts";
import { FRAME_PAYLOAD_MAX_BYTES, type FramedBlob, frameHeader } from "../peer/frames.ts";

/** Frames verified chunks for another node. `start` is the position of their first byte in the blob. */
export async function* encodeFrames(
  chunks: AsyncIterable<Uint8Array>,
  blob: FramedBlob,
  start: number,
): AsyncGenerator<Uint8Array> {
  let position = start;
  for await (const chunk of chunks) {
    try {
      for (let at = 0; at < chunk.length; at += FRAME_PAYLOAD_MAX_BYTES) {
        const payload = chunk.subarray(at, at + FRAME_PAYLOAD_MAX_BYTES);
        yield frameHeader(blob, position + at, [payload]);
        yield retainBuffer(payload);
      }
      position += chunk.length;
    } finally {
      releaseBuffer(chunk);
    }
  }
}
