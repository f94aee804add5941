import { hash, randomBytes } from "node:crypto";
import { readdirSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import type { Key } from "../../../src/core/key.ts";
import {
  encodeBlobHeader,
  encodeSegmentHeader,
  RECORD_HEADER_BYTES,
  recordBytes,
  SEGMENT_HEADER_BYTES,
  SegmentSalt,
} from "../../../src/dht/storage/segments/record-format.ts";

const SEGMENT_BYTES = 120 * 2 ** 20;

/** Adds segments to the data folder of a stopped node, without any sync. */
export class SegmentAppender {
  private readonly folder: string;
  private readonly bytes = Buffer.alloc(SEGMENT_BYTES);
  private salt = new SegmentSalt(randomBytes(16));
  private offset = SEGMENT_HEADER_BYTES;

  constructor(dataFolder: string) {
    this.folder = join(dataFolder, "segments");
  }

  add(blob: Buffer, atMs: number): Key {
    if (this.offset + recordBytes(blob.length) > SEGMENT_BYTES) this.finishSegment();
    const { offset } = this;
    const blobHash = `sha1:${hash("sha1", blob)}` as Key;
    const stamp = { offset, seconds: Math.floor(atMs / 1_000), durableEnd: offset };
    this.bytes.set(encodeBlobHeader(this.salt, blobHash, blob.length, stamp), offset);
    this.bytes.set(blob, offset + RECORD_HEADER_BYTES);
    this.offset += recordBytes(blob.length);
    return blobHash;
  }

  finishSegment(): void {
    const names = readdirSync(this.folder).filter((name) => /\.(seg|gone)$/.test(name));
    const id = 1 + Math.max(0, ...names.map((name) => Number.parseInt(name, 16)));
    const used = this.bytes.subarray(0, this.offset);
    used.set(encodeSegmentHeader(this.salt));
    writeFileSync(join(this.folder, `${id.toString(16).padStart(8, "0")}.seg`), used);

    used.fill(0);
    this.salt = new SegmentSalt(randomBytes(16));
    this.offset = SEGMENT_HEADER_BYTES;
  }
}
