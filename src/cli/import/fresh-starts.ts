/** Starts the buckets afresh that the operator has deleted in cask, and has named. */

import { CaskError } from "../../core/errors.ts";
import { Problems } from "../../server/takeover/problems.ts";
import { openBucket, providedBy } from "./buckets.ts";
import { isRefusal } from "./destination.ts";
import type { Run } from "./run.ts";
import { listObjects } from "./source/listing.ts";
import { isBucketAbsent } from "./source/server.ts";
import { readBucket } from "./source/settings.ts";

export const NO_SUCH_BUCKET = "the source has no such bucket";

export interface FreshStarts {
  /** The buckets that no longer count as switched. */
  readonly started: ReadonlySet<string>;
  /** The buckets for which the run has nothing more to do: they were refused, or the source has deleted them too. */
  readonly finished: ReadonlySet<string>;
}

/** This comes before the users are imported, because only a fresh start that succeeds may let them change again. */
export async function startAfresh(run: Run): Promise<FreshStarts> {
  const started = new Set<string>();
  const finished = new Set<string>();
  for (const name of run.afresh) {
    try {
      if (run.source.buckets.has(name) || !(await isBucketAbsent(run.source, name))) await reopen(run, name);
      else {
        await forget(run, name);
        finished.add(name);
      }
      started.add(name);
    } catch (error) {
      if (error instanceof CaskError && !isRefusal(error)) throw error;
      run.problems.add(`the bucket ${name}`, error);
      finished.add(name);
    }
  }
  return { started, finished };
}

/** Naming the bucket shows the operator's intent only if no earlier run did: a script may simply be running again. */
async function assertIntended({ destination, isDryRun, confirm }: Run, name: string): Promise<void> {
  if (isDryRun || destination.claimedBuckets.some((claimed) => claimed.name === name && claimed.wasNeverNamed)) return;
  if (await confirm(`The bucket ${name} was deleted in cask. Import it again?`)) return;
  throw new Error("it was deleted in cask after an import. To start afresh, repeat this once with --yes");
}

async function reopen(run: Run, name: string): Promise<void> {
  // The copy reads the settings again, and names those that it leaves out.
  const bucket = await readBucket(run.source, name, providedBy(run), new Problems());
  // The first page shows whether the access key may list the bucket.
  await listObjects(run.source, bucket).next();
  await assertIntended(run, name);
  await openBucket(run, bucket);
  const starts = run.isDryRun ? "would start" : "starts";
  run.print(
    `Note: the bucket ${name} was deleted in cask and is named, so it ${starts} afresh as a copy of the source's`,
  );
}

async function forget({ source, cask, destination, isDryRun, print }: Run, name: string): Promise<void> {
  const isOwn = destination.claimedBuckets.some((claimed) => claimed.name === name && claimed.source === source.id);
  if (!isOwn) throw new Error(NO_SUCH_BUCKET);
  if (!isDryRun) await cask.ask({ action: "forgetBucket", bucket: name });
  const counts = isDryRun ? "would no longer count" : "no longer counts";
  print(`Note: the bucket ${name} is deleted in both cask and the source, so it ${counts} as switched`);
}
