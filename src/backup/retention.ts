/** Decides which files pruning removes. */

import type { KeepRule } from "../config/backup-setting.ts";
import { CaskError } from "../core/errors.ts";
import { DAY_MS } from "../core/limits.ts";
import { type BlobList, folderOf, isIncludedIn } from "./changes/blob-lists.ts";
import { type ChangeFile, changeMs } from "./changes/change-file.ts";
import { readSnapshot, snapshotMs } from "./snapshot.ts";
import { type CatalogEntry, hasGeneratedName, sinceAccepted } from "./snapshots/catalog.ts";
import { compare, Totals } from "./snapshots/comparison.ts";
import type { Target } from "./target.ts";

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
  readonly oldBlobLists: readonly BlobList[];
}

/** The files of a target that name contents. */
export interface IndexFiles {
  readonly catalog: readonly CatalogEntry[];
  readonly changes: ReadonlyMap<string, ChangeFile[]>;
  readonly blobLists: readonly BlobList[];
}

export interface PlanOptions {
  /** The snapshot that was just made. Default: the last one. */
  readonly after?: string;
  readonly onNote?: ((text: string) => void) | undefined;
}

/** Rejects with PRECONDITION_FAILED if the new snapshot is empty or partial. */
export async function planRemoval(
  target: Target,
  { catalog, changes, blobLists }: IndexFiles,
  rules: readonly KeepRule[],
  { after, onNote }: PlanOptions,
): Promise<RemovalPlan> {
  const at = after === undefined ? catalog.length - 1 : catalog.findLastIndex(({ name }) => name === after);
  const last = catalog[at];
  if (!last) return { old: [], withOldChanges: [], oldBlobLists: [] };
  if (last.partial) throw new CaskError("PRECONDITION_FAILED", `${last.name} is partial`);
  const readable = catalog.slice(0, at + 1).filter((entry) => hasGeneratedName(entry) && !entry.error);
  const own = readable.filter(({ cluster }) => cluster === last.cluster);
  const losses = unacceptedLosses(own);
  const needed = neededForRecovery(own, last, losses);
  const isRecent = (file: ChangeFile) => snapshotMs(last.name) - changeMs(file) < MIN_AGE_MS;
  for (const [name, files] of changes) if (files.some(isRecent)) needed.add(name);
  const old = expiredByRules(own, last, rules).filter((name) => !needed.has(name));
  const withOldChanges = own.map(({ name }) => name).filter((name) => changes.has(name) && !needed.has(name));
  if (last.isEmpty && old.length + withOldChanges.length > 0)
    throw new CaskError("PRECONDITION_FAILED", `${last.name} has no objects`);
  if (losses.length > 0) {
    onNote?.(`the snapshots around the loss of ${losses[0]?.name} stay until you run this command with --accept-loss`);
  }
  if (own.length < readable.length) {
    onNote?.(
      'snapshots of other clusters, or of lost disks, stay until you delete them; "cask backup list" shows them',
    );
  }
  const earlier = sinceAccepted(last, own).filter(({ name }) => old.includes(name) || withOldChanges.includes(name));
  // The last good snapshot stays, so those before it need to stay only if they have much more than it has.
  const lastGood = own.findLast(({ shrunk }) => !shrunk) ?? last;
  const { beforeLoss = [], afterLoss = [] } = Object.groupBy(earlier, ({ number }) =>
    number <= lastGood.number ? "beforeLoss" : "afterLoss",
  );
  const larger = [
    ...(await muchLargerSnapshots(target, beforeLoss, lastGood)),
    ...(await muchLargerSnapshots(target, afterLoss, last)),
  ];
  if (larger.length > 0) {
    onNote?.(`the cluster has shrunk since ${larger[0]}, which stays until you run this command with --accept-loss`);
  }
  const isDispensable = (name: string) => !larger.includes(name);
  return {
    old: old.filter(isDispensable),
    withOldChanges: withOldChanges.filter(isDispensable),
    oldBlobLists: dispensableLists(blobLists, catalog, last).filter(
      (list) => !losses.some((loss) => leadsUpTo(loss, list, own)),
    ),
  };
}

/** Whether a list has blobs that were stored between a loss and the snapshot before it, so that no snapshot may have them. */
function leadsUpTo(loss: CatalogEntry, list: BlobList, snapshots: readonly CatalogEntry[]): boolean {
  const before = snapshots[snapshots.indexOf(loss) - 1];
  return before !== undefined && isIncludedIn(loss, list) && !isIncludedIn(before, list);
}

/** Returns the lists that no state of the last two days needs, and those of clusters whose snapshots are all deleted. */
function dispensableLists(
  lists: readonly BlobList[],
  catalog: readonly CatalogEntry[],
  last: CatalogEntry,
): BlobList[] {
  // An unreadable snapshot may belong to any cluster, and need any list.
  if (catalog.some(({ error }) => error)) return [];
  const own = catalog.filter((entry) => entry.cluster === last.cluster && hasGeneratedName(entry));
  const oldestInUse = own.findLastIndex(
    ({ name, number }) => number < last.number && snapshotMs(last.name) - snapshotMs(name) >= MIN_AGE_MS,
  );
  const inUse = own.slice(Math.max(0, oldestInUse));
  const folders = new Set(catalog.map(folderOf));
  return lists.filter(
    (list) => !folders.has(list.folder) || [last, ...inUse].every((entry) => isIncludedIn(entry, list)),
  );
}

/** Returns the first snapshot after each loss or rollback, since the operator last accepted a loss. */
function unacceptedLosses(snapshots: readonly CatalogEntry[]): CatalogEntry[] {
  const unaccepted = snapshots.slice(snapshots.findLastIndex(({ accepted }) => accepted) + 1);
  return unaccepted.filter(({ shrunk, previous, shrunkAgainFrom, rolledBackFrom }, index) => {
    const before = unaccepted[index - 1];
    const isKnownLoss = before?.shrunk && before.previous === previous;
    return (shrunk && !isKnownLoss) || shrunkAgainFrom || rolledBackFrom;
  });
}

/** Returns the names that stay whatever the rules say: the last snapshot, each loss, and their predecessors. */
function neededForRecovery(
  snapshots: readonly CatalogEntry[],
  last: CatalogEntry,
  losses: readonly CatalogEntry[],
): Set<string> {
  const needed = new Set<string>();
  for (const { name, previous } of [last, ...losses]) {
    needed.add(name);
    if (previous !== undefined) needed.add(previous);
  }
  for (const loss of losses) {
    // A partial snapshot between a loss and its predecessor has the newest of the lost objects.
    const beforeLoss = snapshots.findLast(({ number, shrunk }) => !shrunk && number < loss.number);
    if (beforeLoss) needed.add(beforeLoss.name);
    if (loss.shrunkAgainFrom) needed.add(loss.shrunkAgainFrom);
    if (loss.rolledBackFrom) needed.add(loss.rolledBackFrom.snapshot);
  }
  return needed;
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

/**
 * Returns the snapshots of which `last` lacks more than half.
 *
 * A loss in many small steps marks no snapshot as shrunk, because each is compared only with its predecessor. So old
 * snapshots are compared with the newest before they are removed. Only those with more than twice its totals are read.
 */
async function muchLargerSnapshots(
  target: Target,
  entries: readonly CatalogEntry[],
  last: CatalogEntry,
): Promise<string[]> {
  const units = ["files", "bytes", "blobs"] as const;
  const doubles = entries.filter((entry) => units.some((unit) => (entry[unit] ?? 0) > 2 * (last[unit] ?? 0)));
  if (doubles.length === 0) return [];
  const totals = new Totals();
  const larger: string[] = [];
  for await (const saved of readSnapshot(target, last.name)) totals.add(saved);
  for (const { name } of doubles) {
    const lines = readSnapshot(target, last.name);
    const now = { lines, totals, timeMs: snapshotMs(last.name) };
    const { hasShrunk } = await compare(readSnapshot(target, name), now).finally(() => lines.return(undefined));
    if (hasShrunk) larger.push(name);
  }
  return larger;
}
