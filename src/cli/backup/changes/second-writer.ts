/**
 * Tells a second writer from a rollback of the disks.
 *
 * A clone of a cluster's drives has the same history, so the target's snapshots count as its own. From then on, each of
 * the two saves states that the other lacks. One such state alone looks exactly as if the disks had been put back from
 * a copy, and the remedy for that is to restore it. Here, that would overwrite production with the data of its clone.
 * The difference is the order: after a rollback, the lost history has ended, while a clone's goes on beside the
 * cluster's own.
 */

import type { Cask } from "../../../client/cask-on-node.ts";
import { CaskError } from "../../../core/errors.ts";
import type { Vector } from "../../../model/metadata/protocol/replication-protocol.ts";
import { hasPosition } from "../cluster-info.ts";
import type { CatalogEntry } from "../snapshots/catalog.ts";
import { lastSecondWriterReport, sinceAccepted } from "../snapshots/losses.ts";
import type { Target } from "../targets/target.ts";
import { lastStateOf } from "./rollback.ts";

/** A change file of another cluster is among those of this one. No more may be added to that snapshot. */
export class SecondWriterFound extends CaskError {
  constructor() {
    super("CURSOR_EXPIRED", "a second cluster writes to the target, so the backup needs a new snapshot");
  }
}

/**
 * Whether a state comes from a start of a node that this cluster has never heard of. A state that is merely ahead does
 * not count, because a member may have saved it and died before its last change was replicated.
 */
export async function isForeign(cask: Cask, position: Vector | undefined): Promise<boolean> {
  if (!position) return false;
  const beginnings = Object.fromEntries(Object.keys(position).map((series) => [series, 1]));
  return !(await hasPosition(cask, beginnings));
}

/** Whether the newest state in the target is from a second writer. `own`: the cluster's snapshots, the oldest first. */
export async function isOvertaken(cask: Cask, target: Target, own: readonly CatalogEntry[]): Promise<boolean> {
  const newest = own.findLast(({ position }) => position);
  const position = newest && (await lastStateOf(target, newest)).position;
  if (!position || !(await isForeign(cask, position))) return false;
  return (await hasOutrun(cask, position)) || hasMissedState(cask, target, own);
}

/**
 * Whether the cluster has gone further in a series of changes that a state knows. The drives were then copied from
 * under one of its running nodes. Disks that are put back from a copy end each such series, and begin new ones.
 */
async function hasOutrun(cask: Cask, position: Vector): Promise<boolean> {
  for (const [series, number] of Object.entries(position)) {
    if (await hasPosition(cask, { [series]: number + 1 })) return true;
  }
  return false;
}

/** Whether another cluster has recorded a rollback, and this one has the very state that the other one missed. */
async function hasMissedState(cask: Cask, target: Target, own: readonly CatalogEntry[]): Promise<boolean> {
  const report = sinceAccepted(own).findLast(({ rolledBackFrom }) => rolledBackFrom);
  const missed = own.find(({ name }) => name === report?.rolledBackFrom?.snapshot);
  if (!report || !missed || !(await isForeign(cask, report.position))) return false;
  const { position } = await lastStateOf(target, missed);
  return position !== undefined && (await hasPosition(cask, position));
}

/**
 * Whether the other cluster has reported this one, and goes on saving. Only one may, or each would replace the other's
 * snapshots for ever. The first to notice was running when the second one appeared, so it is most likely production.
 */
export async function mustGiveWay(cask: Cask, own: readonly CatalogEntry[]): Promise<boolean> {
  // `isForeign` would not do: a clone knows the starts of production's nodes, unless these have restarted since.
  for (const position of [lastSecondWriterReport(own)?.position, own.at(-1)?.position]) {
    if (!position || (await hasPosition(cask, position))) return false;
  }
  return true;
}
