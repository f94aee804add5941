import type { Unsent } from "../../api/schemas/continuous-backup.ts";
import { MIB } from "../../core/limits.ts";

/** A target may have read this much of a content without having sent it. */
const BUFFERED_MAX_BYTES = 24 * MIB;

/** Counts what a round has still to send. It is an upper bound, because the target may turn out to have some of it. */
export class Backlog implements Unsent {
  bytes = 0;
  blobs = 0;

  /**
   * Takes one content off the backlog while `send` passes it through `counted`, and the rest when that has succeeded.
   */
  async track(
    sizeBytes: number,
    send: (counted: (chunks: AsyncIterable<Uint8Array>) => AsyncIterable<Uint8Array>) => Promise<void>,
  ): Promise<void> {
    let doneBytes = 0;
    const advanceTo = (bytes: number) => {
      this.bytes -= bytes - doneBytes;
      doneBytes = bytes;
    };
    await send(async function* (chunks) {
      let readBytes = 0;
      for await (const chunk of chunks) {
        readBytes += chunk.length;
        advanceTo(Math.max(0, readBytes - BUFFERED_MAX_BYTES));
        yield chunk;
      }
    });
    advanceTo(sizeBytes);
  }
}
