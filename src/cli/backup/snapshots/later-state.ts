/** Finds the newest saved state that follows a restored one, and that the cluster does not have itself. */

import type { Cask } from "../../../client/cask-on-node.ts";
import { hasCode, messageOf } from "../../../core/errors.ts";
import { newestIntactChain } from "../changes/chain.ts";
import { CHANGES, listAllChanges } from "../changes/change-file.ts";
import { findRollback } from "../changes/rollback.ts";
import { readState } from "../changes/saved-state.ts";
import type { Saved } from "../lines.ts";
import { listSnapshots } from "../snapshot.ts";
import type { Target } from "../targets/target.ts";
import { optionsOf } from "../timeline/timeline.ts";
import { hasGeneratedName, snapshotsOf, stateMsOf } from "./catalog.ts";
import { type Candidate, changesUntilOf, lastAdditionTo, laterThan } from "./choice.ts";
import { candidatesFor, changesFor, type FoundSnapshot } from "./find-snapshot.ts";
import { lastAcceptedNumber, sinceAccepted } from "./losses.ts";

export type LaterState<T> =
  /** The restored state is the newest one, or the cluster has all that follow it. */
  | { readonly state: "none" }
  /** `options` are those of `cask restore` that choose it. */
  | { readonly state: "read"; readonly lines: T; readonly options: string }
  | { readonly state: "unknown"; readonly damage: string };

interface Connections {
  readonly cask: Cask;
  readonly target: Target;
}

/** `read` must read the lines to their end, as for `findSnapshot`. */
export async function readLaterState<T>(
  connections: Connections,
  found: FoundSnapshot<unknown>,
  read: (lines: AsyncIterable<Saved>) => Promise<T>,
): Promise<LaterState<T>> {
  const { target } = connections;
  const all = await candidatesFor(target, found.catalog, { wanted: "" });
  const newest = await newestLacked(connections, found, all);
  if (!newest) return { state: "none" };

  // The cluster of an unreadable snapshot is unknown, so each later one may be the newest of this history.
  const unreadable = laterThan(newest, all).findLast((entry) => entry.error && hasGeneratedName(entry));
  if (unreadable) return { state: "unknown", damage: messageOf(unreadable.error) };
  const deleted = await findDeletedSnapshot(target, newest);
  if (deleted) {
    const advice = `if you have deleted it on purpose, delete ${CHANGES}${deleted}/ too`;
    return { state: "unknown", damage: `the snapshot ${deleted} is missing, but its change files exist (${advice})` };
  }
  const damaged: string[] = [];
  const chain = await newestIntactChain(target, changesFor(newest, all), (problem) => damaged.push(problem));
  if (damaged[0] !== undefined) return { state: "unknown", damage: damaged[0] };
  if (newest.name === found.name && chain.at(-1)?.name === found.state.chain.at(-1)?.name) return { state: "none" };
  try {
    const options = optionsOf({ snapshot: newest.name, at: changesUntilOf(newest) });
    return { state: "read", options, lines: await read(readState(target, { snapshot: newest.name, chain })) };
  } catch (error) {
    if (!hasCode(error, "CORRUPT") && !hasCode(error, "NOT_FOUND")) throw error;
    return { state: "unknown", damage: messageOf(error) };
  }
}

/** Whether the running cluster has taken the place of the one that saved a state, and has saved its own since. */
export async function isReplacedByOwnCluster(target: Target, found: FoundSnapshot<unknown>): Promise<boolean> {
  const { ownCluster } = found;
  if (ownCluster === undefined) return false;
  const all = await candidatesFor(target, found.catalog, { wanted: "" });
  const restored = all.find(({ name }) => name === found.name) as Candidate;
  return restored.cluster !== ownCluster && lineageOf(restored.cluster, all).includes(ownCluster);
}

/** Returns a later snapshot of which only change files are left. Pruning never removes the newest state. */
async function findDeletedSnapshot(target: Target, newest: Candidate): Promise<string | undefined> {
  // A snapshot is written before its change files, so it must be listed after them.
  const withChanges = [...(await listAllChanges(target)).keys()];
  const existing = await listSnapshots(target);
  return withChanges.find((name) => name > newest.name && !existing.includes(name));
}

/**
 * Returns the newest snapshot, from the restored one on, whose last state the cluster lacks.
 *
 * That need not be the newest of all. A cluster whose disks were put back from a copy goes on saving, and so does one
 * that was rebuilt. Either has its own newest state, and still does not know what was revoked in the one that it has
 * lost.
 */
async function newestLacked(
  { cask, target }: Connections,
  { name, ownCluster }: FoundSnapshot<unknown>,
  all: readonly Candidate[],
): Promise<Candidate | undefined> {
  const restored = all.find((entry) => entry.name === name) as Candidate;
  for (const cluster of lineageOf(restored.cluster, all).toReversed()) {
    const snapshots = snapshotsOf(cluster, all);
    if (cluster !== ownCluster) return snapshots.at(-1) ?? restored;
    const candidates = sinceAccepted(snapshots).filter(({ number }) => number >= restored.number);
    for (const entry of candidates.toReversed()) {
      if (await findRollback(cask, target, entry)) return entry;
    }
  }
  return undefined;
}

/** Returns a cluster, and then those that have taken its place, in the order in which they began. */
function lineageOf(first: string, all: readonly Candidate[]): string[] {
  const lineage = [first];
  for (const cluster of new Set(all.map((entry) => entry.cluster))) {
    const snapshots = snapshotsOf(cluster, all);
    const isSuccessor = lineage.some((former) => hasReplaced(snapshots, snapshotsOf(former, all)));
    if (isSuccessor && !lineage.includes(cluster)) lineage.push(cluster);
  }
  return lineage;
}

/**
 * Whether a cluster has taken the place of a former one. It must have begun after that one's last save. And it must
 * have had all objects of one of its states, or the operator must have accepted that it lacks some. Otherwise it may be
 * a test copy, or a second cluster in the same target, whose state says nothing about what the former one has revoked.
 */
function hasReplaced(snapshots: readonly Candidate[], ofFormer: readonly Candidate[]): boolean {
  const [first] = snapshots;
  const last = snapshots.at(-1);
  const lastOfFormer = ofFormer.at(-1);
  if (!first || !last || !lastOfFormer || first.number <= lastOfFormer.number) return false;
  // The clocks of two clusters may differ, so their times are compared only if the snapshot does not name the last
  // change.
  const hadStopped =
    first.origin === lastOfFormer.name
      ? (lastAdditionTo(lastOfFormer) ?? "") <= (first.originChanges ?? "")
      : (changesUntilOf(lastOfFormer) ?? "") <= new Date(stateMsOf(first)).toISOString();
  const isRestored = !last.diverged && ofFormer.some(({ name }) => name === last.origin);
  return hadStopped && (isRestored || lastAcceptedNumber(snapshots) > 0);
}
