import { ignoring } from "../../../core/errors.ts";
import type { Key } from "../../../core/key.ts";
import { FIRST_KEY, isInRange, type KeyRange, keyAfter } from "../../../core/key-range.ts";
import type { Uses } from "../services.ts";

/** After a start, the sweep takes this many lookups in each interval. That is all of it, unless the store is large. */
export const SWEEP_LOOKUP_COUNT = 50_000;
export const SWEEP_EVERY_MS = 50_000;

/** Local state: where a start begins its sweep, so that frequent restarts don't keep it from the last hashes. */
const POSITION = "sweep-position";

export interface DeletionSweepOptions extends Uses<"metastore"> {
  /** Returns false if the replica may still be here. */
  readonly tryRemove: (key: Key) => Promise<boolean>;
  /** Returns the first hash from this one on of which this node may have a replica. By default, it may have any. */
  readonly nextReplica?: ((from: Key) => Key | undefined) | undefined;
}

/**
 * Removes replicas of blobs that were garbage-collected earlier. A start may find them again after damage to the disk,
 * and a full copy of the metadata drops rows whose data is still here. The sweep skips through the sorted hashes of the
 * deletions and of the replicas in turn, so the shorter list decides its cost.
 */
export class DeletionSweep {
  private readonly options: DeletionSweepOptions;
  /** What remains of the running sweep. */
  private ranges: KeyRange[] = [];
  /** True after a start, and after a replica could not be removed. */
  private needsSweep = true;
  private followsFullCopy = false;
  private seenFullCopyCount = 0;
  private interruptedMs = Number.NEGATIVE_INFINITY;

  constructor(options: DeletionSweepOptions) {
    this.options = options;
  }

  async step(signal: AbortSignal): Promise<void> {
    const { metastore } = this.options;
    this.beginIfNeeded();
    if (this.ranges.length === 0) return;
    // A full copy may free much space, and a purge must not count as finished while deleted data may be left.
    const isUrgent = this.followsFullCopy || metastore.table.erasureTask() !== null;
    if (!isUrgent && Math.abs(metastore.clock.wallMs() - this.interruptedMs) < SWEEP_EVERY_MS) return;

    const pacer = metastore.pacer(signal);
    for (let range = this.ranges[0]; range; range = this.ranges[0]) {
      if (!isUrgent && pacer.itemCount === SWEEP_LOOKUP_COUNT) return this.interruptAt(range.from);
      if (pacer.mustPause()) await pacer.pause();
      const next = await this.sweepFirst(range);
      if (next === undefined) this.ranges.shift();
      else this.ranges[0] = { from: next, to: range.to };
    }
    this.followsFullCopy = false;
  }

  /**
   * A full copy of the metadata restarts even a running sweep, because it may add deletions that the sweep has passed.
   */
  private beginIfNeeded(): void {
    const { table, wholeAnswersCount: fullCopyCount } = this.options.metastore;
    const hasNewFullCopy = fullCopyCount !== this.seenFullCopyCount;
    const isRunning = this.ranges.length > 0;
    const mustBegin = hasNewFullCopy || (this.needsSweep && !isRunning);
    if (!mustBegin) return;

    // Go from the saved position to the last hash, then wrap around.
    const position = table.recall<Key>(POSITION) ?? FIRST_KEY;
    this.ranges = [
      { from: position, to: undefined },
      { from: FIRST_KEY, to: position },
    ];
    this.needsSweep = false;
    this.followsFullCopy = hasNewFullCopy;
    this.seenFullCopyCount = fullCopyCount;
  }

  /** Handles the first deleted blob of a range. Returns where to continue, or undefined if the range is done. */
  private async sweepFirst(range: KeyRange): Promise<Key | undefined> {
    const { metastore, tryRemove, nextReplica = (from) => from } = this.options;
    const deleted = metastore.table.nextCollectedBlob(range.from);
    if (deleted === undefined || !isInRange(deleted, range)) return undefined;
    const replica = nextReplica(deleted);
    if (replica !== deleted) return replica;
    if (!(await tryRemove(deleted))) this.needsSweep = true;
    return keyAfter(deleted);
  }

  private async interruptAt(position: Key): Promise<void> {
    const { metastore } = this.options;
    this.interruptedMs = metastore.clock.wallMs();
    await metastore.write("remember", POSITION, position).catch(ignoring("NO_SPACE"));
  }
}
