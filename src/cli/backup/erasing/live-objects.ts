/** Keeps an erasure away from what was never deleted, because one wrong prefix would destroy its history. */

import type { Cask } from "../../../client/cask-on-node.ts";
import type { Clock } from "../../../core/async/clock.ts";
import { CaskError, messageOf } from "../../../core/errors.ts";
import { formatCount } from "../../../core/format.ts";
import { containsObject, formatPlace, type Place } from "../../../core/place.ts";
import { kindOfSize } from "../../../model/metadata/store/format/codec.ts";
import { fetchClusterInfo } from "../cluster-info.ts";
import { requestMetadata } from "../cluster-lists.ts";
import { isListedVersion } from "../listing.ts";
import { findOwnCluster } from "../snapshots/own-cluster.ts";
import type { Survey } from "./survey.ts";

export interface LiveObjectsOptions {
  readonly place: Place;
  readonly clock: Clock;
  /** Connects to the running cluster. It is called only if the target can't tell. */
  readonly cluster: () => Cask;
}

/**
 * Rejects with BAD_REQUEST unless everything in the place is known to be deleted. A cluster's newest state
 * shows that, but it may be from before the deletion. Then only that cluster itself can tell.
 */
export async function assertDeleted(survey: Survey, options: LiveObjectsOptions): Promise<void> {
  if (survey.holders.length === 0) return;
  const doubt = await findDoubt(survey, options).catch(
    (error: unknown) =>
      `the cluster can't be asked whether that was deleted since (${messageOf(error)}). ${ASK_CLUSTER}`,
  );
  if (doubt === undefined) return;
  const { place } = options;
  const saved =
    "blob" in place ? place.blob : `${formatCount(survey.scope.in_newest_state, "version")} of ${formatPlace(place)}`;
  throw new CaskError(
    "BAD_REQUEST",
    `nothing was erased, because the newest saved state has ${saved}, and ${doubt}. ` +
      "To erase even what was not deleted, with all its saved history, add --deleted-or-not",
  );
}

const ASK_CLUSTER = "Set CASK_URL and CASK_TOKEN for the cluster that has saved it";

async function findDoubt(survey: Survey, { place, clock, cluster }: LiveObjectsOptions): Promise<string | undefined> {
  const cask = cluster();
  const { volumes } = await fetchClusterInfo(cask, clock);
  const own = await findOwnCluster({ cask, volumes }, survey.catalog);
  if (survey.holders.some((holder) => holder !== own))
    return "that state is of another cluster than the one at CASK_URL, which therefore can't tell whether it was deleted";
  const kept = await findKept(cask, place);
  return kept && `the cluster still has ${kept}. Delete that first, or name only what you have deleted`;
}

/** Returns something that the cluster has in the place. Noncurrent versions count, but delete markers do not. */
async function findKept(cask: Cask, place: Place): Promise<string | undefined> {
  if ("blob" in place) return (await cask.has(place.blob)) ? place.blob : undefined;
  for await (const line of requestMetadata(cask)) {
    if (!isListedVersion(line) || !containsObject(place, line.file)) continue;
    if (kindOfSize(line.file.sizeBytes) === "deleteMarker") continue;
    const name = `${line.file.bucket}/${line.file.name}`;
    return line.kind === "current" ? name : `a noncurrent version of ${name}`;
  }
  return undefined;
}
