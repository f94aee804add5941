import { KEY_BYTES, type Key, readKey, writeKey } from "../../core/key.ts";
import { type KeyDigest, type KeyRange, keyAfter, WHOLE_RANGE } from "../../core/key-range.ts";

/** With small leaves, changes and digests of short ranges take little time. */
const LEAF_BYTES = 4_096;

const LIST_BATCH_COUNT = 1_000;

/** A sum has 128 bits, in lanes of 32. */
export const SUM_LANES = 4;

/** Odd numbers with well-mixed bits, so that the lanes differ. */
const LANE_SEEDS = [0x9e3779b1, 0x85ebca77, 0xc2b2ae3d, 0x27d4eb2f] as const;
const sumBytes = Buffer.alloc(4 * SUM_LANES);
const WORD_FACTOR = 0xcc9e2d51;

export interface KeySet {
  readonly count: number;
  has(key: Key): boolean;
  insert(key: Key): void;
  delete(key: Key): void;
  digest(range?: KeyRange): KeyDigest;
  keysIn(range: KeyRange, limit: number): Key[];
}

/** A part of the sorted entries. Each is a key in binary form, followed by its payload. */
class Leaf {
  readonly bytes: Buffer = Buffer.from(new ArrayBuffer(LEAF_BYTES));
  count = 0;
  /** The hashes of its keys, added up. */
  readonly sum: Uint32Array = new Uint32Array(SUM_LANES);
}

interface EntryPosition {
  readonly leaf: number;
  readonly entry: number;
}

/** A sorted set of keys with payloads of a fixed size: a B-tree with one level of leaves. */
export class KeyTable implements KeySet {
  count = 0;
  private readonly entryBytes: number;
  private readonly leafEntries: number;
  private readonly leaves: Leaf[] = [new Leaf()];
  // Reused by each call, because all of them are synchronous.
  private readonly key = Buffer.alloc(KEY_BYTES);
  private readonly hash = new Uint32Array(SUM_LANES);

  constructor(payloadBytes = 0) {
    this.entryBytes = KEY_BYTES + payloadBytes;
    this.leafEntries = Math.floor(LEAF_BYTES / this.entryBytes);
  }

  get sizeBytes(): number {
    return this.leaves.length * LEAF_BYTES;
  }

  has(key: Key): boolean {
    return this.isAt(this.placeOf(key));
  }

  /** Passes the position of a key's payload to `read`. Returns null if the key is absent. */
  payload<T>(key: Key, read: (bytes: Buffer, at: number) => T): T | null {
    const place = this.placeOf(key);
    return this.isAt(place) ? read(this.leaves[place.leaf]!.bytes, place.entry * this.entryBytes + KEY_BYTES) : null;
  }

  /** Returns whether the key was absent. Replaces an existing payload. */
  insert(key: Key, payload?: Uint8Array): boolean {
    writeKey(key, this.key);
    return this.insertBytes(this.key, payload);
  }

  insertBytes(key: Uint8Array, payload?: Uint8Array): boolean {
    this.key.set(key);
    let place = this.find();
    const isNew = !this.isAt(place);
    if (isNew) {
      if (this.leaves[place.leaf]!.count === this.leafEntries) place = this.split(place);
      const leaf = this.leaves[place.leaf]!;
      const at = place.entry * this.entryBytes;
      leaf.bytes.copyWithin(at + this.entryBytes, at, leaf.count * this.entryBytes);
      leaf.bytes.fill(0, at, at + this.entryBytes).set(this.key, at);
      this.changeCount(leaf, 1);
    }
    if (payload) this.leaves[place.leaf]!.bytes.set(payload, place.entry * this.entryBytes + KEY_BYTES);
    return isNew;
  }

  /** Returns whether the key was present. */
  delete(key: Key): boolean {
    const place = this.placeOf(key);
    if (!this.isAt(place)) return false;
    const leaf = this.leaves[place.leaf]!;
    leaf.bytes.copyWithin(place.entry * this.entryBytes, (place.entry + 1) * this.entryBytes);
    this.changeCount(leaf, -1);
    if (leaf.count === 0 && this.leaves.length > 1) this.leaves.splice(place.leaf, 1);
    return true;
  }

  digest({ from, to }: KeyRange = WHOLE_RANGE): KeyDigest {
    const lanes = new Uint32Array(SUM_LANES);
    if (to !== undefined && to < from) return digestOf(0, lanes);
    const low = this.placeOf(from);
    const high = this.placeOf(to);
    let count = high.entry - low.entry;
    for (let at = low.leaf; at < high.leaf; at++) {
      const leaf = this.leaves[at]!;
      count += leaf.count;
      for (let lane = 0; lane < SUM_LANES; lane++) lanes[lane] = lanes[lane]! + leaf.sum[lane]!;
    }
    // now the keys before the range in its first leaf are too many, and those in the last one are
    // missing
    const both = low.leaf === high.leaf ? low.entry : 0; // would be subtracted and added
    this.addHashes(this.leaves[low.leaf], both, low.entry, lanes, -1);
    this.addHashes(this.leaves[high.leaf], both, high.entry, lanes, 1);
    return digestOf(count, lanes);
  }

  keysIn(range: KeyRange, limit: number): Key[] {
    const keys: Key[] = [];
    if (limit > 0) this.walk(range, limit, (bytes, at) => keys.push(readKey(bytes, at)));
    return keys;
  }

  /** Shows the positions of up to `limit` entries. Returns where to continue. */
  walk({ from, to }: KeyRange, limit: number, each: (bytes: Buffer, at: number) => void): Key | undefined {
    const low = this.placeOf(from);
    const high = this.placeOf(to);
    let left = limit;
    for (let at = low.leaf; at <= high.leaf && at < this.leaves.length; at++) {
      const { bytes, count } = this.leaves[at]!;
      const end = at === high.leaf ? high.entry : count;
      for (let entry = at === low.leaf ? low.entry : 0; entry < end; entry++) {
        each(bytes, entry * this.entryBytes);
        left--;
        if (left === 0) return keyAfter(readKey(bytes, entry * this.entryBytes));
      }
    }
    return undefined;
  }

  *keys(range: KeyRange = WHOLE_RANGE): Generator<Key> {
    for (const batch of this.select(range, readKey)) yield* batch;
  }

  /**
   * Yields what `pick` returns for the entries, except undefined, in the order of their keys. Keys
   * that are added or removed meanwhile may be missing. Each batch takes little time, and may be empty.
   */
  *select<T>({ from, to }: KeyRange, pick: (bytes: Buffer, at: number) => T | undefined): Generator<T[]> {
    for (let next: Key | undefined = from; next !== undefined;) {
      const picked: T[] = [];
      next = this.walk({ from: next, to }, LIST_BATCH_COUNT, (bytes, at) => {
        const item = pick(bytes, at);
        if (item !== undefined) picked.push(item);
      });
      yield picked;
    }
  }

  /** Returns the first entry that is not below the key, or the end of the table. */
  private placeOf(key: Key | undefined): EntryPosition {
    if (key === undefined) return { leaf: this.leaves.length, entry: 0 };
    writeKey(key, this.key);
    return this.find();
  }

  /** Returns where `this.key` is or belongs, which may be behind the last entry of a leaf. */
  private find(): EntryPosition {
    let leaf = 0;
    let last = this.leaves.length - 1;
    while (leaf < last) {
      const middle = (leaf + last + 1) >>> 1;
      if (compare(this.leaves[middle]!.bytes, 0, this.key) <= 0) leaf = middle;
      else last = middle - 1;
    }
    const { bytes, count } = this.leaves[leaf]!;
    let entry = 0;
    let end = count;
    while (entry < end) {
      const middle = (entry + end) >>> 1;
      if (compare(bytes, middle * this.entryBytes, this.key) < 0) entry = middle + 1;
      else end = middle;
    }
    return { leaf, entry };
  }

  private isAt({ leaf, entry }: EntryPosition): boolean {
    const { bytes, count } = this.leaves[leaf]!;
    return entry < count && compare(bytes, entry * this.entryBytes, this.key) === 0;
  }

  /** Makes room in a full leaf. Returns the new place. Keys that arrive in order fill each leaf. */
  private split({ leaf: at, entry }: EntryPosition): EntryPosition {
    const leaf = this.leaves[at]!;
    const next = new Leaf();
    const middle = entry === leaf.count ? entry : leaf.count >>> 1;
    leaf.bytes.copy(next.bytes, 0, middle * this.entryBytes, leaf.count * this.entryBytes);
    this.addHashes(leaf, middle, leaf.count, next.sum, 1);
    this.addHashes(leaf, middle, leaf.count, leaf.sum, -1);
    next.count = leaf.count - middle;
    leaf.count = middle;
    this.leaves.splice(at + 1, 0, next);
    return entry < middle ? { leaf: at, entry } : { leaf: at + 1, entry: entry - middle };
  }

  /** Counts the key in `this.key`, or no longer. */
  private changeCount(leaf: Leaf, sign: 1 | -1): void {
    this.addHash(this.key, 0, leaf.sum, sign);
    leaf.count += sign;
    this.count += sign;
  }

  /** Adds the hashes of some entries to a sum, or subtracts them. */
  private addHashes(leaf: Leaf | undefined, begin: number, end: number, sum: Uint32Array, sign: 1 | -1): void {
    for (let entry = begin; leaf && entry < end; entry++) this.addHash(leaf.bytes, entry * this.entryBytes, sum, sign);
  }

  private addHash(bytes: Uint8Array, at: number, sum: Uint32Array, sign: 1 | -1): void {
    hashKeyBytes(bytes, at, this.hash);
    for (let lane = 0; lane < SUM_LANES; lane++) sum[lane] = sum[lane]! + sign * this.hash[lane]!;
  }
}

function compare(bytes: Uint8Array, at: number, key: Uint8Array): number {
  for (let i = 0; i < KEY_BYTES; i++) {
    const difference = bytes[at + i]! - key[i]!;
    if (difference !== 0) return difference;
  }
  return 0;
}

/** Never change it: nodes compare the sums. Mixing keeps differences from canceling out. */
export function hashKeyBytes(bytes: Uint8Array, start: number, into: Uint32Array): void {
  for (let lane = 0; lane < SUM_LANES; lane++) {
    let hash = LANE_SEEDS[lane] as number;
    for (let at = start; at < start + KEY_BYTES; at += 4) {
      const word =
        ((bytes[at] as number) << 24) |
        ((bytes[at + 1] as number) << 16) |
        ((bytes[at + 2] as number) << 8) |
        (bytes[at + 3] as number);
      hash = Math.imul(hash ^ word, WORD_FACTOR);
      hash = Math.imul(hash ^ (hash >>> 15), 0x1b873593);
      hash ^= hash >>> 13;
    }
    into[lane] = hash ^ (hash >>> 16);
  }
}

export function digestOf(count: number, lanes: Uint32Array): KeyDigest {
  for (let lane = 0; lane < SUM_LANES; lane++) sumBytes.writeUInt32BE(lanes[lane] as number, 4 * lane);
  return { count, sum: sumBytes.toString("hex") };
}
