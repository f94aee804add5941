import { DAY_MS } from "../../../core/limits.ts";
import { snapshotMs } from "../snapshot.ts";
import type { CatalogEntry } from "./catalog.ts";

/** A cluster that runs makes a snapshot every day. */
const RUNNING_FOR_MS = 2 * DAY_MS;

/**
 * Describes a recent snapshot of this cluster's successor or predecessor, as when lost hardware has returned after a
 * recovery. Returns null if there is none. `own`: this cluster's snapshots, the oldest first.
 */
export function describeRunningRelative(
  catalog: readonly CatalogEntry[],
  own: readonly CatalogEntry[],
  nowMs: number,
): string | null {
  const first = own[0];
  if (!first) return null;
  const recent = catalog.filter(
    ({ name, number, cluster }) =>
      cluster !== first.cluster && number > first.number && Math.abs(nowMs - snapshotMs(name)) < RUNNING_FOR_MS,
  );
  const predecessor = catalog.find(({ name }) => name === first.origin)?.cluster;
  const ofPredecessor = recent.findLast(({ cluster }) => cluster === predecessor);
  const ofSuccessor = recent.findLast(({ origin, diverged }) => !diverged && own.some(({ name }) => name === origin));
  const snapshot = ofPredecessor ?? ofSuccessor;
  if (!snapshot) return null;
  const other = ofPredecessor
    ? "the cluster from which this one was restored"
    : "a cluster that was restored from this one";
  return `${other} also saves to this target, last in the snapshot ${snapshot.name}. Switch off the one that is out of use`;
}
