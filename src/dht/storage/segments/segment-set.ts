import type { Key } from "../../../core/key.ts";
import type { BlobIndex } from "./blob-index.ts";
import {
  RECORD_HEADER_BYTES,
  type RecordLocation,
  type RecordTarget,
  recordBytes,
  SEGMENT_HEADER_BYTES,
  type SegmentSalt,
} from "./record-format.ts";

/** The state of one segment. Does no I/O. */
export class SegmentFile {
  readonly id: number;
  readonly path: string;
  readonly salt: SegmentSalt;
  /** The end of the durable part. */
  endBytes: number;
  /** Bytes of records that are current. */
  liveBytes = 0;
  liveCount = 0;
  /** The file was deleted from a folder that is still in place. The segment stays in the set until it holds no blob. */
  isMissing = false;
  /** Deletions by target segment. They are needed as long as that segment exists. */
  readonly deletions = new Map<number, number>();
  private deletionRecordBytes = 0;

  constructor({ id, path, salt, endBytes }: Pick<SegmentFile, "id" | "path" | "salt" | "endBytes">) {
    this.id = id;
    this.path = path;
    this.salt = salt;
    this.endBytes = endBytes;
  }

  addDeletions(target: number, count = 1): void {
    this.deletions.set(target, Math.max(0, (this.deletions.get(target) ?? 0) + count));
    this.deletionRecordBytes += count * RECORD_HEADER_BYTES;
  }

  /** Whether it holds anything but current blobs and deletion records. */
  get hasDeletedData(): boolean {
    return this.deletedBytes > 0;
  }

  get deletedBytes(): number {
    return Math.max(0, this.endBytes - SEGMENT_HEADER_BYTES - this.liveBytes - this.deletionRecordBytes);
  }

  /** The bytes that must be written again before the segment can be deleted. */
  neededBytes(exists: (segment: number) => boolean): number {
    let bytes = this.liveBytes;
    for (const [target, count] of this.deletions) {
      if (target !== this.id && exists(target)) bytes += count * RECORD_HEADER_BYTES;
    }
    return bytes;
  }
}

/** The segments and the index of their records. Applies durable records to both. */
export class SegmentSet {
  readonly index: BlobIndex;
  private readonly segments = new Map<number, SegmentFile>();

  constructor(index: BlobIndex) {
    this.index = index;
  }

  add(segment: SegmentFile): void {
    this.segments.set(segment.id, segment);
  }

  remove(id: number): void {
    this.segments.delete(id);
  }

  get(id: number): SegmentFile | undefined {
    return this.segments.get(id);
  }

  readonly exists = (id: number): boolean => this.segments.has(id);

  all(): SegmentFile[] {
    return [...this.segments.values()].sort((a, b) => a.id - b.id);
  }

  get deletedBytes(): number {
    let bytes = 0;
    for (const segment of this.segments.values()) bytes += segment.deletedBytes;
    return bytes;
  }

  /** Makes this record the current one of its key. */
  stored(key: Key, place: RecordLocation): void {
    this.forget(key);
    this.index.setPlace(key, place);
    this.addLive(place, 1);
  }

  /** Adds an entry of a checkpoint, which has each key once. `key`: in binary form. */
  known(key: Uint8Array, place: RecordLocation): void {
    this.index.setPlaceOf(key, place);
    this.addLive(place, 1);
  }

  /** Marks the record as deleted. A newer record of the same key stays. */
  deleted(key: Key, target: RecordTarget): void {
    if (!this.index.isAt(key, target)) return;
    this.forget(key);
    this.index.remove(key);
  }

  private forget(key: Key): void {
    const before = this.index.place(key);
    if (before) this.addLive(before, -1);
  }

  private addLive({ segment: id, sizeBytes }: RecordLocation, sign: 1 | -1): void {
    const segment = this.segments.get(id);
    if (!segment) return;
    segment.liveBytes += sign * recordBytes(sizeBytes);
    segment.liveCount += sign;
  }
}
