import { CaskError } from "../../../core/errors.ts";
import { readState } from "../changes/saved-state.ts";
import type { Saved } from "../lines.ts";
import { readSnapshot } from "../snapshot.ts";
import type { Target } from "../targets/target.ts";
import { type RestorePoint, Timeline, type TimelineOptions } from "../timeline/timeline.ts";
import { type CatalogEntry, readCatalog, snapshotsOf } from "./catalog.ts";
import { Totals } from "./comparison.ts";
import { candidatesFor, type FoundSnapshot, findSnapshot, type SnapshotQuery } from "./find-snapshot.ts";

/** Returns all snapshots with their totals, the oldest first. Reads no contents. */
export async function listBackup(target: Target, onNote?: (text: string) => void): Promise<CatalogEntry[]> {
  const entries: CatalogEntry[] = [];
  for (const entry of await readCatalog(target, onNote)) {
    entries.push(entry.error || entry.files !== undefined ? entry : await counted(target, entry));
  }
  return entries;
}

/** Counts the lines of a snapshot of version 0.2, whose header has no totals. */
async function counted(target: Target, entry: CatalogEntry): Promise<CatalogEntry> {
  const totals = new Totals();
  try {
    for await (const saved of readSnapshot(target, entry.name)) totals.add(saved);
    return { ...entry, files: totals.files, bytes: totals.bytes, blobs: totals.blobs.count };
  } catch (error) {
    const known = error instanceof CaskError ? error : new CaskError("CORRUPT", `${entry.name} is damaged`, error);
    return { ...entry, error: known };
  }
}

/**
 * Yields the snapshots of each cluster, and the later states that changed any object or blob. Rejects with NOT_FOUND.
 */
export async function* listRestorePoints(
  target: Target,
  options: TimelineOptions = {},
): AsyncGenerator<RestorePoint & { readonly cluster: string }> {
  const candidates = await candidatesFor(target, await readCatalog(target), { wanted: "" });
  if (candidates.length === 0) throw new CaskError("NOT_FOUND", `${target.name} has no snapshots`);
  for (const { error } of candidates) if (error) options.onDamaged?.(error.message);
  for (const cluster of new Set(candidates.map((entry) => entry.cluster))) {
    for await (const point of new Timeline(target, options).points(snapshotsOf(cluster, candidates))) {
      const hasChanged = point.added + point.overwritten + point.removed > 0;
      if (point.at === undefined || hasChanged) yield { cluster, ...point };
    }
  }
}

/** Chooses a state as a restore into a new cluster does, and streams its lines after it has verified them. */
export async function openState(
  target: Target,
  query: Omit<SnapshotQuery<unknown>, "read" | "into">,
): Promise<FoundSnapshot<AsyncIterable<Saved>>> {
  const verify = async (lines: AsyncIterable<Saved>) => {
    for await (const _line of lines);
  };
  const found = await findSnapshot(target, { ...query, read: verify });
  return { ...found, lines: readState(target, found.state) };
}
