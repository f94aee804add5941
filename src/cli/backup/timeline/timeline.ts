/** Replays the files of one cluster, to tell what each state that a restore can reach has added and removed. */

import { crc32 } from "node:zlib";
import { inOrder } from "../../../core/async/concurrently.ts";
import { hasCode } from "../../../core/errors.ts";
import { type Key, keyOfBytes, keyOfHex } from "../../../core/key.ts";
import { quoted } from "../../../core/printable.ts";
import { KeyTable } from "../../../dht/storage/key-table.ts";
import type { ObjectLocation } from "../../../model/metadata/protocol/metadata-protocol.ts";
import { type BlobList, isIncludedIn, readBlobList } from "../changes/blob-lists.ts";
import {
  type ChangeFile,
  type ChangeHeader,
  changeMs,
  changePath,
  isComplete,
  readChanges,
} from "../changes/change-file.ts";
import { DamagedFile } from "../line-file.ts";
import { type Line, sizeOf } from "../lines.ts";
import { readSnapshot } from "../snapshot.ts";
import { stateMsOf } from "../snapshots/catalog.ts";
import type { Candidate } from "../snapshots/choice.ts";
import type { Target } from "../targets/target.ts";
import { type Item, ItemTable } from "./item-table.ts";

/** A day has thousands of small files, so they are read ahead. */
const CONCURRENCY = 8;
const BLOBS_GROUP = 0;

export interface RestorePoint {
  readonly snapshot: string;
  /** The time for `--at`. It is undefined for the snapshot alone. */
  readonly at: string | undefined;
  readonly files: number;
  readonly bytes: number;
  readonly blobs: number;
  /** The numbers of objects and blobs by which it differs from the point before it. */
  readonly added: number;
  readonly overwritten: number;
  readonly removed: number;
}

/** Returns the options with which `cask restore` and `cask backup list` choose a point. */
export function optionsOf({ snapshot, at }: Pick<RestorePoint, "snapshot" | "at">): string {
  return at === undefined ? `--snapshot ${quoted(snapshot)}` : `--snapshot ${quoted(snapshot)} --at ${quoted(at)}`;
}

export interface TimelineOptions {
  /** Only objects whose `bucket/key` begins with this count. Blobs count only without it. */
  readonly prefix?: string;
  /** Called for each file whose restore point is left out. */
  readonly onDamaged?: (problem: string) => void;
  /** Called for each difference, before the point that has it is yielded. */
  readonly onChange?: (key: Key, before: Item | null, after: Item | null) => void;
}

/** What a file says about objects and blobs. */
interface Delta {
  readonly items: ItemTable;
  /** The object keys and banned blobs that a change file names. Those without an item were deleted. */
  readonly named: KeyTable;
}

export class Timeline {
  private readonly target: Target;
  private readonly options: TimelineOptions;
  private readonly groups = new Map<string, number>();
  private readonly current = new ItemTable();
  private readonly totals = { files: 0, bytes: 0, blobs: 0 };
  private differences = { added: 0, overwritten: 0, removed: 0 };
  private pointsCount = 0;
  /** Leads from the current state back to its snapshot. */
  private undo = emptyDelta();
  /** The parent of each intact change file of that snapshot, by name. */
  private readonly parents = new Map<string, string | null>();
  /** The change file whose state is the current one, or null for the snapshot. */
  private head: string | null = null;
  private lastComplete: string | null = null;

  constructor(target: Target, options: TimelineOptions = {}) {
    this.target = target;
    this.options = options;
  }

  /** Yields the restore points of a cluster's snapshots, the oldest first. Rejects if the target fails. */
  async *points(snapshots: readonly Candidate[]): AsyncGenerator<RestorePoint> {
    for (const [index, snapshot] of snapshots.entries()) {
      if (!(await this.moveToSnapshot(snapshot.name))) continue;
      yield this.endPoint(snapshot.name, undefined);
      const next = snapshots[index + 1];
      const lists = snapshot.laterLists.filter((list) => !next || isIncludedIn(next, list));
      yield* this.pointsAfter(snapshot, [...snapshot.changes, ...lists]);
    }
  }

  private async *pointsAfter(snapshot: Candidate, files: readonly (ChangeFile | BlobList)[]) {
    // A blob list can be older than the snapshot that lacks it, but an earlier `--at` would not find that snapshot.
    const timeOf = (file: ChangeFile | BlobList) => Math.max(changeMs(file), stateMsOf(snapshot));
    const sorted = files.toSorted((a, b) => changeMs(a) - changeMs(b));
    const read = async (file: ChangeFile | BlobList) => ({ file, delta: await this.unlessDamaged(this.read(file)) });
    let openMs: number | undefined;
    for await (const { file, delta } of inOrder(sorted, CONCURRENCY, read)) {
      if (!delta || ("snapshot" in file && !this.hasIntactParent(file, delta.parent))) continue;
      if (openMs !== undefined && openMs !== timeOf(file)) yield this.endPoint(snapshot.name, openMs);
      openMs = timeOf(file);
      if ("snapshot" in file) await this.moveToChanges(file, delta);
      else for (const key of delta.items.keys()) this.set(key, delta.items.get(key));
    }
    if (openMs !== undefined) yield this.endPoint(snapshot.name, openMs);
  }

  /** Returns false if the snapshot is damaged. */
  private async moveToSnapshot(name: string): Promise<boolean> {
    const delta = await this.unlessDamaged(this.collect(readSnapshot(this.target, name), name));
    if (!delta) return false;
    for (const key of this.current.keys()) if (!delta.items.get(key)) this.set(key, null);
    for (const key of delta.items.keys()) this.set(key, delta.items.get(key));
    this.undo = emptyDelta();
    this.parents.clear();
    this.head = null;
    this.lastComplete = null;
    return true;
  }

  private hasIntactParent(file: ChangeFile, parent: string | null): boolean {
    if (parent === null || this.parents.has(parent)) return true;
    this.options.onDamaged?.(`${changePath(file)} builds on a file that is damaged or missing`);
    return false;
  }

  /** Reaches the state that `newestIntactChain` gives for this file. */
  private async moveToChanges(file: ChangeFile, delta: Delta & ChangeHeader): Promise<void> {
    const base = isComplete(file) ? delta.parent : this.lastComplete;
    if (base !== this.head) {
      // The file begins a new chain, or continues that of another runner.
      for (let name = base; name !== null; name = this.parents.get(name) ?? null) {
        addOlder(delta, await this.read({ snapshot: file.snapshot, name }));
      }
      addOlder(delta, this.undo);
    }
    for (const key of delta.named.keys()) {
      if (this.undo.named.insert(key)) this.undo.items.set(key, this.current.get(key));
      this.set(key, delta.items.get(key));
    }
    this.parents.set(file.name, delta.parent);
    this.head = file.name;
    if (isComplete(file)) this.lastComplete = file.name;
  }

  private set(key: Key, after: Item | null): void {
    const before = this.current.get(key);
    if (before?.checksum === after?.checksum) return;
    if (before && after) this.differences.overwritten++;
    else this.differences[after ? "added" : "removed"]++;
    if (before) this.count(before, -1);
    if (after) this.count(after, 1);
    this.current.set(key, after && { ...after, firstPoint: this.pointsCount });
    this.options.onChange?.(key, before && { ...before, lastPoint: this.pointsCount - 1 }, after);
  }

  private count({ group, sizeBytes }: Item, sign: 1 | -1): void {
    this.totals[group === BLOBS_GROUP ? "blobs" : "files"] += sign;
    this.totals.bytes += sign * sizeBytes;
  }

  private endPoint(snapshot: string, atMs: number | undefined): RestorePoint {
    const at = atMs === undefined ? undefined : new Date(atMs).toISOString();
    const point = { snapshot, at, ...this.totals, ...this.differences };
    this.differences = { added: 0, overwritten: 0, removed: 0 };
    this.pointsCount++;
    return point;
  }

  private async read(file: ChangeFile | BlobList): Promise<Delta & ChangeHeader> {
    let parent: string | null = null;
    const onHeader = (header: ChangeHeader) => {
      parent = header.parent;
    };
    const lines = "snapshot" in file ? readChanges(this.target, file, onHeader) : readBlobList(this.target, file);
    const delta = await this.collect(lines, file.name);
    return { ...delta, parent };
  }

  private async collect(lines: AsyncIterable<Line>, name: string): Promise<Delta> {
    const delta = emptyDelta();
    for await (const line of lines) {
      try {
        this.addLine(delta, line);
      } catch (error) {
        // Only the checksum at its end reveals a damaged file, so a malformed line may come first.
        throw new DamagedFile(name, "a line is malformed", error);
      }
    }
    return delta;
  }

  private addLine({ items, named }: Delta, line: Line): void {
    const { prefix = "" } = this.options;
    const blank = { group: BLOBS_GROUP, sizeBytes: 0, checksum: 0, firstPoint: 0, lastPoint: 0 };
    if (line.kind === "blob" && prefix === "") items.set(keyOfHex(line.blob), blank);
    if (line.kind === "ban" && prefix === "" && !line.isLifted) named.insert(keyOfHex(line.ban));
    if (line.kind === "changedKey" && pathOf(line.key).startsWith(prefix)) named.insert(hashOf(line.key));
    if (!(line.kind === "current" && pathOf(line.file).startsWith(prefix))) return;
    const group = this.groups.get(line.file.bucket) ?? this.groups.size + 1;
    this.groups.set(line.file.bucket, group);
    items.set(hashOf(line.file), { ...blank, group, sizeBytes: sizeOf(line), checksum: crc32(line.contents.join()) });
  }

  private unlessDamaged<T>(reading: Promise<T>): Promise<T | null> {
    return reading.catch((error: unknown) => {
      if (!hasCode(error, "CORRUPT") && !hasCode(error, "NOT_FOUND")) throw error;
      this.options.onDamaged?.(error.message);
      return null;
    });
  }
}

function emptyDelta(): Delta {
  return { items: new ItemTable(), named: new KeyTable() };
}

/** Adds the object keys that only an older file names. */
function addOlder(delta: Delta, older: Delta): void {
  for (const key of older.named.keys()) if (delta.named.insert(key)) delta.items.set(key, older.items.get(key));
}

function pathOf({ bucket, name }: ObjectLocation): string {
  return `${bucket}/${name}`;
}

/** The leading zero byte sets it apart from the hash of a blob whose content is an object's path. */
function hashOf(location: ObjectLocation): Key {
  return keyOfBytes(Buffer.from(`\0${pathOf(location)}`));
}
