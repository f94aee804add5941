/** Decides which files pruning removes. */

import type { KeepRule } from "../../../config/backup-setting.ts";
import { CaskError } from "../../../core/errors.ts";
import { DAY_MS } from "../../../core/limits.ts";
import { type BlobList, folderOf, isIncludedIn } from "../changes/blob-lists.ts";
import { type ChangeFile, changeMs } from "../changes/change-file.ts";
import { snapshotMs } from "../snapshot.ts";
import { type CatalogEntry, hasGeneratedName, snapshotsOf } from "../snapshots/catalog.ts";
import { lastLoss, mayHaveUnrecordedLoss } from "../snapshots/losses.ts";
import type { IndexFiles } from "./index-files.ts";

/**
 * Snapshots younger than this are always kept. The operator needs time to notice a loss before a later snapshot of the
 * same day replaces the last good one.
 */
export const MIN_AGE_MS = 2 * DAY_MS;

/** 1970 began on a Thursday, and weeks begin on Mondays. */
const DAYS_BEFORE_1970 = 3;

/** Returns what the snapshots of one period have in common. */
const PERIODS: Readonly<Record<string, (name: string) => string>> = {
  h: (name) => name.slice(0, "2026-12-31T23".length),
  d: (name) => name.slice(0, "2026-12-31".length),
  w: (name) => String(Math.floor((snapshotMs(name) / DAY_MS + DAYS_BEFORE_1970) / 7)),
  m: (name) => name.slice(0, "2026-12".length),
  y: (name) => name.slice(0, "2026".length),
};

/**
 * Returns the snapshots to keep: for each rule, the newest one of each of the last periods that have
 * any. The newest snapshot is always kept, and so are files that cask did not write.
 */
export function snapshotsToKeep(names: readonly string[], rules: readonly KeepRule[]): Set<string> {
  const own = names
    .filter((name) => Number.isFinite(snapshotMs(name)))
    .sort()
    .reverse();
  const kept = new Set(names.filter((name) => !own.includes(name)));
  for (const name of own.slice(0, 1)) kept.add(name);
  for (const { count, unit } of rules) {
    const periods = new Set<string>();
    for (const name of own) {
      const period = (PERIODS[unit] as (name: string) => string)(name);
      if (periods.has(period)) continue;
      if (periods.size === count) break;
      periods.add(period);
      kept.add(name);
    }
  }
  return kept;
}

interface RemovalPlan {
  /** The snapshots that no rule keeps, and that no recovery from a loss needs. */
  readonly old: readonly string[];
  /** The snapshots that lose their change files, even if a rule keeps them. */
  readonly withOldChanges: readonly string[];
  /** The lists that follow the `old` snapshots, and those of clusters whose snapshots are all deleted. */
  readonly oldBlobLists: readonly BlobList[];
}

export interface PlanOptions {
  /** The snapshot that was just made. Default: the last one. */
  readonly after?: string;
  /** Remove only snapshots that the continuous backup has made. */
  readonly onlyContinuous?: boolean;
  readonly onNote?: ((text: string) => void) | undefined;
}

/**
 * Returns what pruning may remove. Throws PRECONDITION_FAILED if the new snapshot is partial, may hide a loss, or is
 * empty and would replace others.
 *
 * The rules alone would destroy a backup when it is needed most. After a cluster has lost its objects, each new
 * snapshot is a valid one of what is left, and would push the last good ones out. So the rules only propose, and these
 * stay whatever they say:
 *
 * - everything up to a snapshot that has shown a loss, until an operator accepts that loss;
 * - the new snapshot and the one before it, and whatever is younger than MIN_AGE_MS, in case a loss is not noticed yet;
 * - the snapshots of other clusters. A cluster that has lost all its disks is another cluster, and its first snapshot
 *   is empty.
 *
 * A blob list stays as long as the snapshot that it follows, because the next one lacks the blobs deleted meanwhile.
 *
 * Ages count from the date of the new snapshot, not from the present. So a backup that has not run for months does not
 * expire meanwhile. Once it runs again, though, the last snapshot from before that pause is old, and if no loss was
 * noticed (`snapshots/comparison.ts`), only the rules keep it beyond the second new one.
 */
export function planRemoval(
  { catalog, changes, blobLists }: IndexFiles,
  rules: readonly KeepRule[],
  { after, onlyContinuous, onNote }: PlanOptions,
): RemovalPlan {
  const at = after === undefined ? catalog.length - 1 : catalog.findLastIndex(({ name }) => name === after);
  const last = catalog[at];
  if (!last) throw new CaskError("PRECONDITION_FAILED", "the target lists no snapshot");
  if (last.partial) throw new CaskError("PRECONDITION_FAILED", `${last.name} is partial`);
  const own = snapshotsOf(last.cluster, catalog.slice(0, at + 1));
  if (mayHaveUnrecordedLoss(own)) {
    throw new CaskError("PRECONDITION_FAILED", "the cluster has shrunk, and the next snapshot will check for a loss");
  }
  const loss = lastLoss(snapshotsOf(last.cluster, catalog));
  // After a loss, `previous` names the last snapshot from before it. Once the loss is accepted, that one may go, and
  // the snapshot before the new one is simply its neighbor.
  const needed = new Set([last.name, last.accepted ? own.at(-2)?.name : last.previous]);
  for (const { name, number } of own) if (loss && number <= loss.number) needed.add(name);
  const isRecent = (file: ChangeFile) => snapshotMs(last.name) - changeMs(file) < MIN_AGE_MS;
  for (const [name, files] of changes) if (files.some(isRecent)) needed.add(name);
  const ownFolder = folderOf(last);
  const ownLists = blobLists.filter(({ folder }) => folder === ownFolder);
  const listsOf = listsBySnapshot(ownLists, own);
  // The next snapshot dates the lists before it. Their own names stay in the future after a clock was ahead.
  for (const [index, { name }] of own.entries()) {
    const nextMs = snapshotMs((own[index + 1] ?? last).name);
    if (listsOf.has(name) && snapshotMs(last.name) - nextMs < MIN_AGE_MS) needed.add(name);
  }
  const expired = expiredByRules(own, last, rules).filter((name) => !needed.has(name));
  const spared = new Set(own.flatMap(({ name, continuous }) => (onlyContinuous && !continuous ? name : [])));
  const old = expired.filter((name) => !spared.has(name));
  const withOldChanges = own.map(({ name }) => name).filter((name) => changes.has(name) && !needed.has(name));
  if (last.isEmpty && old.length + withOldChanges.length > 0)
    throw new CaskError("PRECONDITION_FAILED", `${last.name} has no objects`);
  if (loss) {
    onNote?.(`${loss.name} shows a loss, so all states up to it stay until you run "cask backup" with --accept-loss`);
  }
  if (old.length < expired.length) {
    onNote?.('snapshots of "cask backup", or of version 0.11 and older, stay unless CASK_BACKUP has keep=');
  }
  if (catalog.some((entry) => hasGeneratedName(entry) && entry.cluster !== last.cluster)) {
    onNote?.(
      'snapshots of other clusters, or of lost disks, stay until you delete them; "cask backup list" shows them',
    );
  }
  const folders = new Set(catalog.map(folderOf));
  const ofDeletedClusters = blobLists.filter(({ folder }) => !folders.has(folder));
  const ofOldSnapshots = old.flatMap((name) => listsOf.get(name) ?? []);
  return { old, withOldChanges, oldBlobLists: [...ofOldSnapshots, ...ofDeletedClusters] };
}

/**
 * Groups a cluster's lists by the snapshot that they follow, which is the one before the first that includes them. A
 * list whose snapshot is gone counts as one of the snapshot before that, or else of the oldest.
 */
function listsBySnapshot(lists: readonly BlobList[], own: readonly CatalogEntry[]) {
  return Map.groupBy(lists, (list) => {
    const including = own.findIndex((entry) => isIncludedIn(entry, list));
    return including === -1 ? own.at(-1)?.name : own[Math.max(0, including - 1)]?.name;
  });
}

/**
 * Returns the names that no rule keeps, and that are old enough to go. A snapshot that is dated after `last` means
 * clock skew in one of the two. It stays, but does not represent a period.
 */
function expiredByRules(snapshots: readonly CatalogEntry[], last: CatalogEntry, rules: readonly KeepRule[]): string[] {
  const ageMs = (name: string) => snapshotMs(last.name) - snapshotMs(name);
  const eligible = snapshots.filter(({ name }) => ageMs(name) >= 0);
  const kept = keptByRules(eligible, rules);
  return snapshots.map(({ name }) => name).filter((name) => !kept.has(name) && ageMs(name) >= MIN_AGE_MS);
}

/** A partial snapshot may stay beside the complete ones, but never takes the place of one. */
function keptByRules(entries: readonly CatalogEntry[], rules: readonly KeepRule[]): Set<string> {
  const all = entries.map(({ name }) => name);
  const complete = entries.flatMap(({ name, partial }) => (partial ? [] : name));
  return new Set([...snapshotsToKeep(all, rules), ...snapshotsToKeep(complete, rules)]);
}
