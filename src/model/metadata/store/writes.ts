/** All writes to the metadata database, and how each is run. */

import { apply, leaveTrace } from "./apply-answer.ts";
import { endBacklog, stepBacklog } from "./backlog/application.ts";
import * as staged from "./backlog/staged.ts";
import * as changes from "./changes.ts";
import * as marks from "./clean-up-marks.ts";
import * as decisions from "./decisions.ts";
import * as queues from "./events/queues.ts";
import * as gc from "./gc.ts";
import * as localState from "./local-state.ts";
import { updateRecord } from "./record-updates.ts";
import { reviveBlobs } from "./revived-blobs.ts";
import { restoreDamaged } from "./row-repair.ts";
import { leavingRoomForCheckpoint, requireRoom } from "./row-space.ts";
import { end } from "./rows.ts";
import type { SqliteFile } from "./sqlite-file.ts";
import { retire } from "./version-vectors.ts";
import { finishErasure, vacuum } from "./versions/erasure.ts";
import * as horizons from "./versions/horizons.ts";
import { amendImported, placeImported, removeImported } from "./versions/imported.ts";
import { place, replaceParts } from "./versions/placing.ts";
import { forgetPurgedPlace } from "./versions/purged-places.ts";
import { adoptContent, rewrite } from "./versions/rewrites.ts";
import { resizeLog } from "./versions/space.ts";

/**
 * How much of the ballast a write may spend on a full disk. Replication gets only half, because it may never stop, and
 * the removal of deleted data needs space too.
 */
export type BallastShare = "none" | "half" | "all";

interface Needs {
  readonly ballast: BallastShare;
  /** Whether the write is synced. If not, a power cut may undo it until a later write is synced. */
  readonly isSynced: boolean;
  /** Whether the write has a time limit, because a client waits for it. The others may concern many objects. */
  readonly isLimited: boolean;
  /** Whether the write waits while a backlog is half applied, as all must that read or change rows. */
  readonly waitsForBacklog: boolean;
  /** Whether peers must learn of the write. */
  readonly isShared: boolean;
  /** Whether the write renews the generation token, which detects an older copy of the database. */
  readonly renewsToken: boolean;
  /** Whether ordinary uploads make this write. Any other write clears the cache `MetadataStore.known`. */
  readonly isOfUploads: boolean;
  /**
   * When it may change records. `system`: if its first argument is the system bucket. `conditions`: if one of the
   * conditions in its first argument is for a record. `proposal`: if the open proposal has one.
   */
  readonly changesRecords: "never" | "system" | "conditions" | "proposal" | "always";
}

const PLAIN: Needs = {
  ballast: "all",
  isSynced: true,
  isLimited: true,
  waitsForBacklog: true,
  isShared: true,
  renewsToken: true,
  isOfUploads: false,
  changesRecords: "never",
};
const LONG = { isLimited: false };
const LOCAL = { isShared: false };
const ADDS_DATA = { ballast: "none" } as const;
const HALF_BALLAST = { ballast: "half" } as const;
const ANY_TIME = { waitsForBacklog: false };

function write<Run extends (db: SqliteFile, ...rest: never[]) => unknown>(run: Run, ...needs: Partial<Needs>[]) {
  return Object.assign({ run }, PLAIN, ...needs) as Needs & { readonly run: Run };
}

/** Each must run within `SqliteFile.transaction`, unless it `isMaintenance`. */
export const WRITES = {
  begin: write(changes.begin, ADDS_DATA),
  beginRecord: write(changes.begin),
  note: write(changes.begin, ADDS_DATA, LOCAL, { isSynced: false, isOfUploads: true }),
  finish: write(changes.finish, ADDS_DATA),
  publish: write(changes.publish, ADDS_DATA, { isOfUploads: true }),
  publishEdit: write(changes.publishEdit, ADDS_DATA),
  restore: write(changes.restore, ADDS_DATA),
  discardFound: write(changes.discardFound),
  place: write(place, ADDS_DATA),
  placeImported: write(placeImported, ADDS_DATA),
  amendImported: write(amendImported),
  removeImported: write(removeImported),
  replaceParts: write(replaceParts, ADDS_DATA),
  rewrite: write(rewrite, ADDS_DATA),
  adoptContent: write(adoptContent, ADDS_DATA),
  use: write(changes.use, ADDS_DATA),
  setAttributes: write(changes.setAttributes),

  putDeleteMarker: write(changes.putDeleteMarker),
  putRecord: write(changes.putRecord, { changesRecords: "always" }),
  updateRecord: write(updateRecord, { changesRecords: "always" }),
  remove: write(changes.remove, { changesRecords: "system" }),
  end: write(end),
  abandon: write(changes.abandon),
  endParts: write(changes.endParts),
  endAll: write(gc.endAll, LONG),
  endDeleteMarkers: write(gc.endDeleteMarkers, LONG),
  shrink: write(changes.shrink, LONG),

  propose: write(decisions.propose, { changesRecords: "conditions" }),
  proposeAgain: write(decisions.proposeAgain),
  choose: write(decisions.choose, { changesRecords: "proposal" }),

  setEventRules: write(queues.setEventRules, { changesRecords: "always" }),
  addReplay: write(queues.addReplay, { changesRecords: "always" }),
  endSpentRules: write(queues.endSpentRules, { changesRecords: "always" }),
  saveProgress: write(queues.saveProgress),

  beginRemoval: write(gc.beginRemoval, LONG, LOCAL),
  beginLeftoverRemoval: write(gc.beginLeftoverRemoval, LONG, LOCAL),
  beginRemovalByIds: write(gc.beginRemovalByIds, LONG, LOCAL),
  endRemoval: write(gc.endRemoval, LONG, LOCAL),
  purge: write(gc.purge, LONG, LOCAL),
  forgetOldDeletions: write(gc.forgetOldDeletions, LONG, LOCAL),
  enterRun: write(marks.enterRun, LONG, LOCAL, ANY_TIME),
  markBlobs: write(marks.markBlobs, LONG, LOCAL, ANY_TIME),
  lapseMarks: write(marks.lapseMarks, LOCAL, ANY_TIME),
  condemnBlobs: write(marks.condemnBlobs, LONG, LOCAL, ANY_TIME),
  finishBlobs: write(marks.finishBlobs, LONG, LOCAL, ANY_TIME),
  noteBlobUse: write(marks.noteBlobUse, LOCAL, ANY_TIME),
  reviveBlobs: write(reviveBlobs, LOCAL),
  requireRoom: write(requireRoom, ADDS_DATA, LOCAL, ANY_TIME, { renewsToken: false }),
  resizeLog: write(resizeLog, LONG, LOCAL, ANY_TIME, { renewsToken: false }),
  vacuum: write(vacuum, LONG, LOCAL, { renewsToken: false }),
  finishErasure: write(finishErasure, LONG),
  forgetPurgedPlace: write(forgetPurgedPlace, { changesRecords: "always" }),
  correctPast: write(horizons.correctPast, LONG, LOCAL),
  noteBirth: write(horizons.noteBirth),

  beginBacklog: write(staged.beginBacklog, HALF_BALLAST, LONG, LOCAL, ANY_TIME),
  stageBacklog: write(leavingRoomForCheckpoint(staged.stageBacklog), HALF_BALLAST, LONG, LOCAL, ANY_TIME),
  discardBacklog: write(staged.discardBacklog, HALF_BALLAST, LONG, LOCAL, ANY_TIME),
  endBacklog: write(leavingRoomForCheckpoint(endBacklog), HALF_BALLAST, LONG, LOCAL, ANY_TIME),
  stepBacklog: write(leavingRoomForCheckpoint(stepBacklog), HALF_BALLAST, LONG, LOCAL, ANY_TIME),
  apply: write(leavingRoomForCheckpoint(apply), HALF_BALLAST, LONG, LOCAL),
  restoreDamaged: write(restoreDamaged, LONG, { changesRecords: "always" }),
  leaveTrace: write(leaveTrace, HALF_BALLAST),
  retire: write(retire),

  markComplete: write(localState.markComplete, LOCAL),
  markIncomplete: write(marks.markIncompleteAndLapse, LOCAL, ANY_TIME),
  remember: write(localState.remember, LOCAL, ANY_TIME),
  renewToken: write(marks.renewTokenAndRun, HALF_BALLAST, LOCAL, ANY_TIME, { renewsToken: false }),
  noteSettled: write(localState.noteSettled, HALF_BALLAST, LOCAL, ANY_TIME, {
    isSynced: false,
    renewsToken: false,
    isOfUploads: true,
  }),
};

export type WriteName = keyof typeof WRITES;

/** Whether a write works on the files of the database. SQLite allows no transaction around such a write. */
export function isMaintenance(name: WriteName): boolean {
  return name === "vacuum" || name === "resizeLog";
}

/** The free space that a call demands before it writes. Such a call spends no ballast. */
export function demandedBytesOf(name: WriteName, args: readonly unknown[]): number {
  const roomBytes = name === "apply" || name === "stageBacklog" ? args.at(-1) : 0;
  return typeof roomBytes === "number" ? roomBytes : 0;
}
