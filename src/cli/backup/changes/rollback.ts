import type { Cask } from "../../../client/cask-on-node.ts";
import { ignoring } from "../../../core/errors.ts";
import { hasPosition } from "../cluster-info.ts";
import type { Header } from "../snapshot.ts";
import { type CatalogEntry, stateMsOf } from "../snapshots/catalog.ts";
import type { Target } from "../targets/target.ts";
import { listBlobLists, listsAfter } from "./blob-lists.ts";
import { changeMs, listChanges, verifyChanges } from "./change-file.ts";

/**
 * Returns a snapshot's last saved state if that has changes which the cluster lacks, as after its disks were put back
 * from a copy. The older state of the cluster must not quietly supersede it. Rejects with DONT_KNOW if too few nodes
 * respond.
 */
export async function findRollback(
  cask: Cask,
  target: Target,
  snapshot: CatalogEntry,
): Promise<Header["rolledBackFrom"]> {
  const { position, timeMs } = await lastStateOf(target, snapshot);
  if (!position) return undefined;
  if (await hasPosition(cask, position)) return undefined;
  const lastList = listsAfter(snapshot, await listBlobLists(target)).at(-1);
  const untilMs = lastList ? Math.max(timeMs, changeMs(lastList)) : timeMs;
  return { snapshot: snapshot.name, time: new Date(untilMs).toISOString() };
}

export async function lastStateOf(target: Target, snapshot: CatalogEntry) {
  for (const file of (await listChanges(target, snapshot.name)).toReversed()) {
    const header = await verifyChanges(target, file).catch(ignoring("CORRUPT", "NOT_FOUND"));
    if (header) return { position: header.position, timeMs: changeMs(file) };
  }
  return { position: snapshot.position, timeMs: stateMsOf(snapshot) };
}
