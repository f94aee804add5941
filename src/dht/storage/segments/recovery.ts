import { constants } from "node:fs";
import type { Clock } from "../../../core/async/clock.ts";
import { Pacer } from "../../../core/async/steps.ts";
import { hasCode, messageOf } from "../../../core/errors.ts";
import type { Key } from "../../../core/key.ts";
import { SEGMENT_SCAN_BYTES } from "../../../core/limits.ts";
import { readFully } from "../../../core/threads/read-thread.ts";
import { type FileSystem, withFile, writeAll } from "../fs/file-system.ts";
import { isNoSpace } from "../fs/storage-error.ts";
import { type CheckpointSegment, readCheckpoint, type StoredCheckpoint } from "./checkpoint.ts";
import { type RecordOf, type RecordTarget, recordBytes, SEGMENT_HEADER_BYTES, SegmentSalt } from "./record-format.ts";
import { type ScannedRecord, scanSegment, scanWindow } from "./scan.ts";
import type { SegmentFolder } from "./segment-folder.ts";
import { SegmentFile, type SegmentSet } from "./segment-set.ts";
import { type ActiveSegment, SYNCING_FLAG } from "./writer.ts";

export interface LoadSegmentsOptions {
  readonly files: FileSystem;
  readonly clock: Pick<Clock, "nowMs">;
  readonly folder: SegmentFolder;
  readonly set: SegmentSet;
  readonly maxSegmentBytes: number;
  /** The highest segment that was ever created. */
  readonly lastSegment: number;
  readonly onNotice: (message: string) => void;
}

/** A write that makes the end of a segment durable, from `offset` on, and for which the disk had no room. */
export interface PostponedWrite extends RecordTarget {
  readonly run: () => Promise<void>;
}

export interface LoadedSegments {
  /** See `Segments.finishRecovery`. */
  readonly postponed: PostponedWrite[];
  /** The last segment, if it has room. */
  readonly active: ActiveSegment | undefined;
  readonly nextId: number;
  /** Compacted, but possibly still in a checkpoint. */
  readonly gone: number[];
  /** Neither present nor compacted. */
  readonly vanished: readonly number[];
  /** Records that must be deleted: replaced by newer ones, or torn by a crash. */
  readonly superseded: readonly RecordOf[];
  /** It is unknown which replicas are lost: "absent" from this node means "unknown". */
  readonly hasLost: boolean;
  /** A segment exists, but its records are unknown. A later start may be able to read it. */
  readonly hasUnread: boolean;
  readonly scannedBytes: number;
}

/** Builds the index: from the checkpoint and the records written after it, or from all records. */
export async function loadSegments(options: LoadSegmentsOptions): Promise<LoadedSegments> {
  return new SegmentLoading(options).run();
}

class SegmentLoading {
  private readonly options: LoadSegmentsOptions;
  private readonly superseded = new Map<string, RecordOf>();
  private readonly checkpointed = new Map<number, CheckpointSegment>();
  /**
   * Records that the checkpoint lists beyond the end of their segment. Compaction truncates only records whose deletion
   * it has written to a later segment. Those for which the scan finds no deletion are lost.
   */
  private readonly cutOff = new Set<string>();
  private readonly window = scanWindow();
  private readonly vanished: number[] = [];
  private readonly postponed: PostponedWrite[] = [];
  private lostCount = 0;
  private hasUnread = false;
  private scannedBytes = 0;

  constructor(options: LoadSegmentsOptions) {
    this.options = options;
  }

  async run(): Promise<LoadedSegments> {
    const { files, folder, set } = this.options;
    const { present, gone } = await folder.list();
    const checkpoint = await readCheckpoint(files, folder.checkpoint);
    for (const segment of checkpoint?.segments ?? []) this.checkpointed.set(segment.id, segment);
    this.detectLostSegments(new Set([...present, ...gone]));
    const sizes = new Map<number, number>();
    for (const id of present) await this.addSegment(id, sizes);
    const withoutSegment = checkpoint ? await this.applyCheckpoint(checkpoint, sizes, new Set(gone)) : 0;
    for (const segment of set.all()) await this.scan(segment, sizes.get(segment.id) as number);
    const missing = withoutSegment + this.cutOff.size;
    if (missing > 0) this.noteLoss(`${missing} replicas were in segments that are missing or too short`);
    const nextId = Math.max(this.options.lastSegment, ...present, ...gone, ...this.checkpointed.keys()) + 1;
    return {
      active: await this.openLast(),
      postponed: this.postponed,
      nextId,
      gone,
      vanished: this.vanished,
      superseded: [...this.superseded.values()],
      hasLost: this.lostCount > 0,
      hasUnread: this.hasUnread,
      scannedBytes: this.scannedBytes,
    };
  }

  /** Ids are consecutive, and compaction leaves a marker: a gap means a lost segment. */
  private detectLostSegments(known: ReadonlySet<number>): void {
    const first = Math.max(0, ...this.checkpointed.keys()) + 1;
    const last = Math.max(this.options.lastSegment, ...known);
    // No entry of the checkpoint would reveal the loss of a segment that had no blobs yet.
    const expected = [...this.checkpointed.keys()];
    for (let id = first; id <= last; id++) expected.push(id);
    for (const id of expected) {
      if (known.has(id)) continue;
      this.vanished.push(id);
      this.noteLoss(`${this.options.folder.segment(id)} is missing`);
    }
  }

  /**
   * Adds a segment to the set, and its file size to `sizes`. If its header is unreadable, the checkpoint supplies the
   * salt.
   */
  private async addSegment(id: number, sizes: Map<number, number>): Promise<void> {
    const { files, folder, set, onNotice } = this.options;
    const path = folder.segment(id);
    const known = this.checkpointed.get(id);
    try {
      const { salt: own, sizeBytes } = await withFile(files, path, constants.O_RDONLY, (handle) =>
        folder.look(handle, path),
      );
      const salt = own ?? (known ? new SegmentSalt(Buffer.from(known.salt, "hex")) : null);
      if (salt) {
        if (known && known.salt !== salt.bytes.toString("hex")) this.checkpointed.delete(id);
        set.add(new SegmentFile({ id, path, salt, endBytes: SEGMENT_HEADER_BYTES }));
        sizes.set(id, sizeBytes);
      } else if (sizeBytes <= SEGMENT_HEADER_BYTES)
        await files.unlink(path); // created by an interrupted attempt, without any records
      else this.noteLoss(`${path} has no readable header`);
    } catch (error) {
      if (hasCode(error, "BAD_ROOT")) throw error; // nothing is damaged: another version can read it
      this.noteUnreadable(path, error);
      if (!known) return;
      onNotice(`its entries in ${folder.checkpoint} are kept, in case the file becomes readable again`);
      const salt = new SegmentSalt(Buffer.from(known.salt, "hex"));
      set.add(new SegmentFile({ id, path, salt, endBytes: known.endBytes }));
      sizes.set(id, known.endBytes);
    }
  }

  /** Adds the checkpoint's entries to the index. Returns the number of those whose segment has vanished. */
  private async applyCheckpoint(
    checkpoint: StoredCheckpoint,
    sizes: ReadonlyMap<number, number>,
    gone: ReadonlySet<number>,
  ): Promise<number> {
    const { set } = this.options;
    let missing = 0;
    await checkpoint.walk((key, place) => {
      const sizeBytes = sizes.get(place.segment);
      if (sizeBytes === undefined) {
        if (!gone.has(place.segment)) missing++;
        return;
      }
      if (!this.checkpointed.has(place.segment)) return; // the entry belongs to another segment with this id
      if (place.offset + recordBytes(place.sizeBytes) <= sizeBytes) set.known(key, place);
      else this.cutOff.add(nameOf(place));
    });
    return missing;
  }

  private async scan(segment: SegmentFile, sizeBytes: number): Promise<void> {
    const known = this.checkpointed.get(segment.id);
    if (known && known.endBytes > sizeBytes && segment !== this.options.set.all().at(-1)) {
      // The checkpoint covers what truncation has left. A scan would revive blobs whose deletions are not scanned.
      segment.endBytes = Math.max(sizeBytes, SEGMENT_HEADER_BYTES);
      return;
    }
    const isCovered = known !== undefined && known.endBytes <= sizeBytes;
    const from = isCovered ? known.endBytes : SEGMENT_HEADER_BYTES;
    this.scannedBytes += sizeBytes - from;
    for (const [target, count] of isCovered ? known.deletions : []) segment.addDeletions(target, count);
    try {
      const { salt } = segment;
      const onRecord = (record: ScannedRecord) => this.apply(segment, record);
      const scanned = await withFile(this.options.files, segment.path, constants.O_RDONLY, (handle) =>
        scanSegment(handle, {
          salt,
          from,
          sizeBytes,
          onRecord,
          settleTail: (offset, end) =>
            this.writeOrPostpone(segment, offset, () => this.rewriteAndSync(segment, offset, end)),
          pacer: new Pacer(this.options.clock),
          window: this.window,
        }),
      );
      for (const { key, offset } of scanned.torn) this.supersede(key, { segment: segment.id, offset });
      segment.endBytes = scanned.endBytes;
      if (scanned.damagedCount > 0) this.noteLoss(`${segment.path} is damaged in ${scanned.damagedCount} places`);
      if (scanned.endBytes < sizeBytes) {
        await this.writeOrPostpone(segment, scanned.endBytes, () => this.truncateTail(segment, sizeBytes));
      }
    } catch (error) {
      segment.endBytes = sizeBytes;
      this.noteUnreadable(segment.path, error);
    }
  }

  /** A copy-on-write file system needs room even to overwrite or truncate. The records can be read without that. */
  private async writeOrPostpone({ id }: SegmentFile, offset: number, run: () => Promise<void>): Promise<void> {
    try {
      await run();
    } catch (error) {
      if (!isNoSpace(error)) throw error;
      this.postponed.push({ segment: id, offset, run });
    }
  }

  /**
   * Written again before the sync: after a failed sync the kernel shows bytes that it has given up
   * writing, and reports the next sync as a success.
   */
  private rewriteAndSync({ path }: SegmentFile, from: number, to: number): Promise<void> {
    return withFile(this.options.files, path, constants.O_RDWR, async (handle) => {
      const chunk = Buffer.allocUnsafe(Math.min(SEGMENT_SCAN_BYTES, to - from));
      for (let at = from; at < to; at += chunk.length) {
        const bytes = await readFully(handle, chunk.subarray(0, Math.min(chunk.length, to - at)), at);
        await writeAll(handle, bytes, at);
      }
      await handle.datasync();
    });
  }

  private apply(segment: SegmentFile, record: ScannedRecord): void {
    const { set } = this.options;
    if (record.kind === "deletion") {
      segment.addDeletions(record.target.segment);
      this.superseded.delete(nameOf(record.target));
      this.cutOff.delete(nameOf(record.target));
      set.deleted(record.key, record.target);
      return;
    }
    const place = { segment: segment.id, offset: record.offset, sizeBytes: record.sizeBytes };
    const known = set.index.place(record.key);
    if (!known || isLater(place, known)) {
      set.stored(record.key, place);
      if (known) this.supersede(record.key, known);
    } else if (isLater(known, place)) {
      // The checkpoint has supplied a later record of this blob.
      this.supersede(record.key, place);
    }
  }

  private supersede(key: Key, target: RecordTarget): void {
    this.superseded.set(nameOf(target), { key, target });
  }

  /** Removes bytes that were never acknowledged. New records must not follow them. */
  private async truncateTail(segment: SegmentFile, sizeBytes: number): Promise<void> {
    const wereZeros = await withFile(this.options.files, segment.path, constants.O_RDWR, async (handle) => {
      const rest = await readFully(handle, this.window, segment.endBytes);
      await handle.truncate(segment.endBytes);
      await handle.sync();
      return rest.length < this.window.length && !rest.some(Boolean);
    });
    if (wereZeros) return; // see `ZerosAhead`
    this.options.onNotice(
      `${segment.path}: removed ${sizeBytes - segment.endBytes} bytes at the end, whose writing a ` +
        "crash interrupted",
    );
  }

  private async openLast(): Promise<ActiveSegment | undefined> {
    const { files, set, maxSegmentBytes } = this.options;
    if (this.postponed.length > 0) return undefined;
    const segment = set.all().at(-1);
    if (!segment || this.lostCount > 0 || segment.endBytes >= maxSegmentBytes) return undefined;
    return { segment, handle: await files.open(segment.path, constants.O_RDWR | SYNCING_FLAG) };
  }

  private noteUnreadable(path: string, error: unknown): void {
    this.hasUnread = true;
    this.noteLoss(`cannot read ${path}: ${messageOf(error)}`);
  }

  private noteLoss(what: string): void {
    this.lostCount++;
    this.options.onNotice(`${what}. Check the disk. This node may have lost replicas until repair restores them`);
  }
}

function isLater(a: RecordTarget, b: RecordTarget): boolean {
  return a.segment > b.segment || (a.segment === b.segment && a.offset > b.offset);
}

function nameOf({ segment, offset }: RecordTarget): string {
  return `${segment}-${offset}`;
}
