/**
 * Recognizes a cluster's own snapshots by its history.
 *
 * Each start of a node begins a series of changes with a random name, and a snapshot's `position` names such series. A
 * cluster remembers them for good, and passes them on to each new drive, while a restore does not carry them over. So a
 * cluster that knows one of them has made the snapshot, even if all its drives were replaced since.
 *
 * The drives say less. One that has survived the loss of the metadata belongs to a cluster that knows none of its
 * former objects, keys and restrictions, and that needs a restore just as a new one does.
 */

import type { Cask } from "../../../client/cask-on-node.ts";
import { hasPosition } from "../cluster-info.ts";
import { type CatalogEntry, snapshotsOf } from "./catalog.ts";

/** Limits the requests for one snapshot. One series is enough, unless the cluster has lost its latest changes. */
const ASKED_SERIES_MAX_COUNT = 8;

export interface RunningCluster {
  readonly cask: Cask;
  /** The ids of its present volumes. */
  readonly volumes: readonly string[];
}

/**
 * Returns the `cluster` of the snapshots that the running cluster has made, or undefined if it has made none. Rejects
 * with DONT_KNOW if too few nodes respond to tell.
 */
export async function findOwnCluster(
  { cask, volumes }: RunningCluster,
  catalog: readonly CatalogEntry[],
): Promise<string | undefined> {
  const newestFirst = new Set(catalog.map(({ cluster }) => cluster).toReversed());
  for (const cluster of newestFirst) {
    if (await hasMade({ cask, volumes }, snapshotsOf(cluster, catalog))) return cluster;
  }
  return undefined;
}

async function hasMade({ cask, volumes }: RunningCluster, snapshots: readonly CatalogEntry[]): Promise<boolean> {
  const hasCommonVolume = snapshots.some((entry) => entry.volumes?.some((volume) => volumes.includes(volume)));
  // A store of blobs has no metadata to lose, and may not even keep it across restarts.
  const hasOnlyBlobs = snapshots.every(({ files, old = 0 }) => files === 0 && old === 0);
  if (hasCommonVolume && hasOnlyBlobs && snapshots.some(({ blobs = 0 }) => blobs > 0)) return true;

  const allSeries = seriesToAsk(snapshots);
  for (const series of allSeries) {
    if (await hasPosition(cask, { [series]: 1 })) return true;
  }
  // Snapshots before 0.6 have no positions, so only their volumes are left.
  return allSeries.size === 0 && hasCommonVolume;
}

/** The oldest snapshot counts too, because disks that were put back from a copy may lack all series of the newest. */
function seriesToAsk(snapshots: readonly CatalogEntry[]): Set<string> {
  const positions = snapshots.map(({ position }) => position).filter((position) => position !== undefined);
  const seriesOf = (position = {}) => Object.keys(position).slice(0, ASKED_SERIES_MAX_COUNT);
  return new Set([...seriesOf(positions.at(-1)), ...seriesOf(positions[0])]);
}
