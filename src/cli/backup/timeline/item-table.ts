import type { Key } from "../../../core/key.ts";
import { KeyTable } from "../../../dht/storage/key-table.ts";

/** What a timeline knows about the current version of an object, or about a standalone blob. */
export interface Item {
  /** Stands for its bucket. */
  readonly group: number;
  readonly sizeBytes: number;
  /** A checksum of its contents, which reveals an overwrite. */
  readonly checksum: number;
  /** The index of the first restore point that has these contents. */
  readonly firstPoint: number;
  /** The index of the last restore point that is known to have them. */
  readonly lastPoint: number;
}

const OFFSETS = { group: 0, checksum: 4, firstPoint: 8, lastPoint: 12, sizeBytes: 16 };
const ITEM_BYTES = 24;

/** A map from hashes to items outside the heap, because it has an entry for each object of a backup. */
export class ItemTable {
  private readonly table = new KeyTable(ITEM_BYTES);
  private readonly payload = Buffer.alloc(ITEM_BYTES);

  get(key: Key): Item | null {
    return this.table.payload(key, (bytes, at) => ({
      group: bytes.readUInt32LE(at + OFFSETS.group),
      checksum: bytes.readUInt32LE(at + OFFSETS.checksum),
      firstPoint: bytes.readUInt32LE(at + OFFSETS.firstPoint),
      lastPoint: bytes.readUInt32LE(at + OFFSETS.lastPoint),
      sizeBytes: bytes.readDoubleLE(at + OFFSETS.sizeBytes),
    }));
  }

  /** Null removes the entry. */
  set(key: Key, item: Item | null): void {
    if (!item) return void this.table.delete(key);
    this.payload.writeUInt32LE(item.group, OFFSETS.group);
    this.payload.writeUInt32LE(item.checksum, OFFSETS.checksum);
    this.payload.writeUInt32LE(item.firstPoint, OFFSETS.firstPoint);
    this.payload.writeUInt32LE(item.lastPoint, OFFSETS.lastPoint);
    this.payload.writeDoubleLE(item.sizeBytes, OFFSETS.sizeBytes);
    this.table.insert(key, this.payload);
  }

  keys(): Generator<Key> {
    return this.table.keys();
  }
}
