import type { Destination } from "../../api/schemas/import.ts";
import type { Clock } from "../../core/async/clock.ts";
import { START_AFRESH } from "../../model/objects/imports/imported-buckets.ts";
import type { Problems } from "../../server/takeover/problems.ts";
import type { Rate } from "../backup/streams/paced.ts";
import { type DestinationClient, isRefusal } from "./destination.ts";
import type { Source } from "./source/server.ts";
import type { Switches } from "./switches.ts";

/** What a run has done, or a dry run would do. Versions include delete markers. */
export class Totals {
  buckets = 0;
  /** The versions that the source has listed. */
  listed = 0;
  copied = 0;
  copiedBytes = 0;
  /** Versions that got other tags or locks. */
  updated = 0;
  /** Bucket settings, access keys and policies that were set. */
  settings = 0;
  /** Versions, buckets, access keys and policies. */
  deleted = 0;
  /** What `--delete` would delete. */
  surplus = 0;
  /** The listed versions that cask has after the copy. */
  matching = 0;
  /** What the final comparison has found. */
  differences = 0;
}

/** What all steps of one import share. */
export interface Run {
  readonly source: Source;
  readonly cask: DestinationClient;
  readonly destination: Destination;
  readonly switches: Switches;
  /** The buckets that the operator has named. Empty: all. */
  readonly named: readonly string[];
  /** The buckets that the operator has deleted in cask, and has named to import them anew. */
  readonly afresh: ReadonlySet<string>;
  /** Whether a user or service account of this source may have more permissions in cask than there. */
  readonly hasOutdatedKeys: boolean;
  readonly isDryRun: boolean;
  readonly deletes: boolean;
  /** Asks the operator. Resolves with false if nobody can answer. */
  readonly confirm: (question: string) => Promise<boolean>;
  /** What the operator has answered for each bucket about new delete markers. See `askBeforeDeleteMarkers`. */
  readonly takesDeleteMarkers: Map<string, Promise<boolean>>;
  readonly clock: Clock;
  readonly rate: Rate;
  readonly totals: Totals;
  /** What is left out. */
  readonly problems: Problems;
  readonly print: (line: string) => void;
}

export class SwitchedMeanwhile extends Error {
  constructor() {
    super(
      `a client has changed it in cask during this run. Another run only adds objects with new keys. ${START_AFRESH}`,
    );
  }
}

/** Deletes or reports something that the source no longer has. Resolves with whether it is deleted, or would be. */
export async function bringDeletion(run: Run, subject: string, remove: () => Promise<unknown>): Promise<boolean> {
  if (!run.deletes) {
    run.totals.surplus++;
    run.print(`Deleted in the source: ${subject}`);
    return false;
  }
  if (run.isDryRun) run.print(`Would delete: ${subject}`);
  const isDeleted = run.isDryRun || (await unlessRefused(run, `the deletion of ${subject}`, remove));
  if (isDeleted) run.totals.deleted++;
  return isDeleted;
}

/** Resolves with false, and notes the problem, if cask refuses the step. */
export async function unlessRefused(run: Run, subject: string, step: () => Promise<unknown>): Promise<boolean> {
  try {
    await step();
    return true;
  } catch (error) {
    if (!isRefusal(error)) throw error;
    run.problems.add(subject, error);
    return false;
  }
}

/** Names a version in messages. */
export function subjectOf(
  bucket: string,
  { name, versionId }: { readonly name: string; readonly versionId: string },
): string {
  return versionId === "null" ? `${bucket}/${name}` : `${bucket}/${name} (version ${versionId})`;
}
