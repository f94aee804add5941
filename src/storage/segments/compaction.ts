import { KeyedMutex } from "../../core/async/keyed-mutex.ts";
import type { RateLimit } from "../../core/async/rate-limit.ts";
import { groupsOf } from "../../core/groups.ts";
import type { Key } from "../../core/key.ts";
import { MIB } from "../../core/limits.ts";
import type { Space } from "../backend.ts";
import { type RecordOf, type RecordPlace, recordBytes, SEGMENT_HEADER_BYTES } from "./record-format.ts";
import type { SegmentFile } from "./segment-set.ts";
import type { Segments } from "./segments.ts";

/** The replicas that compaction moves together. */
const MOVED_TOGETHER = { maxBytes: 4 * MIB, maxCount: 64 };

/** A segment is compacted if less of it is used. */
const USED_MIN_SHARE = 0.5;

export interface CompactionOptions {
  readonly segments: Segments;
  readonly mutex: KeyedMutex;
  readonly rate: RateLimit;
  readonly space: () => Promise<Space>;
}

export interface Compacted {
  /** Null if there was nothing to do. */
  readonly segment: number | null;
  /** Corrupt replicas. They stay in place, and so does their segment. */
  readonly corrupt: readonly Key[];
}

type Moved = readonly [Key, RecordPlace];

/** Moves the rest of a half-empty segment. Each blob is complete in some place at any time. */
export class Compaction {
  private readonly options: CompactionOptions;
  /** Segments that could not be emptied, with the bytes that were needed then. */
  private readonly stuck = new Map<number, number>();
  /** The ids of the segments that must be compacted, however full they are. */
  private readonly unerased = new Set<number>();
  private readonly steps = new KeyedMutex();

  constructor(options: CompactionOptions) {
    this.options = options;
  }

  beginErasure(): void {
    for (const segment of this.options.segments.set.all()) if (segment.hasDeletedData) this.unerased.add(segment.id);
  }

  /** A segment that could not be read may hold deleted data too. */
  get unerasedCount(): number {
    return this.unerased.size + Number(this.options.segments.hasUnread);
  }

  /** Compacts the emptiest segment if at least half of it is unused, or else one that is to be erased. */
  step(signal: AbortSignal): Promise<Compacted> {
    return this.steps.run("", () => this.compactNext(signal));
  }

  private async compactNext(signal: AbortSignal): Promise<Compacted> {
    const { segments } = this.options;
    const segment = segments.hasUnread
      ? undefined
      : (this.emptiest() ?? (await this.sealedLast()) ?? (await this.nextToErase()));
    if (!segment) return { segment: null, corrupt: [] };
    const live: Moved[] = [];
    const deletions: RecordOf[] = [];
    await segments.readRecords(segment, (record) => {
      const place = { segment: segment.id, offset: record.offset };
      if (record.kind === "deletion") deletions.push({ key: record.key, target: record.target });
      else if (segments.set.index.isAt(record.key, place))
        live.push([record.key, { ...place, sizeBytes: record.sizeBytes }]);
    });
    const corrupt = await this.move(live, signal);
    // Records with damaged headers are only known to the index.
    if (corrupt.length === 0 && segment.liveBytes > 0) corrupt.push(...(await this.move(this.restOf(segment), signal)));
    await segments.deleteAgain(deletions.filter(({ target }) => this.isNeeded(segment, target.segment)));
    if (segment.liveBytes === 0) await segments.drop(segment);
    else this.stuck.set(segment.id, this.needed(segment));
    if (!segments.set.exists(segment.id)) this.unerased.delete(segment.id);
    return { segment: segment.id, corrupt };
  }

  private emptiest(): SegmentFile | undefined {
    const { segments } = this.options;
    // The last segment may still be written to.
    return segments.set
      .all()
      .slice(0, -1)
      .filter((segment) => this.share(segment) < USED_MIN_SHARE)
      .filter((segment) => this.stuck.get(segment.id) !== this.needed(segment))
      .sort((a, b) => this.share(a) - this.share(b))[0];
  }

  /** On a small disk, the last segment may be the only one. */
  private async sealedLast(): Promise<SegmentFile | undefined> {
    const { segments } = this.options;
    const last = segments.set.all().at(-1);
    if (!last || this.share(last) >= USED_MIN_SHARE) return undefined;
    const unusedBytes = last.endBytes - SEGMENT_HEADER_BYTES - this.needed(last);
    return unusedBytes > 0 && (await segments.sealLast(unusedBytes)) ? last : undefined;
  }

  private async nextToErase(): Promise<SegmentFile | undefined> {
    const { segments, space } = this.options;
    const all = segments.set.all();
    const [next] = all
      .filter((segment) => this.unerased.has(segment.id) && this.stuck.get(segment.id) !== this.needed(segment))
      .sort((a, b) => this.needed(a) - this.needed(b));
    // Operators also purge to make room, so the copy must not fill the disk.
    if (!next || 2 * this.needed(next) > ((await space()).freeBytes ?? Number.POSITIVE_INFINITY)) return undefined;
    const mustSeal = this.unerased.has((all.at(-1) as SegmentFile).id);
    return !mustSeal || (await segments.sealLast(Number.POSITIVE_INFINITY)) ? next : undefined;
  }

  private share(segment: SegmentFile): number {
    return this.needed(segment) / segment.endBytes;
  }

  private needed(segment: SegmentFile): number {
    return segment.neededBytes(this.options.segments.set.exists);
  }

  private isNeeded(segment: SegmentFile, target: number): boolean {
    return target !== segment.id && this.options.segments.set.exists(target);
  }

  private restOf({ id }: SegmentFile): Moved[] {
    return [...this.options.segments.set.index.records()].filter(([, { segment }]) => segment === id);
  }

  private async move(copies: readonly Moved[], signal: AbortSignal): Promise<Key[]> {
    const { segments, mutex, rate } = this.options;
    const corrupt: Key[] = [];
    const bytesOf = ([, { sizeBytes }]: Moved) => recordBytes(sizeBytes);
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
