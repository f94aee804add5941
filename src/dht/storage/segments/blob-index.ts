import type { Pacer } from "../../../core/async/steps.ts";
import { CaskError } from "../../../core/errors.ts";
import { KEY_BYTES, type Key, readKey } from "../../../core/key.ts";
import { isInRange, type KeyDigest, type KeyRange, WHOLE_RANGE } from "../../../core/key-range.ts";
import { type KeySet, KeyTable } from "../key-table.ts";
import { RECORD_ALIGNMENT_BYTES, type RecordLocation, type RecordTarget } from "./record-format.ts";

/** 3 bytes for the segment, 6 for offset / 8 (28 bits) and size (20 bits). Zeros: a file. */
const PLACE_BYTES = 9;
const SIZE_VALUES = 2 ** 20;
const SEGMENT_VALUES = 2 ** 24;

export const INDEXED_SEGMENT_MAX_ID: number = SEGMENT_VALUES - 1;

/** Where each blob is. The inventory shares the table, without keys whose state is unknown. */
export class BlobIndex implements KeySet {
  private readonly table = new KeyTable(PLACE_BYTES);
  private readonly encoded = Buffer.alloc(PLACE_BYTES);
  /**
   * Blobs that have a record in a segment, but that the inventory has dropped because it is unsure of them. Their
   * location is kept for reads, while `has`, `count` and `keysIn` leave them out.
   */
  private readonly uncounted = new Set<Key>();

  get count(): number {
    return this.table.count - this.uncounted.size;
  }

  /** Returns null if the blob is not in a segment. */
  place(key: Key): RecordLocation | null {
    return this.table.payload(key, decodePlace);
  }

  /** Whether the blob is in no segment, and is not known as a file. */
  lacks(key: Key): boolean {
    return !this.table.has(key);
  }

  mayBeFile(key: Key): boolean {
    return this.table.has(key) && this.place(key) === null;
  }

  isAt(key: Key, { segment, offset }: RecordTarget): boolean {
    const place = this.place(key);
    return place !== null && place.segment === segment && place.offset === offset;
  }

  setPlace(key: Key, place: RecordLocation): void {
    this.table.insert(key, this.encode(place));
  }

  setPlaceOf(keyBytes: Uint8Array, place: RecordLocation): void {
    this.table.insertBytes(keyBytes, this.encode(place));
  }

  /** Does nothing if the blob is in a segment. */
  noteFile(key: Key): void {
    this.table.insert(key);
  }

  /** Must be called after a record or a file was deleted. */
  remove(key: Key): void {
    this.uncounted.delete(key);
    this.table.delete(key);
  }

  has(key: Key): boolean {
    return this.table.has(key) && !this.uncounted.has(key);
  }

  insert(key: Key): void {
    this.uncounted.delete(key);
    this.table.insert(key);
  }

  delete(key: Key): void {
    if (this.place(key)) this.uncounted.add(key);
    else this.table.delete(key);
  }

  /** Throws DONT_KNOW if a key in the range is hidden. */
  digest(range: KeyRange = WHOLE_RANGE): KeyDigest {
    for (const key of this.uncounted) {
      if (isInRange(key, range)) throw new CaskError("DONT_KNOW", `it is unknown whether ${key} is still here`);
    }
    return this.table.digest(range);
  }

  keysIn(range: KeyRange, limit: number): Key[] {
    if (this.uncounted.size === 0) return this.table.keysIn(range, limit);
    const keys = this.table.keysIn(range, limit + this.uncounted.size);
    return keys.filter((key) => !this.uncounted.has(key)).slice(0, limit);
  }

  /** Yields the keys in a range whose place is wanted, which is null for a file. */
  async *keysWhere(
    isWanted: (place: RecordLocation | null) => boolean,
    pacer: Pacer,
    range: KeyRange = WHOLE_RANGE,
  ): AsyncGenerator<Key> {
    const pick = (bytes: Buffer, at: number) => (isWanted(placeBehind(bytes, at)) ? readKey(bytes, at) : undefined);
    for await (const batch of pacer.each(this.table.select(range, pick))) yield* batch;
  }

  /** `each` gets binary keys. Looks at `limit` keys and returns where to continue. */
  walkRecords(from: Key, limit: number, each: (key: Uint8Array, place: RecordLocation) => void): Key | undefined {
    return this.table.walk({ from, to: undefined }, limit, (bytes, at) => {
      const place = placeBehind(bytes, at);
      if (place) each(bytes.subarray(at, at + KEY_BYTES), place);
    });
  }

  private encode({ segment, offset, sizeBytes }: RecordLocation): Buffer {
    this.encoded.writeUIntBE(segment, 0, 3);
    this.encoded.writeUIntBE((offset / RECORD_ALIGNMENT_BYTES) * SIZE_VALUES + sizeBytes, 3, 6);
    return this.encoded;
  }
}

function placeBehind(bytes: Buffer, keyAt: number): RecordLocation | null {
  return decodePlace(bytes, keyAt + KEY_BYTES);
}

function decodePlace(bytes: Buffer, at: number): RecordLocation | null {
  const rest = bytes.readUIntBE(at + 3, 6);
  if (rest === 0) return null;
  const units = Math.floor(rest / SIZE_VALUES);
  return {
    segment: bytes.readUIntBE(at, 3),
    offset: units * RECORD_ALIGNMENT_BYTES,
    sizeBytes: rest - units * SIZE_VALUES,
  };
}
