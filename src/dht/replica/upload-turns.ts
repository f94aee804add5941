import { MIB } from "../../core/limits.ts";

/** So many chunks are written and hashed at once. That keeps the disk threads and the hash threads busy. */
export const TURNS_COUNT = 3;

/** An upload keeps its place in the order for this much. It is the largest part that most S3 clients send. */
export const SLICE_BYTES = 16 * MIB;

/** Resolves when the chunk may be written and hashed, with the function that must be called once that has ended. */
export type TakeTurn = (chunkBytes: number) => Promise<() => void>;

interface Waiting {
  readonly dueBytes: number;
  readonly start: () => void;
}

/**
 * Lets a busy node finish large uploads one after another instead of all at once.
 *
 * Receiving an upload takes CPU time, and storing its replicas takes the disks. If concurrent uploads all advance at the
 * same pace, they all reach the disks together, and first the disks are idle and then the cores. So chunks are served
 * in the order in which their uploads would end if they did share equally, as in weighted fair queueing. No upload ends
 * later for that, and most end earlier.
 *
 * A chunk asks for its turn only once it has arrived, so a slow client holds up nobody. The queue has one entry for
 * each upload, and the memory budget limits those.
 */
export class UploadTurns {
  private runningCount = 0;
  private readonly waiting: Waiting[] = [];
  /** How far an upload that was always waiting would have got with an equal share. */
  private shareBytes = 0;

  /** Call it once for each upload. */
  begin(sizeBytes: number): TakeTurn {
    let restBytes = sizeBytes;
    let sliceRestBytes = 0;
    let dueBytes = 0;
    return async (chunkBytes) => {
      if (sliceRestBytes <= 0) {
        sliceRestBytes = Math.max(chunkBytes, Math.min(restBytes, SLICE_BYTES));
        dueBytes = this.shareBytes + sliceRestBytes;
      }
      restBytes -= chunkBytes;
      sliceRestBytes -= chunkBytes;
      if (this.runningCount < TURNS_COUNT) this.runningCount++;
      else await this.wait(dueBytes);
      this.shareBytes += chunkBytes / (this.runningCount + this.waiting.length);
      return () => this.passOn();
    };
  }

  private wait(dueBytes: number): Promise<void> {
    const place = this.waiting.findLastIndex((other) => other.dueBytes <= dueBytes) + 1;
    return new Promise((start) => this.waiting.splice(place, 0, { dueBytes, start }));
  }

  private passOn(): void {
    const next = this.waiting.shift();
    if (next) next.start();
    else this.runningCount--;
  }
}
