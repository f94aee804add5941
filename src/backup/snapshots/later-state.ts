/** Finds the newest saved state that follows a restored one, and that the cluster does not have itself. */

import type { Cask } from "../../client/cask-on-node.ts";
import { hasCode, messageOf } from "../../core/errors.ts";
import { newestIntactChain } from "../changes/chain.ts";
import { findRollback } from "../changes/rollback.ts";
import { readState } from "../changes/saved-state.ts";
import type { Saved } from "../lines.ts";
import type { Target } from "../target.ts";
import { hasGeneratedName, snapshotsOf } from "./catalog.ts";
import { type Candidate, lastAdditionTo, laterThan } from "./choice.ts";
import { candidatesFor, changesFor, type FoundSnapshot } from "./find-snapshot.ts";
import { sinceAccepted } from "./losses.ts";

export type LaterState<T> =
  /** The restored state is the newest one, or the cluster has all that follow it. */
  | { readonly state: "none" }
  | { readonly state: "read"; readonly lines: T }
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
  const damaged: string[] = [];
  const chain = await newestIntactChain(target, changesFor(newest, all), (problem) => damaged.push(problem));
  if (damaged[0] !== undefined) return { state: "unknown", damage: damaged[0] };
  if (newest.name === found.name && chain.at(-1)?.name === found.state.chain.at(-1)?.name) return { state: "none" };
  try {
    return { state: "read", lines: await read(readState(target, { snapshot: newest.name, chain })) };
  } catch (error) {
    if (!hasCode(error, "CORRUPT") && !hasCode(error, "NOT_FOUND")) throw error;
    return { state: "unknown", damage: messageOf(error) };
  }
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

/**
 * Returns a cluster, and then each that was restored from the one before and took its place. A copy does not count if
 * the original went on saving, or if it may be a test copy (`diverged`).
 */
function lineageOf(first: string, all: readonly Candidate[]): string[] {
  const lineage = [first];
  for (;;) {
    const last = snapshotsOf(lineage.at(-1), all).at(-1);
    const successor = last && all.findLast(({ origin, cluster }) => origin === last.name && !lineage.includes(cluster));
    if (!successor || (lastAdditionTo(last) ?? "") > (successor.originChanges ?? "")) return lineage;
    const lastOfSuccessor = snapshotsOf(successor.cluster, all).at(-1);
    if (!lastOfSuccessor || lastOfSuccessor.diverged) return lineage;
    lineage.push(successor.cluster);
  }
}
