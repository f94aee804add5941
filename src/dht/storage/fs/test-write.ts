/**
 * Finds out how much room a disk has by writing to it. `statfs` knows nothing of most quotas, and on Btrfs it lags
 * behind. These writes need no sync, because a local file system reserves the space when it accepts them.
 */

import { createHash } from "node:crypto";
import { closeSync, constants, openSync, unlinkSync, writeSync } from "node:fs";
import { systemCode } from "../../../core/errors.ts";
import { KIB } from "../../../core/limits.ts";
import { type FileSystem, removeIfThere, withFile } from "./file-system.ts";
import { isNoSpace } from "./storage-error.ts";

const NOISE_BYTES = 256 * KIB;
const FLAGS = constants.O_WRONLY | constants.O_CREAT;

let noise: Buffer | undefined;

/** Returns up to `maxBytes` to fill a file with. Zeros would take no space on a file system that compresses. */
export function incompressibleChunk(maxBytes: number): Buffer {
  noise ??= createHash("shake128", { outputLength: NOISE_BYTES }).digest();
  return noise.subarray(0, maxBytes);
}

/**
 * Returns how many of `wantedBytes` fit into a temporary file at `path`. Rejects if the obstacle may be something else
 * than a lack of bytes, such as a lack of inodes.
 */
export async function measureRoom(files: FileSystem, path: string, wantedBytes: number): Promise<number> {
  let isCreated = false;
  let writtenBytes = 0;
  try {
    await withFile(files, path, FLAGS, async (handle) => {
      isCreated = true;
      while (writtenBytes < wantedBytes) {
        const chunk = incompressibleChunk(wantedBytes - writtenBytes);
        writtenBytes += (await handle.write(chunk, 0, chunk.length, writtenBytes)).bytesWritten;
      }
    });
  } catch (error) {
    const lacksBytes = isCreated ? isNoSpace(error) : systemCode(error) === "EDQUOT";
    if (!lacksBytes) throw error;
  } finally {
    await removeIfThere(files, path);
  }
  return writtenBytes;
}

/** Whether the disk refuses a temporary file of this size beside `file` for lack of space. Blocks, and never throws. */
export function lacksRoomBeside(file: string, wantedBytes: number): boolean {
  const path = `${file}-room`;
  try {
    const descriptor = openSync(path, FLAGS, 0o644);
    try {
      unlinkSync(path); // first, so that a kill frees the space too
      for (let leftBytes = wantedBytes; leftBytes > 0;) {
        leftBytes -= writeSync(descriptor, incompressibleChunk(leftBytes));
      }
    } finally {
      closeSync(descriptor);
    }
    return false;
  } catch (error) {
    return isNoSpace(error);
  }
}
