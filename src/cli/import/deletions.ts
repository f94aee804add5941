/** Finds the imported versions that the source's complete listing lacks, and deletes them. */

import { forEachOf } from "../../core/async/concurrently.ts";
import { CaskError } from "../../core/errors.ts";
import { formatCount, formatNumber } from "../../core/format.ts";
import type { Inventory, VersionName } from "./inventory.ts";
import { contentOf } from "./plan.ts";
import { bringDeletion, type Run, subjectOf } from "./run.ts";
import type { SourceBucket } from "./source/settings.ts";
import { isVersionAbsent } from "./source/version.ts";

const CONCURRENCY = 16;

/** In a tiny bucket, any everyday deletion is most of it. */
const MASS_DELETION_MIN_COUNT = 5;

const FINISHED = "An earlier run has finished the move of the bucket, so clients may be reading it in cask";

/** Adds the versions in cask to the inventory, and names those that the copy has brought but cask lacks. */
export async function takeStock(run: Run, bucket: string, inventory: Inventory): Promise<{ isSwitched: boolean }> {
  let isSwitched = false;
  for await (const page of run.cask.pagesOf(bucket)) {
    for (const version of page.versions) inventory.addStored(version);
    isSwitched ||= page.isSwitched;
  }
  run.totals.matching += inventory.matchingCount();
  if (!run.isDryRun) await nameMissing(run, bucket, inventory);
  return { isSwitched };
}

function nameMissing(run: Run, bucket: string, inventory: Inventory): Promise<void> {
  return forEachOf(byObject(inventory.missing()), CONCURRENCY, async ({ name, versions }) => {
    // Listings hide what has expired.
    const { objects } = await run.cask.ask({ action: "lookUp", bucket, names: [name] });
    const expired = new Set(objects[0]?.filter(({ endedBy }) => endedBy !== "client").map(contentOf));
    for (const version of versions.filter(({ content }) => !expired.has(content))) {
      run.problems.add(subjectOf(bucket, version), "it was changed or deleted in cask during the import");
      inventory.addIncomplete(name);
    }
  });
}

/**
 * Rejects if `--delete` would take most of a bucket, or anything after the last run of a move, unless the operator
 * agrees. A source that is partly restored or being emptied confirms each deletion, so only a person can tell.
 */
export async function askBeforeDeletions(run: Run, bucket: string, inventory: Inventory): Promise<void> {
  const surplusCount = inventory.surplusCount();
  const storedCount = inventory.storedCount();
  const isMost = surplusCount >= MASS_DELETION_MIN_COUNT && 2 * surplusCount > storedCount;
  const isAfterLastRun = surplusCount > 0 && hadLastRun(run, bucket);
  if (!(isMost || isAfterLastRun) || !run.deletes || run.isDryRun) return;
  const lack = `the source lacks ${formatNumber(surplusCount)} of the ${formatCount(storedCount, "version")}`;
  const warning = isAfterLastRun ? `. ${FINISHED}` : "";
  if (await run.confirm(`${lack} in ${bucket}${warning}. Delete them in cask?`)) return;
  throw new CaskError(
    "PRECONDITION_FAILED",
    `${lack}, so nothing is deleted${warning}. If the source is complete, repeat this with --delete --yes`,
  );
}

/** Like `askBeforeDeletions`, for a source with versioning, where emptying a bucket removes no version. */
export async function askBeforeDeleteMarkers(run: Run, bucket: string): Promise<void> {
  if (run.isDryRun || !hadLastRun(run, bucket)) return;
  const ask = () => run.confirm(`the source has new delete markers in ${bucket}. ${FINISHED}. Add them in cask?`);
  if (await run.takesDeleteMarkers.getOrInsertComputed(bucket, ask)) return;
  throw new Error(`the source has deleted it. ${FINISHED}. If the source is complete, repeat this with --yes`);
}

function hadLastRun({ destination }: Run, bucket: string): boolean {
  return destination.claimedBuckets.some((claimed) => claimed.name === bucket && claimed.hadLastRun);
}

/**
 * Rejects unless the source confirms for each unlisted version that it is gone. A listing may lack entries and not say
 * so.
 */
export function confirmDeletions(run: Run, bucket: SourceBucket, inventory: Inventory): Promise<void> {
  return forEachOf(byObject(inventory.surplus()), CONCURRENCY, async ({ versions }) => {
    for (const version of versions) {
      if (await isVersionAbsent(run.source, bucket, version)) continue;
      throw new Error(
        `the source has ${subjectOf(bucket.name, version)}, but has not listed it, so nothing is deleted. If the last run says so too, finish the bucket with rclone sync`,
      );
    }
  });
}

/**
 * Deletes the oldest version of an object first, so that none of the others becomes current. For the same reason, it
 * deletes nothing of an object that lacks a version: that may be the delete marker which hides the rest.
 */
export function bringDeletions(run: Run, bucket: string, inventory: Inventory): Promise<void> {
  return forEachOf(byObject(inventory.surplus()), CONCURRENCY, async ({ name, versions }) => {
    if (inventory.isIncomplete(name)) return;
    for (const version of versions) {
      const remove = () => run.cask.ask({ action: "removeVersion", bucket, id: version.id });
      if (await bringDeletion(run, subjectOf(bucket, version), remove)) continue;
      inventory.addIncomplete(name);
      if (run.deletes) return;
    }
  });
}

async function* byObject<Version extends VersionName>(all: Iterable<Version>) {
  let object: { readonly name: string; readonly versions: Version[] } | undefined;
  for (const version of all) {
    if (object?.name !== version.name) {
      if (object) yield object;
      object = { name: version.name, versions: [] };
    }
    object.versions.push(version);
  }
  if (object) yield object;
}
