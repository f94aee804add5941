import { hasCode } from "../../core/errors.ts";
import { CUSTOMER_KEY } from "../../encryption/hashes.ts";
import { type Header, readSnapshot, snapshotName } from "../snapshot.ts";
import type { Target } from "../target.ts";
import { clusterWith, type Entry, hasOwnName } from "./catalog.ts";
import { compare, type NewSnapshot } from "./comparison.ts";

export interface NextSnapshot extends NewSnapshot {
  readonly volumes: readonly string[];
  /** The operator accepts that objects are missing. */
  readonly isAccepted: boolean;
  readonly isPartial?: boolean;
}

/**
 * Finds the cluster and the predecessor of a new snapshot, and whether it has shrunk. The predecessor is
 * the cluster's last snapshot that has not shrunk. New nodes have none, and take that of another cluster.
 */
export async function nextHeader(target: Target, catalog: readonly Entry[], next: NextSnapshot): Promise<Header> {
  const { volumes, totals, isAccepted } = next;
  const known = clusterWith(volumes, catalog);
  const whole = catalog.filter((entry) => hasOwnName(entry) && !entry.error && !entry.shrunk);
  const own = whole.filter(({ cluster }) => cluster === known);
  const filled = whole.filter(({ isEmpty }) => !isEmpty);
  const found = await (own.length > 0 ? compareWithOwn(target, own, next) : compareWithLast(target, filled, next));
  const inherited = found?.isSameCluster ? found.previous.cluster : undefined;
  const cluster = known ?? inherited ?? volumes.toSorted()[0] ?? snapshotName(next.timeMs);
  const origin = found?.previous.cluster === cluster ? found.previous.origin : found?.previous.name;
  const isOfOther = found !== null && found.previous.cluster !== cluster;
  // A restore may be half done, and its next run must still take the snapshot from before the loss.
  const isRecovering = isOfOther || catalog.findLast((entry) => entry.cluster === cluster && !entry.error)?.shrunk;
  const hasShrunk = (isRecovering ? found?.isIncomplete : found?.hasShrunk) || (isOfOther && found.isUnlike);
  const keys = [...totals.encryptionKeys].sort();
  return {
    number: 1 + catalog.reduce((last, { number }) => Math.max(last, number), 0),
    cluster,
    volumes,
    previous: found?.previous.name,
    origin: isOfOther && hasShrunk ? undefined : origin,
    shrunk: (hasShrunk && !isAccepted) || undefined,
    partial: next.isPartial || undefined,
    accepted: isAccepted || undefined,
    files: totals.files,
    bytes: totals.bytes,
    blobs: totals.blobs.count,
    old: totals.hasVersions ? totals.old : undefined,
    encryptionKeys: keys.length > 0 ? keys.filter((id) => id !== CUSTOMER_KEY) : undefined,
  };
}

/** A partial snapshot can reveal a loss, but must not hide one that the last complete snapshot reveals. */
async function compareWithOwn(target: Target, own: readonly Entry[], next: NewSnapshot) {
  const last = await compareWithLast(target, own, next);
  if (!last?.previous.partial) return last;
  const completeOnes = own.filter(({ partial }) => !partial);
  const complete = await compareWithLast(target, completeOnes, next);
  return complete && (complete.hasShrunk || !last.hasShrunk) ? complete : last;
}

/** Compares with the newest of the snapshots that is intact. Returns null if none is. */
async function compareWithLast(target: Target, entries: readonly Entry[], next: NewSnapshot) {
  for (const previous of entries.toReversed()) {
    try {
      for await (const _line of readSnapshot(target, previous.name)); // verifies the checksum before any line is used
      return { previous, ...(await compare(readSnapshot(target, previous.name), next)) };
    } catch (error) {
      if (!hasCode(error, "CORRUPT") && !hasCode(error, "NOT_FOUND")) throw error;
    }
  }
  return null;
}
