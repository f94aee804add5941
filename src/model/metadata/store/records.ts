import { LRUCache } from "lru-cache";
import type { Pacer } from "../../../core/async/steps.ts";
import { CaskError } from "../../../core/errors.ts";
import type { Logger } from "../../../core/log.ts";
import { memorySizes } from "../../../core/memory/budget.ts";
import { type Collection, corruptRecord, isCorrupt, locationOf, type Reading } from "../collection.ts";
import { SYSTEM_BUCKET } from "../object-version.ts";
import type { VersionRecord } from "../protocol/replication-protocol.ts";
import { fencedOff } from "./bucket-fence.ts";
import { encodeOrder, isMarkerRow, markerOf } from "./format/codec.ts";
import type { NewVersion } from "./format/stored-row.ts";
import { after } from "./lists.ts";
import { idAt } from "./order.ts";
import { RecordChangeLog } from "./record-changes.ts";
import { decodeRecord, type Entry, encodeRecord, revisionOf } from "./record-rows.ts";
import type { MetadataTable } from "./table.ts";

/** A cached value without the text of its records, such as the default settings of a bucket. */
const CACHE_ENTRY_BYTES = 768;

/** Decoded records, with what is compiled from them, take about so many bytes for each stored character. */
const DECODED_FACTOR = 3;

/** What records need from `MetadataStore`. */
interface Store {
  readonly table: Pick<
    MetadataTable,
    "list" | "despiteBacklog" | "recordEntries" | "recordPageEnd" | "verifyRecords" | "onDamaged"
  >;
  readonly recordChanges: number;
  readonly isComplete: boolean;
  newId(): string;
  write<K extends "putRecord" | "remove">(name: K, ...args: Parameters<MetadataTable[K]>): Promise<unknown>;
}

export interface RecordBatch {
  /** Writes a record, even over a corrupt one. With `yields`, any value that only other nodes know wins against it. */
  put<T extends object>(kind: Collection<T>, key: string, value: NoInfer<T>, yields?: boolean): void;
  /** Writes a delete marker, which also supersedes earlier values that only unreachable nodes know. */
  delete(kind: Collection<unknown>, key: string): void;
}

/**
 * Typed access to what cask stores about itself, such as bucket settings, access keys and policies. Reads and writes
 * are local: wrap them in `Replicator.read` or `Replicator.write` to make them consistent across the cluster. If a new
 * value depends on the former one, use `updateRecord`.
 */
export class Records {
  /** Called when a record is found to be corrupt. */
  private readonly onCorruption: () => void;
  private readonly store: Store;
  private readonly log: Logger;
  private readonly changeLog = new RecordChangeLog();
  /** The last verification of all records. Null if it found no damage; undefined if one is due. */
  private damage: { readonly asOf: number; readonly entries: Entry[]; readonly corrupt: Entry[] } | null | undefined;

  /** The length of all rows that were read so far. It tells `cached` how large a value is. */
  private readChars = 0;

  constructor(store: Store, log: Logger, onCorruption: () => void) {
    this.onCorruption = onCorruption;
    this.store = store;
    this.log = log;
  }

  get<T>(kind: Collection<T>, key = ""): Reading<T> {
    const entry = this.entries(kind.prefix + key, `${kind.prefix + key}\0`).at(-1);
    return entry || this.store.isComplete ? decodeRecord(kind, entry) : { state: "unknown", reason: "unfetched" };
  }

  /** Returns a value that changes with each write of the record. */
  revision(kind: Collection<unknown>, key: string): string {
    return revisionOf(this.entries(kind.prefix + key, `${kind.prefix + key}\0`));
  }

  /** Returns a value that changes with each write of any record of a collection. */
  revisionOfAll({ prefix }: Collection<unknown>): string {
    return this.entries(prefix, after(prefix) as string)
      .map(({ id }) => id)
      .join();
  }

  /**
   * Returns the names of the records that may have changed since `MetadataStore.recordChanges` had this value, or null
   * if that may be any. Damage can hide or rename a record, so the answer is null while there is some.
   */
  changedSince(asOf: number): Set<string> | null {
    return asOf >= 0 && this.damage === null ? this.changeLog.between(asOf, this.store.recordChanges) : null;
  }

  /** Notes all records that the latest change has touched. A change without this call may have touched any. */
  noteChanged(names: readonly string[]): void {
    if (this.damage === null) this.changeLog.add(this.store.recordChanges, names);
  }

  /** Returns the present and the corrupt records whose keys begin with `below`, sorted by the rest of their keys. */
  list<T>(kind: Collection<T>, below = ""): [key: string, record: Reading<T>][] {
    const prefix = kind.prefix + below;
    const entries = this.entries(prefix, after(prefix) as string);
    const latest = new Map(entries.map((entry) => [entry.name.slice(prefix.length), decodeRecord(kind, entry)]));
    return [...latest].filter(([, { state }]) => state !== "absent");
  }

  /** Yields the keys that `list` returns, without decoding the values. The caller may pause between them. */
  *allKeys({ prefix }: Collection<unknown>): Generator<string> {
    const end = after(prefix) as string;
    for (let from = prefix; from !== end;) {
      const pageEnd = this.corrupt.length > 0 ? end : this.store.table.recordPageEnd(from, end);
      const latest = new Map(this.entries(from, pageEnd).map(({ name, row }) => [name, row]));
      for (const [name, row] of latest) if (!row || !isMarkerRow(row)) yield name.slice(prefix.length);
      from = pageEnd;
    }
  }

  /** Returns the first keys after `afterKey`, unverified. It is for collections that are too large for `list`. */
  keys({ prefix }: Collection<unknown>, limit: number, afterKey = ""): string[] {
    const { table } = this.store;
    const { files } = table.despiteBacklog(() =>
      table.list(SYSTEM_BUCKET, { prefix, from: `${prefix}${afterKey}\0`, limit }),
    );
    return files.map(({ name }) => name.slice(prefix.length));
  }

  put<T extends object>(kind: Collection<T>, key: string, value: NoInfer<T>, yields = false): Promise<void> {
    return this.atomically((batch) => batch.put(kind, key, value, yields));
  }

  delete(kind: Collection<unknown>, key: string): Promise<void> {
    return this.atomically((batch) => batch.delete(kind, key));
  }

  /** Writes several records in one transaction. */
  async atomically(fill: (batch: RecordBatch) => void): Promise<void> {
    const rows = this.rowsOf(fill);
    const replaced = rows.flatMap(({ name }) => this.entries(name, `${name}\0`));
    const corruptIds = replaced.flatMap(({ id, row }) => (row ? [] : id));
    if (rows.length === 0) return;
    const isStored = await this.store.write("putRecord", rows, corruptIds);
    if (isStored === false) throw fencedOff("the bucket");
  }

  /** Returns the rows of a batch without storing them. */
  rowsOf(fill: (batch: RecordBatch) => void): NewVersion[] {
    const rows: NewVersion[] = [];
    fill({
      put: (kind, key, value, yields) => {
        const id = this.store.newId();
        rows.push(
          encodeRecord(
            id,
            kind.prefix + key,
            value,
            yields ? { order: encodeOrder({ baseMs: 0, baseId: id, step: 0 }) } : {},
          ),
        );
      },
      delete: (kind, key) => rows.push(markerOf({ id: this.store.newId(), ...locationOf(kind, key) })),
    });
    return rows;
  }

  /** Deletes only the value that this node knows, so a concurrent write through another node survives. */
  async deleteObserved(kind: Collection<unknown>, key: string): Promise<void> {
    if (isCorrupt(this.get(kind, key))) await this.delete(kind, key);
    else await this.store.write("remove", SYSTEM_BUCKET, kind.prefix + key);
  }

  /**
   * Caches the results of a function that reads records, until any record changes. A result counts with the size of
   * those records, unless it `isSummary` and keeps nothing of them.
   */
  cached<T extends object>(compute: (key: string) => T, { isSummary = false } = {}): (key?: string) => T {
    const maxBytes = memorySizes().recordCacheBytes;
    const cache = new LRUCache<string, { readonly asOf: number; readonly value: T }>({ maxSize: maxBytes });
    return (key = "") => {
      const known = cache.get(key);
      const asOf = this.store.recordChanges;
      if (known?.asOf === asOf) return known.value;
      const charsBefore = this.readChars;
      const value = compute(key);
      const keptChars = isSummary ? 0 : this.readChars - charsBefore;
      const bytes = CACHE_ENTRY_BYTES + DECODED_FACTOR * (key.length + keptChars);
      // Even the largest value must be kept, because one request asks for it many times.
      cache.set(key, { asOf, value }, { size: Math.min(bytes, Math.floor(maxBytes / 2)) });
      return value;
    };
  }

  /**
   * Saves the first use its verification, which reads all records at once, unless one of them is damaged. `checks`
   * keeps a statement open, so nothing else may use the database yet.
   */
  async verifyAtStart(checks: Iterable<boolean>, pacer: Pacer): Promise<void> {
    try {
      for await (const isSound of pacer.each(checks)) if (!isSound) return;
      this.damage = null;
    } catch (_reportedAtTheFirstUse) {
      // A node with a damaged database must start, so that its peers can replace that.
    }
  }

  /**
   * The records whose rows are corrupt. The first call verifies all records. If it finds damage, they are verified
   * again whenever a record has changed, because that may have repaired it.
   */
  get corrupt(): readonly Entry[] {
    const { damage, store } = this;
    if (damage === null || damage?.asOf === store.recordChanges) return damage?.corrupt ?? [];
    const entries = store.table.verifyRecords();
    const corrupt = entries.filter(({ row }) => !row);
    this.damage = corrupt.length > 0 ? { asOf: store.recordChanges, entries, corrupt } : null;
    const found = corrupt.filter(({ id }) => !damage?.corrupt.some((known) => known.id === id));
    for (const { name } of found) this.log.error({ record: name }, corruptRecord(name).message);
    if (found.length > 0) this.onCorruption();
    return corrupt;
  }

  /**
   * The number of corrupt records that the status shows. It leaves out registers and the proposal, whose ids have no
   * time, because no operator can set those.
   */
  get corruptCount(): number {
    return this.damage ? this.corrupt.filter(({ id }) => id >= idAt(1)).length : 0;
  }

  /**
   * Prepares rows for a peer, which must not take a corrupt record for absent. It would drop garbage, so it gets a
   * well-formed row with a wrong checksum. Throws as `assertNoneLost` does.
   */
  forPeer(rows: readonly VersionRecord[]): readonly VersionRecord[] {
    this.assertNoneLost();
    return rows.map((row) => {
      const entry = this.corrupt.find(({ id }) => id === row.id);
      return entry ? { ...row, ...encodeRecord(entry.id, entry.name, {}, { sum: "00000000" }) } : row;
    });
  }

  /** Throws CORRUPT if a row is lost. A node with peers then replaces its whole database. */
  assertNoneLost(): void {
    if (!this.corrupt.some(({ isLost }) => isLost)) return;
    this.store.table.onDamaged();
    throw new CaskError("CORRUPT", "the metadata database is damaged on this node");
  }

  private entries(from: string, end: string): Entry[] {
    const entries = this.findEntries(from, end);
    for (const { row } of entries) this.readChars += row?.details.length ?? 0;
    return entries;
  }

  /** While anything is corrupt, lookups use the result of the verification, because the index may be damaged too. */
  private findEntries(from: string, end: string): Entry[] {
    if (this.corrupt.length === 0) {
      const entries = this.store.table.recordEntries(from, end);
      if (entries.every(({ row }) => row)) return entries;
      this.damage = undefined;
      if (this.corrupt.length === 0) return entries;
    }
    const sorted = this.damage?.entries ?? [];
    return sorted.slice(lowerBound(sorted, from), lowerBound(sorted, end));
  }
}

function lowerBound(sorted: readonly Entry[], name: string, low = 0, high = sorted.length): number {
  if (low === high) return low;
  const middle = (low + high) >>> 1;
  const isBelow = (sorted[middle] as Entry).name < name;
  return isBelow ? lowerBound(sorted, name, middle + 1, high) : lowerBound(sorted, name, low, middle);
}
