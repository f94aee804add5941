import type { KeepRule } from "../../../config/backup-setting.ts";
import { type Clock, SystemClock } from "../../../core/async/clock.ts";
import { forEachOf } from "../../../core/async/concurrently.ts";
import type { Key } from "../../../core/key.ts";
import { KeyTable } from "../../../dht/storage/key-table.ts";
import { blobListPath, readBlobList } from "../changes/blob-lists.ts";
import { changePath, readChanges } from "../changes/change-file.ts";
import { CONTENTS, contentAt, tableKeyOf } from "../contents.ts";
import { hashesIn, type Line } from "../lines.ts";
import { Lock } from "../lock.ts";
import { readSnapshot, snapshotPath } from "../snapshot.ts";
import type { CatalogEntry } from "../snapshots/catalog.ts";
import type { SharedTarget } from "../targets/shared-target.ts";
import type { Target } from "../targets/target.ts";
import { findIndexFiles, type IndexFiles } from "./index-files.ts";
import { type PlanOptions, planRemoval } from "./retention.ts";

/** Limits the concurrent requests to the target. */
const CONCURRENCY = 16;

export interface RemovalResult {
  readonly kept: number;
  readonly snapshots: number;
  readonly contents: number;
}

export interface RemovalOptions extends PlanOptions {
  readonly clock?: Clock;
  readonly signal?: AbortSignal | undefined;
  /** See `readCatalog`. */
  readonly knownSnapshots?: readonly CatalogEntry[];
  /** Lets the rounds of this process go on meanwhile. */
  readonly shared?: SharedTarget;
  /** Keep the contents that no file has named yet, because an unfinished backup has sent them. */
  readonly keepsUnnamed?: boolean;
}

/**
 * Removes old snapshots, change files and blob lists of one cluster, and the contents that none of the others names.
 * Rejects with PRECONDITION_FAILED while another process makes a backup or if the new snapshot is empty or partial. It
 * deletes nothing unless it has read every file that stays, and rejects with the reason otherwise.
 */
export function removeOld(
  target: Target,
  rules: readonly KeepRule[],
  options: RemovalOptions = {},
): Promise<RemovalResult> {
  const { clock = new SystemClock(), signal, shared, keepsUnnamed } = options;
  const work = async (lock: Lock) => {
    const { kept, old } = await divideFiles(target, rules, options);
    const removed = { kept: kept.catalog.length, snapshots: 0, contents: 0 };
    if (keepsUnnamed && old.catalog.length + old.changes.size + old.blobLists.length === 0) return removed;
    const referenced = await contentsNamedBy(target, kept, signal);
    const released = keepsUnnamed ? await contentsNamedBy(target, old, signal) : undefined;
    await lock.confirm();
    const remove = async (path: string) => {
      signal?.throwIfAborted();
      lock.check();
      await target.delete(path);
    };
    // A list that outlived its snapshot would pass for one of an earlier snapshot, and stay as long as that.
    await forEachOf(old.blobLists.map(blobListPath), CONCURRENCY, remove);
    // Snapshots go before contents, so that an interrupted removal leaves none whose contents are missing.
    for (const { name } of old.catalog) {
      await remove(snapshotPath(name));
      removed.snapshots++;
    }
    // Each change file goes before its parent, so that an interrupted removal leaves no broken chain.
    await forEachOf([...old.changes.values()], CONCURRENCY, async (files) => {
      for (const file of files.toReversed()) await remove(changePath(file));
    });
    await forEachOf(unreferencedContents(target, referenced, signal), CONCURRENCY, async ({ key, path }) => {
      if (released && !released.has(key)) return;
      const removeContent = async () => {
        await remove(path);
        removed.contents++;
      };
      await (shared ? shared.unlessReserved(key, removeContent) : removeContent());
    });
    return removed;
  };
  return Lock.hold(target, "removal", clock, work, shared?.locks);
}

async function divideFiles(
  target: Target,
  rules: readonly KeepRule[],
  options: RemovalOptions,
): Promise<Record<"kept" | "old", IndexFiles>> {
  const written = [...(options.shared?.lastWritten.values() ?? [])];
  const { catalog, changes, blobLists } = await findIndexFiles(target, { ...options, written });
  const plan = planRemoval({ catalog, changes, blobLists }, rules, options);
  const keptSnapshots = new Set(catalog.map(({ name }) => name).filter((name) => !plan.old.includes(name)));
  const keepsChanges = (name: string) => keptSnapshots.has(name) && !plan.withOldChanges.includes(name);
  const oldLists = new Set(plan.oldBlobLists);
  const select = (isKept: boolean): IndexFiles => ({
    catalog: catalog.filter(({ name }) => keptSnapshots.has(name) === isKept),
    changes: new Map([...changes].filter(([name]) => keepsChanges(name) === isKept)),
    blobLists: blobLists.filter((list) => oldLists.has(list) !== isKept),
  });
  return { kept: select(true), old: select(false) };
}

export async function* unreferencedContents(
  target: Target,
  referenced: KeyTable,
  signal: AbortSignal | undefined,
): AsyncGenerator<{ readonly key: Key; readonly path: string }> {
  for await (const path of target.list(CONTENTS)) {
    signal?.throwIfAborted();
    const hash = contentAt(path);
    const key = hash === null ? null : tableKeyOf(hash);
    if (key !== null && !referenced.has(key)) yield { key, path };
  }
}

/** Rejects if any file can't be read, because its contents would otherwise look unused and be deleted. */
async function contentsNamedBy(
  target: Target,
  { catalog, changes, blobLists }: IndexFiles,
  signal: AbortSignal | undefined,
): Promise<KeyTable> {
  const named = new KeyTable();
  const addAll = async (lines: AsyncIterable<Line>) => {
    for await (const line of lines) {
      signal?.throwIfAborted();
      for (const hash of hashesIn(line)) named.insert(tableKeyOf(hash));
    }
  };
  for (const { name } of catalog) await addAll(readSnapshot(target, name));
  await forEachOf([...changes.values()].flat(), CONCURRENCY, (file) => addAll(readChanges(target, file)));
  await forEachOf(blobLists, CONCURRENCY, (list) => addAll(readBlobList(target, list)));
  return named;
}
