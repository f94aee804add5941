/** Stores one row of a peer, as `merge-rule.ts` decides. */

import type { VersionRecord } from "../protocol/replication-protocol.ts";
import { mergeProposal, PROPOSAL_ID } from "./decisions.ts";
import { isIntact, isIntactWireRow } from "./format/checksum.ts";
import { detailsOf, hasChangedAttributes, isObjectSize } from "./format/codec.ts";
import { GONE, OPEN, STATES, type VersionRow } from "./format/stored-row.ts";
import { noteCollectedBlobs } from "./gc.ts";
import { mergeRows, withLaterAttributes } from "./merge-rule.ts";
import { hasCollectedBlobs, reviveBlobs } from "./revived-blobs.ts";
import { end, put, putOver, rowOf, update } from "./rows.ts";
import type { SqliteFile } from "./sqlite-file.ts";
import { type Change, changeOf } from "./version-vectors.ts";
import { applyInheritance } from "./versions/inheritance.ts";
import { mergeContent } from "./versions/rewrites.ts";

/** Merges a peer's row. Returns whether the table has changed. */
export function merge(db: SqliteFile, theirs: VersionRecord): boolean {
  if (!mergeRow(db, theirs)) return false;
  if (theirs.state === "live" && hasCollectedBlobs(db, theirs)) reviveBlobs(db, theirs.id);
  if (theirs.state !== "open") applyInheritance(db, theirs);
  return true;
}

function mergeRow(db: SqliteFile, theirs: VersionRecord): boolean {
  const change = changeOf(db, theirs);
  const isVerified = isIntactWireRow(theirs);
  if (theirs.id === PROPOSAL_ID) return isVerified && mergeProposal(db, theirs, change);
  if (!isVerified) return mergeCopy(db, theirs, isVerified, change);
  return mergeContent(db, theirs, (copy) => mergeCopy(db, copy, isVerified, change));
}

function mergeCopy(db: SqliteFile, theirs: VersionRecord, isVerified: boolean, change: Change): boolean {
  const own = rowOf(db, theirs.id);
  const outcome = mergeRows(own, theirs, isVerified);
  switch (outcome.action) {
    case "ignore":
      return false;
    case "end":
      return end(db, theirs.id, "reported", { change });
    case "combine": {
      // If both nodes have changed attributes, the result is a change of its own.
      const { details } = outcome;
      return update(db, theirs.id, { details }, "TRUE", details === theirs.details ? change : undefined);
    }
    case "offer": {
      const goneMs = outcome.state === "gone" ? theirs.goneMs : undefined;
      if (outcome.isRestored) removeFormerIncarnation(db, theirs);
      const state = STATES.indexOf(outcome.state);
      // A corrupt local copy may not parse as it was read, so `put` reads it again.
      if (!own || !isIntact(own)) return put(db, theirs, state, change, goneMs);
      const hasWon = putOver(db, own, theirs, state, change, goneMs);
      const arePublished = isVerified && isPublishedObject(own) && isPublishedObject({ state, size: theirs.sizeBytes });
      const hasGained = arePublished && keepLaterAttributes(db, theirs.id, hasWon ? own.details : theirs.details);
      return hasWon || hasGained;
    }
  }
}

function isPublishedObject({ state, size }: Pick<VersionRow, "state" | "size">): boolean {
  return state !== OPEN && isObjectSize(size);
}

/** Returns whether the stored copy has gained attributes from the one that has lost. That is a change of its own. */
function keepLaterAttributes(db: SqliteFile, id: string, loserDetails: string): boolean {
  if (!hasChangedAttributes(loserDetails)) return false;
  const details = withLaterAttributes(rowOf(db, id) as VersionRow, loserDetails);
  return details !== null && update(db, id, { details });
}

/** A restored version takes the place of its former row, which this node may still need to remove the bytes. */
function removeFormerIncarnation(db: SqliteFile, { id, details }: VersionRecord): void {
  const former = rowOf(db, id);
  if (former?.state !== GONE || former.removed === 1) return;
  if ((detailsOf(details).nonce ?? "") > (detailsOf(former.details).nonce ?? "")) noteCollectedBlobs(db, id);
}
