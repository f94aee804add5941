/** `cask backup erase`: removes a blob, an object key or a prefix from all saved states. */

import { forEachOf } from "../../../core/async/concurrently.ts";
import { CaskError } from "../../../core/errors.ts";
import { markErasure } from "../erasure-marks.ts";
import { readLines, writeLines } from "../line-file.ts";
import { Lock } from "../lock.ts";
import { unreferencedContents } from "../pruning/keep.ts";
import { FORMAT, listSnapshots } from "../snapshot.ts";
import { isErased } from "./erased-lines.ts";
import { eraseFormerVersions } from "./former-versions.ts";
import { assertDeleted, type LiveObjectsOptions } from "./live-objects.ts";
import { stopOldRelease } from "./old-release.ts";
import type { Scope } from "./scope.ts";
import { type AffectedFile, Survey, type SurveyOptions } from "./survey.ts";

const CONCURRENCY = 16;

/** What an erasure is about to do. */
export interface ErasePlan extends Scope {
  /** Up to 20 other object keys and blobs that have the same bytes, and so keep them in the target. */
  readonly shared_with: readonly string[];
  /** Whether it stops a continuous backup of version 0.10, should that still run. */
  readonly stopsOldRelease: boolean;
}

export interface EraseOptions extends SurveyOptions, LiveObjectsOptions {
  /** Also erases what the cluster may still have. */
  readonly deletedOrNot?: boolean | undefined;
  readonly onNote: (text: string) => void;
  /** Called for whatever may still hold bytes of the place, such as a version with an object lock. */
  readonly onProblem: (problem: string) => void;
  /** Called before anything is changed. A repetition can't find the sharers of the lines that are gone by then. */
  readonly onPlan?: (plan: ErasePlan) => void;
}

export interface EraseResult extends Omit<ErasePlan, "stopsOldRelease"> {
  /** The number of snapshots, change files and blob lists that had the place. */
  readonly rewritten: number;
  /** The number of deleted contents. It includes those that no state named. */
  readonly contents: number;
  /** The number of deleted noncurrent versions of contents, in a bucket with versioning. */
  readonly versions: number;
  readonly problems: number;
}

/** Changes nothing, and keeps no backup out. It leaves no lock, because an operator may take long to decide. */
export async function planErasure(options: EraseOptions): Promise<ErasePlan> {
  await assertHasSnapshots(options);
  return Lock.holdWhenFree(options.target, "backup", options, async () => planOf(await permittedSurvey(options)));
}

async function permittedSurvey(options: EraseOptions): Promise<Survey> {
  const survey = await Survey.of(options);
  if (!options.deletedOrNot) await assertDeleted(survey, options);
  return survey;
}

async function planOf(survey: Survey): Promise<ErasePlan> {
  const { stopsOldRelease } = survey;
  return { ...survey.scope, shared_with: await survey.findSharers(), stopsOldRelease };
}

/** A lock would create a mistyped target. */
async function assertHasSnapshots({ target }: EraseOptions): Promise<void> {
  if ((await listSnapshots(target)).length === 0) throw new CaskError("NOT_FOUND", `${target.name} has no snapshots`);
}

/**
 * Waits for running backups, and keeps new ones out. It may be interrupted and repeated: the target passes its check at
 * any moment, because a content is deleted only after all files that named it were rewritten.
 */
export async function eraseFromBackup(options: EraseOptions): Promise<EraseResult> {
  await assertHasSnapshots(options);
  return Lock.holdWhenFree(options.target, "removal", options, (lock) => erase(options, lock));
}

async function erase(options: EraseOptions, lock: Lock): Promise<EraseResult> {
  const { target } = options;
  const survey = await permittedSurvey(options);
  const { affected } = survey;
  const plan = await planOf(survey);
  options.onPlan?.(plan);
  await lock.confirm();
  if (plan.stopsOldRelease) await stopOldRelease(target);
  if (affected.length > 0) await markErasure(target);
  // The order matters. If the change file that has deleted an object lost that line first, the object would be back.
  for (const file of affected) await rewrite(file, options, lock);

  await lock.confirm();
  const contents = await deleteUnnamedContents(survey, options, lock);
  await target.deleteUnfinished?.();
  let problems = 0;
  const onProblem = (problem: string) => {
    problems++;
    options.onProblem(problem);
  };
  const knownCount = survey.erased.count;
  const versions = await eraseFormerVersions({ ...options, survey, onProblem });
  // Former versions of the files may have revealed further contents of the place.
  const sharers = survey.erased.count > knownCount ? await survey.findSharers() : plan.shared_with;
  return { ...survey.scope, rewritten: affected.length, contents, versions, shared_with: sharers, problems };
}

/** A file without any other line stays too, because later ones name it as their parent or predecessor. */
async function rewrite({ path, header }: AffectedFile, options: EraseOptions, lock: Lock): Promise<void> {
  const { target, place, signal } = options;
  async function* otherLines() {
    for await (const line of readLines(target, path, FORMAT)) {
      signal?.throwIfAborted();
      if (!isErased(line, place)) yield line;
    }
  }
  await writeLines(target, path, header, lock.guard(otherLines()));
}

/**
 * Deletes every content that no file names, and not only those of the place. No line tells whose the others are: an
 * interrupted erasure has rewritten the files that named them, or a failed backup has sent them before any file did.
 */
async function deleteUnnamedContents(survey: Survey, { target, signal }: EraseOptions, lock: Lock): Promise<number> {
  let count = 0;
  await forEachOf(unreferencedContents(target, survey.kept, signal), CONCURRENCY, async ({ path }) => {
    lock.check();
    await target.delete(path);
    count++;
  });
  return count;
}
