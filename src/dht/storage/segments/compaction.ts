import type { Clock } from "../../../core/async/clock.ts";
import { KeyedMutex } from "../../../core/async/keyed-mutex.ts";
import type { RateLimit } from "../../../core/async/rate-limit.ts";
import { Pacer, STEP_ITEMS_MAX } from "../../../core/async/steps.ts";
import { groupsOf } from "../../../core/groups.ts";
import type { Key } from "../../../core/key.ts";
import { MIB } from "../../../core/limits.ts";
import { copyRoomOf, roomFor, type VolumeSpace } from "../../../core/space-policy.ts";
import {
  RECORD_HEADER_BYTES,
  type RecordLocation,
  type RecordOf,
  recordBytes,
  SEGMENT_HEADER_BYTES,
} from "./record-format.ts";
import type { ScannedRecord } from "./scan.ts";
import type { SegmentFile } from "./segment-set.ts";
import type { Segments } from "./segments.ts";

/** The replicas that compaction moves together. */
const MOVED_TOGETHER = { maxBytes: 4 * MIB, maxCount: 64 };

/** A segment is compacted if less of it is used. */
const USED_MIN_SHARE = 0.5;

/**
 * On a volume without room for garbage, this share of deleted data suffices. Each freed byte costs up to 7 copied ones.
 */
const DELETED_MIN_SHARE = 1 / 8;

/** On a full volume, each freed byte pays for so many copied ones. Further copies come out of the allowance. */
const COPIED_PER_FREED = 32;

/** The allowance is the size of all segments, and takes this long to refill. */
const ALLOWANCE_REFILL_MS = 86_400_000;

export interface CompactionOptions {
  readonly segments: Segments;
  readonly mutex: KeyedMutex;
  readonly clock: Pick<Clock, "nowMs">;
  readonly rate: RateLimit;
  /** Resolves with null if the free space is unknown. */
  readonly volume: () => Promise<VolumeSpace | null>;
}

export interface Compacted {
  /** Null if there was nothing to do. */
  readonly segment: number | null;
  /** Corrupt replicas. They stay in place, and so does their segment. */
  readonly corrupt: readonly Key[];
}

type SegmentTest = (segment: SegmentFile) => boolean;

type Moved = readonly [Key, RecordLocation];

/** A record that may have to be written again. `copyBytes`: the space that this takes at most. */
type Remaining = { readonly offset: number; readonly copyBytes: number } & (
  | { readonly blob: Moved; readonly deletion?: undefined }
  | { readonly blob?: undefined; readonly deletion: RecordOf }
);

/** Moves the rest of a partly empty segment. Each blob is complete in some place at any time. */
export class Compaction {
  private readonly options: CompactionOptions;
  /** Segments that could not be emptied, with the bytes that were needed then. */
  private readonly stuck = new Map<number, number>();
  /** Segments whose last record did not fit: the bytes that were needed then, and the room that it takes. */
  private readonly postponed = new Map<number, { readonly neededBytes: number; readonly roomBytes: number }>();
  /** The ids of the segments that must be compacted, however full they are. */
  private readonly unerased = new Set<number>();
  /**
   * The segments whose compaction has failed. They are read before anything is copied, or each retry would add copies.
   */
  private readonly interrupted = new Set<number>();
  private readonly steps = new KeyedMutex();
  /** See `isFull`. As of the last step. */
  private wasFull = false;
  /** The part of the allowance that is used up, as of the last step. */
  private spent = { bytes: 0, atMs: 0 };

  constructor(options: CompactionOptions) {
    this.options = options;
  }

  beginErasure(): void {
    for (const segment of this.options.segments.set.all()) if (segment.hasDeletedData) this.unerased.add(segment.id);
  }

  /** A segment that could not be read may hold deleted data too. */
  get unerasedCount(): number {
    const { hasUnread, truncatingCount } = this.options.segments;
    return this.unerased.size + truncatingCount + Number(hasUnread);
  }

  /** The deleted data that the next steps free because the volume is short of space, without the allowance. */
  soonFreeBytes(volume: VolumeSpace): number {
    const { segments } = this.options;
    if (segments.hasUnread || !isUnderPressure(volume)) return 0;
    const isFull = this.isFull(volume);
    return segments.set
      .all()
      .filter((segment) => hasMuchDeleted(segment) || (isFull && this.unpaidBytes(segment) === 0))
      .filter((segment) => this.canProceed(segment, volume))
      .reduce((sum, segment) => sum + segment.deletedBytes, 0);
  }

  /** Compacts the emptiest segment if enough of it is unused, or else one that is to be erased. */
  step(signal: AbortSignal): Promise<Compacted> {
    return this.steps.run("", () => this.compactNext(signal));
  }

  private async compactNext(signal: AbortSignal): Promise<Compacted> {
    const { segments } = this.options;
    if (segments.set.all().some(({ isMissing }) => isMissing)) await this.dropMissing();
    // A file that keeps failing must not hold up the other segments. Its error is reported once they are done.
    if (segments.truncatingCount > 0) await segments.finishTruncations().catch(() => undefined);
    const volume = await this.options.volume();
    this.wasFull = this.isFull(volume);
    const allowanceBytes = this.refillAllowance();
    const isWorthwhile = (each: SegmentFile) =>
      this.isCheap(each, volume) || (this.wasFull && this.unpaidBytes(each) <= allowanceBytes);
    const segment = segments.hasUnread
      ? undefined
      : (this.emptiest(isWorthwhile, volume) ??
        (await this.sealedLast(isWorthwhile)) ??
        (await this.nextToErase(volume)));
    if (!segment) {
      if (segments.truncatingCount > 0) await segments.finishTruncations();
      return { segment: null, corrupt: [] };
    }
    this.postponed.delete(segment.id);
    const isExempt = this.isCheap(segment, volume) || this.unerased.has(segment.id);
    const unpaidBytes = isExempt ? 0 : this.unpaidBytes(segment);
    // Each move also writes a deletion record, which is never larger than the moved one.
    const fitsWhole = 2 * this.needed(segment) <= roomIn(volume);
    if (fitsWhole && this.interrupted.has(segment.id)) await segments.readRecords(segment, () => undefined);
    this.interrupted.add(segment.id);
    const corrupt = await (fitsWhole ? this.emptyWhileReading(segment, signal) : this.emptyFromEnd(segment, signal));
    this.interrupted.delete(segment.id);
    if (!this.postponed.has(segment.id)) this.spent.bytes += unpaidBytes;
    if (!segments.set.exists(segment.id)) this.unerased.delete(segment.id);
    else if (!this.postponed.has(segment.id)) this.stuck.set(segment.id, this.needed(segment));
    return { segment: segment.id, corrupt };
  }

  private async dropMissing(): Promise<void> {
    const { segments } = this.options;
    await segments.dropMissing();
    for (const id of this.unerased) if (!segments.set.exists(id)) this.unerased.delete(id);
  }

  /**
   * Moves the records as the scan finds them, because a segment may have millions, and then drops it. Returns the
   * corrupt replicas.
   */
  private async emptyWhileReading(segment: SegmentFile, signal: AbortSignal): Promise<Key[]> {
    const { segments, clock } = this.options;
    const blobs: Moved[] = [];
    const deletions: RecordOf[] = [];
    const corrupt = new Set<Key>();
    const collect = (record: ScannedRecord) => {
      if (record.kind === "deletion") {
        if (this.isNeeded(record, segment, 0)) deletions.push({ key: record.key, target: record.target });
        return;
      }
      const place = { segment: segment.id, offset: record.offset, sizeBytes: record.sizeBytes };
      if (segments.set.index.isAt(record.key, place)) blobs.push([record.key, place]);
    };
    const moveBlobs = async (some: readonly Moved[]) => {
      for (const key of await this.move(some, signal)) corrupt.add(key);
    };
    const moveDeletions = async () => {
      while (deletions.length > 0) await segments.deleteAgain(deletions.splice(0, STEP_ITEMS_MAX));
    };
    await segments.readRecords(segment, collect, () => moveBlobs(blobs.splice(0)).then(moveDeletions));
    await moveBlobs(blobs);

    if (segment.liveBytes > 0) {
      const rest = await this.restOf(segment, new Pacer(clock, signal));
      await moveBlobs(rest.filter(([key]) => !corrupt.has(key)));
    }
    await moveDeletions();
    if (segment.liveBytes === 0) await segments.drop(segment);
    return [...corrupt];
  }

  /**
   * Moves all records and drops the segment. While they don't fit, it moves the last ones and truncates the segment,
   * which makes room for the next ones. Returns the corrupt replicas.
   */
  private async emptyFromEnd(segment: SegmentFile, signal: AbortSignal): Promise<Key[]> {
    const { segments, volume } = this.options;
    const remaining = await this.remainingIn(segment, signal);
    for (;;) {
      const portion = this.takePortion(segment, remaining, roomIn(await volume()));
      const lastKept = remaining.at(-1);
      const endBytes = lastKept ? endOf(lastKept) : 0;
      if (lastKept && endBytes >= segment.endBytes) {
        this.postponed.set(segment.id, { neededBytes: this.needed(segment), roomBytes: lastKept.copyBytes });
        return [];
      }
      const corrupt = await this.move(
        portion.flatMap(({ blob }) => (blob ? [blob] : [])),
        signal,
      );
      const deletions = portion.flatMap(({ deletion }) => deletion ?? []);
      await segments.deleteAgain(deletions.filter((deletion) => this.isNeeded(deletion, segment, endBytes)));
      if (segment.liveBytes === 0 && !lastKept) await segments.drop(segment);
      if (corrupt.length > 0 || !lastKept) return corrupt;
      await segments.truncate(segment, endBytes, deletions);
    }
  }

  /** Returns the current blobs and all deletion records, by offset. */
  private async remainingIn(segment: SegmentFile, signal: AbortSignal): Promise<Remaining[]> {
    const { segments } = this.options;
    const scanned: Moved[] = [];
    const remaining: Remaining[] = [];
    const isCurrent = ([key, place]: Moved) => segments.set.index.isAt(key, place);
    await segments.readRecords(segment, (record) => {
      const { key, offset } = record;
      if (record.kind === "deletion") {
        remaining.push({ offset, copyBytes: RECORD_HEADER_BYTES, deletion: { key, target: record.target } });
        return;
      }
      const blob: Moved = [key, { segment: segment.id, offset, sizeBytes: record.sizeBytes }];
      if (isCurrent(blob)) scanned.push(blob);
    });
    const live = scanned.filter(isCurrent); // some were deleted during the scan
    const hasAll = live.reduce((sum, blob) => sum + bytesOf(blob), 0) === segment.liveBytes;
    for (const blob of hasAll ? live : await this.restOf(segment, new Pacer(this.options.clock, signal))) {
      const [, { offset }] = blob;
      remaining.push({ offset, copyBytes: bytesOf(blob) + RECORD_HEADER_BYTES, blob });
    }
    return remaining.sort((a, b) => a.offset - b.offset);
  }

  /** Removes as many records from the end of `remaining` as there is room for, and returns them. */
  private takePortion(segment: SegmentFile, remaining: Remaining[], roomBytes: number): Remaining[] {
    const neededAfterDrop = remaining.filter(({ deletion }) => !deletion || this.isNeeded(deletion, segment, 0));
    if (neededAfterDrop.reduce((sum, { copyBytes }) => sum + copyBytes, 0) <= roomBytes) return remaining.splice(0);
    let portionBytes = 0;
    const lastKept = remaining.findLastIndex(({ copyBytes }) => {
      portionBytes += copyBytes;
      return portionBytes > roomBytes;
    });
    return remaining.splice(lastKept + 1);
  }

  private emptiest(isWorthwhile: SegmentTest, volume: VolumeSpace | null): SegmentFile | undefined {
    const { segments } = this.options;
    // The last segment may still be written to.
    return segments.set
      .all()
      .slice(0, -1)
      .filter((segment) => isWorthwhile(segment) && this.canProceed(segment, volume))
      .sort((a, b) => this.share(a) - this.share(b))[0];
  }

  /** On a small disk, the last segment may be the only one. */
  private async sealedLast(isWorthwhile: SegmentTest): Promise<SegmentFile | undefined> {
    const { segments } = this.options;
    const last = segments.set.all().at(-1);
    if (!last || last.isMissing || !isWorthwhile(last)) return undefined;
    const unusedBytes = last.endBytes - SEGMENT_HEADER_BYTES - this.needed(last);
    return unusedBytes > 0 && (await segments.sealLast(unusedBytes)) ? last : undefined;
  }

  private async nextToErase(volume: VolumeSpace | null): Promise<SegmentFile | undefined> {
    const { segments } = this.options;
    const all = segments.set.all();
    const [next] = all
      .filter((segment) => this.unerased.has(segment.id) && this.canProceed(segment, volume))
      .sort((a, b) => this.needed(a) - this.needed(b));
    if (!next) return undefined;
    const mustSeal = this.unerased.has((all.at(-1) as SegmentFile).id);
    return !mustSeal || (await segments.sealLast(Number.POSITIVE_INFINITY)) ? next : undefined;
  }

  private isCheap(segment: SegmentFile, volume: VolumeSpace | null): boolean {
    return this.share(segment) < USED_MIN_SHARE || (isUnderPressure(volume) && hasMuchDeleted(segment));
  }

  /**
   * Whether the volume needs all deleted data freed: from when repair stops, shortly before uploads do, until history
   * has room again. It begins below the limit of history, at which a volume may stay for ever.
   */
  private isFull(volume: VolumeSpace | null): boolean {
    return volume !== null && roomFor(this.wasFull ? "history" : "repair", volume) < 0;
  }

  /** What a compaction copies beyond COPIED_PER_FREED. Infinity if it frees nothing. */
  private unpaidBytes(segment: SegmentFile): number {
    // Each move also writes a deletion record.
    const copiedBytes = this.needed(segment) + segment.liveCount * RECORD_HEADER_BYTES;
    const freedBytes = segment.endBytes - SEGMENT_HEADER_BYTES - copiedBytes;
    if (!segment.hasDeletedData || freedBytes <= 0) return Number.POSITIVE_INFINITY;
    return Math.max(0, copiedBytes - COPIED_PER_FREED * freedBytes);
  }

  /** Returns the bytes that are left of it. */
  private refillAllowance(): number {
    const { segments, clock } = this.options;
    const wholeBytes = segments.set.all().reduce((sum, { endBytes }) => sum + endBytes, 0);
    const atMs = clock.nowMs();
    const refilledBytes = (wholeBytes * (atMs - this.spent.atMs)) / ALLOWANCE_REFILL_MS;
    this.spent = { bytes: Math.max(0, this.spent.bytes - refilledBytes), atMs };
    return Math.max(0, wholeBytes - this.spent.bytes);
  }

  /** False if the file is missing, or if nothing has changed since an attempt that failed. */
  private canProceed(segment: SegmentFile, volume: VolumeSpace | null): boolean {
    if (segment.isMissing) return false;
    const neededBytes = this.needed(segment);
    if (this.stuck.get(segment.id) === neededBytes) return false;
    const postponed = this.postponed.get(segment.id);
    return postponed?.neededBytes !== neededBytes || postponed.roomBytes <= roomIn(volume);
  }

  private share(segment: SegmentFile): number {
    return this.needed(segment) / segment.endBytes;
  }

  private needed(segment: SegmentFile): number {
    return segment.neededBytes(this.options.segments.set.exists);
  }

  /**
   * Whether the segment of the deleted record still exists once `segment` ends at `endBytes`, which is 0 for a drop.
   */
  private isNeeded({ target }: RecordOf, segment: SegmentFile, endBytes: number): boolean {
    return target.segment === segment.id ? endBytes > 0 : this.options.segments.set.exists(target.segment);
  }

  /** Searches the whole index, which is the only one to know the records with damaged headers. */
  private async restOf({ id }: SegmentFile, pacer: Pacer): Promise<Moved[]> {
    const { index } = this.options.segments.set;
    const rest: Moved[] = [];
    for await (const key of index.keysWhere((place) => place?.segment === id, pacer)) {
      const place = index.place(key);
      if (place?.segment === id) rest.push([key, place]);
    }
    return rest;
  }

  private async move(copies: readonly Moved[], signal: AbortSignal): Promise<Key[]> {
    const { segments, mutex, rate } = this.options;
    const corrupt: Key[] = [];
    for (const group of groupsOf(copies, bytesOf, MOVED_TOGETHER)) {
      await rate.take(
        group.reduce((sum, copy) => sum + bytesOf(copy), 0),
        signal,
      );
      await Promise.all(
        group.map(([key, place]) =>
          mutex.run(key, async () => {
            if (!(await segments.move(key, place))) corrupt.push(key);
          }),
        ),
      );
    }
    return corrupt;
  }
}

function bytesOf([, { sizeBytes }]: Moved): number {
  return recordBytes(sizeBytes);
}

function endOf({ offset, blob }: Remaining): number {
  return offset + (blob ? bytesOf(blob) : RECORD_HEADER_BYTES);
}

function roomIn(volume: VolumeSpace | null): number {
  return volume ? copyRoomOf(volume) : Number.POSITIVE_INFINITY;
}

function isUnderPressure(volume: VolumeSpace | null): boolean {
  return volume !== null && roomFor("garbage", volume) < 0;
}

/** Obsolete deletion records don't count. Each move leaves one, so tiny blobs would be moved for ever. */
function hasMuchDeleted(segment: SegmentFile): boolean {
  return segment.deletedBytes >= DELETED_MIN_SHARE * segment.endBytes;
}
