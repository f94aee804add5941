import type { FileHandle } from "node:fs/promises";
import type { Pacer } from "../../../core/async/steps.ts";
import { keyOfBytes } from "../../../core/key.ts";
import { SEGMENT_SCAN_BYTES } from "../../../core/limits.ts";
import { readFully } from "../../../core/threads/read-thread.ts";
import {
  decodeRecord,
  RECORD_ALIGNMENT_BYTES,
  RECORD_HEADER_BYTES,
  type RecordHeader,
  recordBytes,
  SEGMENT_HEADER_BYTES,
} from "./record-format.ts";
import type { SegmentFile } from "./segment-set.ts";

export type ScannedRecord = RecordHeader & { readonly offset: number; readonly bytes: number };

export interface Scanned {
  /** Incomplete blobs, whose writing a crash interrupted. */
  readonly torn: ReadonlyArray<ScannedRecord & { readonly kind: "blob" }>;
  /** Everything after this offset was never acknowledged. */
  readonly endBytes: number;
  /** Damaged parts of the acknowledged range: an unknown set of replicas may be lost. */
  readonly damagedCount: number;
}

export interface SegmentScanOptions extends Pick<SegmentFile, "salt"> {
  /** The offset of a record, or the end. */
  readonly from?: number;
  readonly sizeBytes: number;
  /** The process may have been killed before it synced the last records, so sync them first. */
  readonly settleTail?: (from: number, to: number) => Promise<void>;
  /** Gets the records in order, each as soon as it is certain. */
  readonly onRecord: (record: ScannedRecord) => void;
  /** Awaited before each read, so that the caller need not keep all records in memory. */
  readonly beforeRead?: (() => Promise<void>) | undefined;
  /** For a slow `onRecord`: one read can hold thousands of records. */
  readonly pacer?: Pacer;
  /** A buffer from `scanWindow()`, to be reused for several segments. */
  readonly window?: Buffer;
}

export function scanWindow(): Buffer {
  return Buffer.allocUnsafeSlow(SEGMENT_SCAN_BYTES);
}

/** After damage, deletions are ignored until a valid blob confirms the position. */
export async function scanSegment(handle: FileHandle, options: SegmentScanOptions): Promise<Scanned> {
  return new SegmentScan(handle, options).run();
}

class SegmentScan {
  private readonly handle: FileHandle;
  private readonly options: SegmentScanOptions;
  /** The end of the file or a later record decides whether these are durable. */
  private open: ScannedRecord[] = [];
  /** Where damaged parts begin. */
  private readonly damaged: number[] = [];
  private readonly window: Buffer;
  /** Reused for each record, because a new view for each would cause most of the garbage. */
  private readonly header = Buffer.alloc(RECORD_HEADER_BYTES);
  private windowBegin = 0;
  private windowEnd = 0;
  private durableEnd: number;

  constructor(handle: FileHandle, options: SegmentScanOptions) {
    this.handle = handle;
    this.options = options;
    this.window = options.window ?? scanWindow();
    this.durableEnd = options.from ?? SEGMENT_HEADER_BYTES;
  }

  async run(): Promise<Scanned> {
    const { pacer } = this.options;
    let offset = this.durableEnd;
    let hasFooting = true;
    while (offset + RECORD_HEADER_BYTES <= this.options.sizeBytes) {
      if (pacer?.mustPause()) await pacer.pause();
      if (!this.isInWindow(offset, RECORD_HEADER_BYTES)) {
        await this.options.beforeRead?.();
        await this.read(offset, RECORD_HEADER_BYTES);
      }
      const record = this.recordInWindow(offset);
      if (!record) {
        this.damaged.push(offset);
        hasFooting = false;
        offset = await this.nextMagic(offset + RECORD_ALIGNMENT_BYTES);
        continue;
      }
      if (record.durableEnd > this.durableEnd) this.settleUpTo(record.durableEnd);
      hasFooting ||= record.kind === "blob" && (await this.isWhole(record));
      if (hasFooting || record.kind === "blob") this.meet(record);
      offset += record.bytes;
    }
    return this.withoutTail(offset);
  }

  private meet(record: ScannedRecord): void {
    if (record.offset < this.durableEnd) this.options.onRecord(record);
    else this.open.push(record);
  }

  /** Everything before was acknowledged, so it counts regardless of what follows. */
  private settleUpTo(durableEnd: number): void {
    this.durableEnd = durableEnd;
    const open = this.open.findIndex(({ offset }) => offset >= durableEnd);
    const settled = this.open.splice(0, open < 0 ? this.open.length : open);
    for (const record of settled) this.options.onRecord(record);
  }

  /** Returns null if there is no valid record, or if it exceeds the file. */
  private recordInWindow(offset: number): ScannedRecord | null {
    if (!this.isInWindow(offset, RECORD_HEADER_BYTES)) return null; // the file has become shorter
    this.window.copy(this.header, 0, offset - this.windowBegin);
    const header = decodeRecord(this.options.salt, this.header, offset);
    if (!header) return null;
    const bytes = header.kind === "blob" ? recordBytes(header.sizeBytes) : RECORD_HEADER_BYTES;
    return offset + bytes <= this.options.sizeBytes ? { ...header, offset, bytes } : null;
  }

  /** Returns the next aligned offset that may be a record, or the end of the file. */
  private async nextMagic(from: number): Promise<number> {
    const { salt, sizeBytes } = this.options;
    let at = from;
    while (at + RECORD_HEADER_BYTES <= sizeBytes) {
      const bytes = await this.read(at, Math.min(SEGMENT_SCAN_BYTES, sizeBytes - at));
      const found = bytes.indexOf(salt.magic);
      if (found < 0) at += Math.max(RECORD_ALIGNMENT_BYTES, bytes.length - RECORD_HEADER_BYTES);
      else if (found % RECORD_ALIGNMENT_BYTES === 0) return at + found;
      else at += Math.ceil(found / RECORD_ALIGNMENT_BYTES) * RECORD_ALIGNMENT_BYTES;
      at -= at % RECORD_ALIGNMENT_BYTES;
    }
    return sizeBytes;
  }

  /** After `durableEnd`, the first damage is the end, and a blob counts only if it is complete. */
  private async withoutTail(scannedEnd: number): Promise<Scanned> {
    const firstDamage = this.damaged.find((begin) => begin >= this.durableEnd);
    const endBytes = firstDamage ?? Math.max(scannedEnd, this.durableEnd);
    if (endBytes > this.durableEnd) await this.options.settleTail?.(this.durableEnd, endBytes);
    const torn: Array<ScannedRecord & { kind: "blob" }> = [];
    for (const record of this.open) {
      if (record.offset >= endBytes) break;
      if (record.kind === "blob" && !(await this.isWhole(record))) torn.push(record);
      else this.options.onRecord(record);
    }
    return { torn, endBytes, damagedCount: this.damaged.filter((begin) => begin < this.durableEnd).length };
  }

  private async isWhole(record: ScannedRecord & { kind: "blob" }): Promise<boolean> {
    const bytes = await this.read(record.offset + RECORD_HEADER_BYTES, record.sizeBytes);
    return bytes.length === record.sizeBytes && keyOfBytes(bytes) === record.key;
  }

  /** Returns a view that is valid until the next read. It is shorter at the end of the file. */
  private async read(offset: number, length: number): Promise<Buffer> {
    if (length > this.window.length) return readFully(this.handle, Buffer.allocUnsafe(length), offset);
    if (!this.isInWindow(offset, length)) {
      this.windowBegin = offset;
      this.windowEnd = offset + (await readFully(this.handle, this.window, offset)).length;
    }
    const at = offset - this.windowBegin;
    return this.window.subarray(at, Math.min(at + length, this.windowEnd - this.windowBegin));
  }

  private isInWindow(offset: number, length: number): boolean {
    return offset >= this.windowBegin && offset + length <= this.windowEnd;
  }
}
