import { constants } from "node:fs";
import { type FileHandle, open } from "node:fs/promises";
import { isPageAligned, releaseBuffer } from "../../core/memory/buffer-pool.ts";
import { DIRECT_BLOCK_BYTES } from "./direct-io.ts";
import { writeAll } from "./file-system.ts";

/**
 * Appends to a new file. Whole pooled buffers bypass the page cache where the file system allows it: to fill the
 * cache takes longer than to hash the bytes.
 */
export class Appender {
  private readonly path: string;
  private readonly handle: FileHandle;
  /** Null if the system has no direct writes, or one has failed. File systems refuse them with various errors. */
  private direct: FileHandle | null | undefined = constants.O_DIRECT === undefined ? null : undefined;
  private position = 0;

  constructor(path: string, handle: FileHandle) {
    this.path = path;
    this.handle = handle;
  }

  /** Calls must not overlap. Releases the chunks, and does not sync. */
  async append(batch: readonly Uint8Array[]): Promise<void> {
    const sizeBytes = batch.reduce((sum, { length }) => sum + length, 0);
    const written = (await this.writeDirectly(batch)) ?? (await this.handle.writev(batch, this.position));
    // After a short write, the next one stores the rest, or says why it can't.
    if (written.bytesWritten < sizeBytes) {
      const rest = Buffer.concat(batch).subarray(written.bytesWritten);
      await writeAll(this.handle, rest, this.position + written.bytesWritten);
    }
    this.position += sizeBytes;
    for (const chunk of batch) releaseBuffer(chunk);
  }

  /** Leaves the given handle open. */
  async close(): Promise<void> {
    await this.direct?.close();
  }

  private async writeDirectly(batch: readonly Uint8Array[]): Promise<{ bytesWritten: number } | null> {
    const fits = (chunk: Uint8Array) => isPageAligned(chunk) && chunk.length % DIRECT_BLOCK_BYTES === 0;
    if (this.direct === null || this.position % DIRECT_BLOCK_BYTES !== 0 || !batch.every(fits)) return null;
    try {
      this.direct ??= await open(this.path, constants.O_WRONLY | constants.O_DIRECT);
      return await this.direct.writev(batch, this.position);
    } catch (_reportedByThePlainWrite) {
      await this.close();
      this.direct = null;
      return null;
    }
  }
}
