import { MIB } from "../../core/limits.ts";

/** So many chunks are written and hashed at once. That keeps the disk threads and the hash threads busy. */
export const TURNS_COUNT = 3;

/** An upload keeps its place in the order for this much. It is the largest part that most S3 clients send. */
export const SLICE_BYTES = 16 * MIB;

/** Resolves when the chunk may be written and hashed, with the function that must be called once that has ended. */
export type TakeTurn = (chunkBytes: number) => Promise<() => void>;

interface Place {
  /** The value of `shareBytes` at which the upload's slice would be complete. */
  readonly dueBytes: number;
  /** Decides between uploads that are due together. */
  readonly number: number;
}

interface Waiting extends Place {
  readonly start: () => void;
}

/**
 * Lets a busy node finish large uploads one after another instead of all at once.
 *
 * Receiving an upload takes CPU time, and storing its replicas takes the disks. If concurrent uploads all advance at
 * the same pace, they all reach the disks together, and first the disks are idle and then the cores. So chunks are
 * served in the order in which their uploads would end if they did share equally, as in weighted fair queueing. The
 * last upload ends at about the same time, and the others earlier.
 *
 * A chunk asks for its turn only once it has arrived, so a slow client holds up nobody. The queue has one entry for
 * each upload, and the memory budget limits those.
 */
export class UploadTurns {
  private runningCount = 0;
  private readonly waiting: Waiting[] = [];
  /** How far an upload that was always waiting would have got with an equal share. */
  private shareBytes = 0;
  private sliceCount = 0;

  /** Call it once for each upload. */
  begin(sizeBytes: number): TakeTurn {
    let restBytes = sizeBytes;
    let sliceRestBytes = 0;
    let place: Place;
    return async (chunkBytes) => {
      if (sliceRestBytes <= 0) {
        sliceRestBytes = Math.max(chunkBytes, Math.min(restBytes, SLICE_BYTES));
        place = { dueBytes: this.shareBytes + sliceRestBytes, number: this.sliceCount++ };
      }
      restBytes -= chunkBytes;
      sliceRestBytes -= chunkBytes;
      if (this.runningCount < TURNS_COUNT) this.runningCount++;
      else await this.wait(place);
      this.shareBytes += chunkBytes / (this.runningCount + this.waiting.length);
      return () => this.passOn();
    };
  }

  private wait(place: Place): Promise<void> {
    const isBefore = (other: Place) => (other.dueBytes - place.dueBytes || other.number - place.number) < 0;
    const index = this.waiting.findLastIndex(isBefore) + 1;
    return new Promise((start) => this.waiting.splice(index, 0, { ...place, start }));
  }

  private passOn(): void {
    const next = this.waiting.shift();
    if (next) next.start();
    else this.runningCount--;
  }
}
