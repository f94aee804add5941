import { hasCode } from "../../../core/errors.ts";
import { CUSTOMER_KEY } from "../../../model/encryption/hashes.ts";
import { listBlobLists, listsAfter, readBlobLists } from "../changes/blob-lists.ts";
import { newestIntactChain } from "../changes/chain.ts";
import { listChanges } from "../changes/change-file.ts";
import { readState } from "../changes/saved-state.ts";
import { type Header, readSnapshot, snapshotName } from "../snapshot.ts";
import type { Target } from "../targets/target.ts";
import { type CatalogEntry, hasGeneratedName, snapshotsOf } from "./catalog.ts";
import { lastAdditionTo } from "./choice.ts";
import { type Comparison, compare, type NewSnapshot } from "./comparison.ts";
import { findMuchLarger, lastAcceptedNumber } from "./losses.ts";

export interface NextSnapshot extends NewSnapshot {
  readonly volumes: readonly string[];
  /** See `findOwnCluster`. */
  readonly ownCluster: string | undefined;
  /** The operator accepts that objects are missing. */
  readonly isAccepted: boolean;
  readonly isPartial?: boolean;
}

/**
 * Finds the cluster and the predecessor of a new snapshot, and whether it has shrunk. The predecessor is
 * the cluster's last snapshot, or the one that reveals a loss. New nodes have none, and take that of another cluster.
 */
export async function nextHeader(
  target: Target,
  catalog: readonly CatalogEntry[],
  next: NextSnapshot,
): Promise<Header> {
  const { volumes, ownCluster, totals, isAccepted } = next;
  const found = await compareWithPredecessor(target, catalog, ownCluster, next);
  const inherited = found?.isSameCluster ? found.previous.cluster : undefined;
  // After the loss of its metadata, a cluster still has the volume after which its former snapshots are named.
  const unusedVolume = volumes.toSorted().find((volume) => catalog.every((entry) => entry.cluster !== volume));
  const cluster = ownCluster ?? inherited ?? unusedVolume ?? snapshotName(next.timeMs);
  const own = snapshotsOf(cluster, catalog);
  const lastOwn = own.at(-1);
  const hasShrunk = found !== null && showsLoss(found, cluster, lastOwn);
  // The predecessor reveals neither a loss in small steps, nor the loss of what was stored after an earlier loss.
  const isNewLoss = hasShrunk && !lastOwn?.shrunk;
  const suspect = lastOwn?.shrunk ? lastOwn.name : undefined;
  const larger = isAccepted || isNewLoss ? undefined : await findMuchLarger(target, own, next, suspect);
  const keys = [...totals.encryptionKeys].sort();
  return {
    number: 1 + catalog.reduce((last, { number }) => Math.max(last, number), 0),
    cluster,
    volumes,
    previous: larger && !hasShrunk ? larger.name : found?.previous.name,
    ...(found && originOf(found, cluster, { isAccepted, hasShrunk })),
    shrunk: (hasShrunk && !isAccepted) || larger !== undefined || undefined,
    shrunkAgainFrom: lastOwn?.shrunk ? larger?.name : undefined,
    partial: next.isPartial || undefined,
    accepted: isAccepted || undefined,
    lastAccepted: lastAcceptedNumber(own) || undefined,
    buckets: totals.largestBuckets(),
    files: totals.files,
    bytes: totals.bytes,
    blobs: totals.blobs.count,
    old: totals.hasVersions ? totals.old : undefined,
    encryptionKeys: keys.length > 0 ? keys.filter((id) => id !== CUSTOMER_KEY) : undefined,
  };
}

interface PredecessorComparison extends Comparison {
  readonly previous: CatalogEntry;
  /** The last change file or blob list of `previous`, if the comparison included its changes. */
  readonly lastChanges: string | undefined;
}

/**
 * Returns the state of another cluster that this one continues. A restore prefers the successor without asking, so a
 * test cluster must not pass for one: its first snapshot needs all objects of that state unchanged, or the operator's
 * word.
 */
function originOf(
  { previous, lastChanges, hasAll }: PredecessorComparison,
  cluster: string,
  { isAccepted, hasShrunk }: { readonly isAccepted: boolean; readonly hasShrunk: boolean },
): Pick<Header, "origin" | "originChanges" | "diverged"> {
  if (previous.cluster === cluster) {
    const { origin, originChanges, diverged } = previous;
    return { origin, originChanges, diverged: isAccepted ? undefined : diverged };
  }
  if (hasShrunk) return {};
  return { origin: previous.name, originChanges: lastChanges, diverged: hasAll || isAccepted ? undefined : true };
}

function compareWithPredecessor(
  target: Target,
  catalog: readonly CatalogEntry[],
  ownCluster: string | undefined,
  next: NewSnapshot,
): Promise<PredecessorComparison | null> {
  const usable = catalog.filter((entry) => hasGeneratedName(entry) && !entry.error && !entry.shrunk);
  const own = usable.filter(({ cluster }) => cluster === ownCluster);
  if (own.length > 0) {
    // Until a loss is undone, the snapshot that revealed it stays the predecessor, because later ones may be depleted.
    const allOwn = snapshotsOf(ownCluster, catalog);
    const last = allOwn.at(-1);
    const beforeLoss = allOwn.filter(({ name }) => last?.shrunk && name === last.previous);
    return compareWithOwn(target, [...own, ...beforeLoss], next);
  }
  const nonEmpty = usable.filter(({ isEmpty }) => !isEmpty);
  // A new cluster was restored from the last state of the former one, which includes its change files.
  return compareWithLast(target, nonEmpty, next, { withChanges: true });
}

/**
 * Whether the new snapshot counts as shrunk. The threshold is stricter for a new cluster, and after a loss: a restore
 * may be half done then, and its next run must still find the snapshot from before the loss.
 */
function showsLoss(comparison: PredecessorComparison, cluster: string, lastOwn: CatalogEntry | undefined): boolean {
  const isNewCluster = comparison.previous.cluster !== cluster;
  if (isNewCluster) return comparison.isIncomplete || comparison.isUnlike;
  return lastOwn?.shrunk ? comparison.isSmaller : comparison.hasShrunk;
}

/** A partial snapshot can reveal a loss, but must not hide one that the last complete snapshot reveals. */
async function compareWithOwn(target: Target, own: readonly CatalogEntry[], next: NewSnapshot) {
  const last = await compareWithLast(target, own, next);
  if (!last?.previous.partial) return last;
  const completeOnes = own.filter(({ partial }) => !partial);
  const complete = await compareWithLast(target, completeOnes, next);
  if (!complete) return last;
  const onlyPartialShowsLoss = last.hasShrunk && !complete.hasShrunk;
  return onlyPartialShowsLoss ? last : complete;
}

/** Compares with the newest of the snapshots that is intact. Returns null if none is. */
async function compareWithLast(
  target: Target,
  entries: readonly CatalogEntry[],
  next: NewSnapshot,
  { withChanges = false } = {},
): Promise<PredecessorComparison | null> {
  for (const previous of entries.toReversed()) {
    try {
      for await (const _line of readSnapshot(target, previous.name)); // verifies the checksum before any line is used
      const changes = withChanges ? await listChanges(target, previous.name) : [];
      const laterLists = withChanges ? listsAfter(previous, await listBlobLists(target)) : [];
      const { blobs } = await readBlobLists(target, laterLists);
      const state = { snapshot: previous.name, chain: await newestIntactChain(target, changes), blobs };
      const comparison = await compare(readState(target, state), next);
      return { previous, lastChanges: lastAdditionTo({ changes, laterLists }), ...comparison };
    } catch (error) {
      if (!hasCode(error, "CORRUPT") && !hasCode(error, "NOT_FOUND")) throw error;
    }
  }
  return null;
}
