/** `cask backup erase`: removes a blob, an object key or a prefix from all saved states. It needs no cluster. */

import type { Clock } from "../../core/async/clock.ts";
import { forEachOf } from "../../core/async/concurrently.ts";
import { CaskError } from "../../core/errors.ts";
import { markErasure } from "../erasure-marks.ts";
import { unreferencedContents } from "../keep.ts";
import { readLines, writeLines } from "../line-file.ts";
import { Lock } from "../lock.ts";
import { FORMAT, listSnapshots } from "../snapshot.ts";
import { isErased } from "./erased-lines.ts";
import { eraseFormerVersions } from "./former-versions.ts";
import { type AffectedFile, Survey, type SurveyOptions } from "./survey.ts";

const CONCURRENCY = 16;

export interface EraseOptions extends SurveyOptions {
  readonly clock: Clock;
  readonly onNote: (text: string) => void;
  /** Called for whatever may still hold bytes of the place, such as a version with an object lock. */
  readonly onProblem: (problem: string) => void;
}

export interface EraseResult {
  /** The number of snapshots, change files and blob lists that had the place. */
  readonly rewritten: number;
  /** The number of deleted contents. It includes those that no state named. */
  readonly contents: number;
  /** The number of deleted noncurrent versions of contents, in a bucket with versioning. */
  readonly versions: number;
  /** Up to 20 other object keys and blobs that have the same bytes, and so keep them in the target. */
  readonly shared_with: readonly string[];
  readonly problems: number;
}

/**
 * Waits for running backups, and keeps new ones out. It may be interrupted and repeated: the target passes its check at
 * any moment, because a content is deleted only after all files that named it were rewritten.
 */
export async function eraseFromBackup(options: EraseOptions): Promise<EraseResult> {
  const { target } = options;
  // The lock would create a mistyped target.
  if ((await listSnapshots(target)).length === 0) throw new CaskError("NOT_FOUND", `${target.name} has no snapshots`);
  return Lock.holdWhenFree(target, "removal", options, (lock) => erase(options, lock));
}

async function erase(options: EraseOptions, lock: Lock): Promise<EraseResult> {
  const { target } = options;
  const survey = await Survey.of(options);
  const { affected } = survey;
  await lock.confirm();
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
  const versions = await eraseFormerVersions({ ...options, survey, onProblem });
  return { rewritten: affected.length, contents, versions, shared_with: await survey.findSharers(), problems };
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
