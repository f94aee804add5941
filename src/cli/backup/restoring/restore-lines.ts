/**
 * Hands each line of a saved state to the part that restores it. All parts keep three rules:
 *
 * 1. A key, a policy or an object's content comes back as the state has it, or is left out and named. A bucket or an
 *    ACL may come back more restricted, and is then named too.
 * 2. Only `rollbackAccess` brings back access that the cluster, or a later state (`access-limit.ts`), has taken away.
 * 3. Each part compares with the cluster before it writes, so a restore can be interrupted and repeated at any time.
 */

import { inOrder } from "../../../core/async/concurrently.ts";
import type { KeyTable } from "../../../dht/storage/key-table.ts";
import type { Saved, SavedBucket } from "../lines.ts";
import { weightOfSize } from "../transfer-weight.ts";
import { AccessGuard } from "./access-guard.ts";
import { closingSteps } from "./added-access.ts";
import { BlobRestore } from "./blob-restore.ts";
import { BucketRestore } from "./bucket-restore.ts";
import { IamRestore } from "./iam-restore.ts";
import { IamRollback } from "./iam-rollback.ts";
import { ObjectRestore, type ObjectSources, type Step } from "./object-restore.ts";
import type { RestoreOptions } from "./restore-options.ts";
import type { RestoreRun } from "./restore-run.ts";
import { readSavedAccess } from "./saved-access.ts";
import { groupedByObject } from "./versions.ts";

/** The limit is high because concurrent uploads share disk syncs and requests between nodes. */
const CONCURRENCY = 128;

/** What the cluster has before the restore, and the access that the restore must not exceed. */
export interface RestoreSources extends Omit<ObjectSources, "saved" | "guard"> {
  readonly presentBlobs: KeyTable;
  /** Whether the cluster has all changes of the state. */
  readonly hasState: () => Promise<boolean>;
  /** See `IamStates`. */
  readonly isReplaced: () => Promise<boolean>;
}

interface Parts {
  readonly buckets: BucketRestore;
  readonly objects: ObjectRestore;
  readonly blobs: BlobRestore;
}

/** The lines must be readable repeatedly. The outcomes are counted in `run`. */
export async function restoreLines(run: RestoreRun, lines: AsyncIterable<Saved>, sources: RestoreSources) {
  const { place, rollbackAccess } = run.options;
  const saved = await readSavedAccess(lines);
  const states = { ...sources, saved, guard: new AccessGuard() };
  const parts = {
    buckets: new BucketRestore(run, states),
    objects: new ObjectRestore(run, states),
    blobs: new BlobRestore(run, sources.presentBlobs, sources.lost.blobs),
  };
  if (!place) await (rollbackAccess ? new IamRollback(run, states) : new IamRestore(run, states)).restoreAll();
  if (rollbackAccess) {
    if (!place) await parts.buckets.closeAddedBuckets(saved);
    const isSelected = (path: string) => isInPlace(path, run.options);
    await runSteps(run, closingSteps(run, { lines, metadata: sources.metadata, isSelected }));
  }
  await runSteps(run, stepsFor(lines, parts, run.options));
  if (place !== undefined) return;
  parts.objects.reportUnsavedLosses();
  parts.blobs.reportUnsavedLosses();
}

/** Steps start in the order of the state, and run concurrently. */
export async function runSteps(run: RestoreRun, steps: AsyncIterable<Step>): Promise<void> {
  const weightOf = ({ sizeBytes = Number.POSITIVE_INFINITY }: Step) => weightOfSize(sizeBytes);
  for await (const outcomes of inOrder(steps, CONCURRENCY, (step) => step.run(), weightOf)) {
    for (const outcome of [outcomes].flat()) run.counts[outcome]++;
    run.options.onProgress?.(run.sender.sentBytes);
  }
}

/** Yields the work for the objects and blobs in the chosen place. A bucket gets its settings before its objects. */
async function* stepsFor(
  lines: AsyncIterable<Saved>,
  { buckets, objects, blobs }: Parts,
  options: RestoreOptions,
): AsyncGenerator<Step> {
  const { place = "" } = options;
  let enclosing: SavedBucket | undefined;
  for await (const saved of groupedByObject(lines)) {
    if (saved.kind === "blob" && place === "") yield blobs.stepFor(saved.blob);
    if (saved.kind === "bucket") {
      if (isInPlace(`${saved.bucket}/`, options)) await buckets.restore(saved);
      else if (place.startsWith(`${saved.bucket}/`)) enclosing = saved;
    }
    if (saved.kind !== "current" && saved.kind !== "history") continue;
    const { bucket, name } = saved.kind === "history" ? saved : saved.file;
    if (!isInPlace(`${bucket}/${name}`, options)) continue;
    // The restore of a prefix needs its bucket's restrictions, but only once an object is found under it.
    if (enclosing) await buckets.restore(enclosing, { isPartial: true });
    enclosing = undefined;
    yield await objects.stepFor(saved);
  }
}

/** Whether the restore covers `bucket/key`. With an empty key, whether it covers the whole bucket. */
function isInPlace(path: string, { place = "", exact }: RestoreOptions): boolean {
  if (exact) return path === place;
  const prefix = place === "" || place.includes("/") ? place : `${place}/`;
  return path.startsWith(prefix);
}
