/**
 * Decides between two copies of the same row. All nodes must reach the same result in whatever order the copies arrive,
 * and that includes nodes of the last release, so these rules are part of the protocol. The functions here are pure,
 * and `merge.ts` carries out their results. Which of an object's different rows is current is decided by `order.ts`.
 */

import { isProtected, madePrivateMs, type Publication } from "../object-version.ts";
import type { VersionRecord, VersionState } from "../protocol/replication-protocol.ts";
import { isIntact, isPlausible } from "./format/checksum.ts";
import { decodeHistory, kindOfSize, type RowHistory } from "./format/codec.ts";
import { MUTABLE_ATTRIBUTES, type MutableAttribute, withAttributesFrom } from "./format/details-updates.ts";
import { type CheckedColumns, GONE, LIVE, NONCURRENT, OPEN, STATES, type VersionRow } from "./format/stored-row.ts";
import { compareTexts } from "./order.ts";

export type MergeOutcome =
  /** The local copy stays as it is. */
  | { readonly action: "ignore" }
  /** The local copy ends, and keeps its details. */
  | { readonly action: "end" }
  /** The local copy gets these details, which have the later value of each attribute. */
  | { readonly action: "combine"; readonly details: string }
  /** The peer's copy is stored in this state, if there is no local copy or it `supersedes` that. */
  | { readonly action: "offer"; readonly state: VersionState; readonly isRestored: boolean };

/** Returns what a peer's copy does to the local one. `isVerified` says whether the peer's copy matches its checksum. */
export function mergeRows(own: VersionRow | undefined, theirs: VersionRecord, isVerified: boolean): MergeOutcome {
  const isDeletion = theirs.state === "gone" && kindOfSize(theirs.sizeBytes) !== "abortedUpload";

  // A corrupt row never replaces a published one, but its deletion still counts. If there is no published row, a
  // corrupt one is better than "absent" until anti-entropy repairs it.
  if (!isVerified) {
    if (own && own.state !== OPEN) return { action: isDeletion ? "end" : "ignore" };
    if (!isPlausible(theirs)) return { action: "ignore" };
  }

  // A node from before versioning ends all noncurrent versions when it joins. Only a dated end passes their protection.
  const history = decodeHistory(theirs);
  const isFalseEnd = isDeletion && isProtected(history.details) && history.ending?.atMs === undefined;
  const state = isFalseEnd ? "live" : theirs.state;

  // One node may have changed the tags while another has changed the ACL. Neither copy may then win as a whole.
  const areBothLive = own && STATES[own.state] === "live" && state === "live";
  if (areBothLive && history.attributeTimesMs && isIntact(own) && isSamePublication(decodeHistory(own), history)) {
    const details = mergedDetails(own, theirs.details);
    if (details !== own.details) return { action: "combine", details };
  }

  return { action: "offer", state, isRestored: Boolean(history.details.nonce) };
}

/** The columns by which two copies of a row compete. */
export type RowCopy = Pick<VersionRow, "id" | "state" | "changed_ms" | "size" | "details">;

/**
 * Whether an offered copy of a row replaces the stored one. The first difference decides, and a tie changes nothing.
 */
export function supersedes(offered: RowCopy, stored: RowCopy): boolean {
  const a = progressOf(offered);
  const b = progressOf(stored);
  const difference =
    // A restore may reuse the id of a deleted version. The restored row has a greater nonce (`versions/nonces.ts`).
    compareTexts(a.nonce, b.nonce) ||
    // Nothing undoes a change of the object lock, not even a second completion of a multipart upload.
    a.lockChangedMs - b.lockChangedMs ||
    // The publication counts before the state, so an end wins only if its node knew the latest publication.
    a.publishedMs - b.publishedMs ||
    // Two nodes may publish a row in the same millisecond. All must keep the same stamp, or a cursor could miss both.
    compareTexts(a.publicationStamp, b.publicationStamp) ||
    // The state counts before the attributes, so changing one never brings a deleted version back.
    a.state - b.state ||
    a.aclChangedMs - b.aclChangedMs ||
    a.tagsChangedMs - b.tagsChangedMs ||
    a.downloadedMs - b.downloadedMs ||
    // Of two ends, the earlier one counts.
    b.goneMs - a.goneMs ||
    compareTexts(a.endingStamp, b.endingStamp);
  if (difference > 0) return true;
  if (a.state !== OPEN || b.state !== OPEN) return false;

  // A pending multipart upload may be completed several times. Any completion beats none, because the node on which
  // the upload began may have clock skew.
  const completion =
    Number(a.isCompleted) - Number(b.isCompleted) || a.modifiedMs - b.modifiedMs || offered.size - stored.size;
  return completion > 0;
}

function progressOf(copy: RowCopy) {
  const { details, publication, ending, attributeTimesMs, downloadedMs } = decodeHistory(copy);
  const kind = kindOfSize(copy.size);
  const wasPublished = copy.state !== OPEN && kind !== "abortedUpload";
  return {
    nonce: details.nonce ?? "",
    lockChangedMs: Math.max(attributeTimesMs?.retention ?? 0, attributeTimesMs?.legalHold ?? 0),
    publishedMs: wasPublished ? mergedTimeOf(publication) : 0,
    publicationStamp: publication.eventStamp,
    // Each node computes for itself which versions are noncurrent.
    state: copy.state === NONCURRENT ? LIVE : copy.state,
    aclChangedMs: attributeTimesMs?.acl ?? 0,
    tagsChangedMs: attributeTimesMs?.tags ?? 0,
    downloadedMs: downloadedMs ?? 0,
    goneMs: copy.state === GONE ? copy.changed_ms : 0,
    endingStamp: ending?.eventStamp,
    isCompleted: kind !== "unfinishedUpload",
    modifiedMs: details.modifiedMs ?? 0,
  };
}

/** Returns the time that the merge compares. Without a recorded time, a publication only beats unpublished copies. */
export function mergedTimeOf({ isRecorded, atMs }: Publication): number {
  return isRecorded ? atMs : 1;
}

function isSamePublication(a: RowHistory, b: RowHistory): boolean {
  return (
    a.publication.atMs === b.publication.atMs &&
    a.publication.eventStamp === b.publication.eventStamp &&
    a.details.nonce === b.details.nonce
  );
}

/** Merges a peer's details into those of an intact, published row. For each attribute, the last writer wins. */
export function mergedDetails(row: CheckedColumns, theirDetails: string): string {
  const own = decodeHistory(row);
  const theirs = decodeHistory({ id: row.id, details: theirDetails });
  return withAttributesFrom(row, (attribute) => lastWriterOf(attribute, own, theirs), {
    usedMs: laterOf(own.downloadedMs, theirs.downloadedMs),
    changedAsCurrentMs: laterOf(own.details.changedAsCurrentMs, theirs.details.changedAsCurrentMs),
    privateMs: madePrivateMs(theirs.details, theirs.attributeTimesMs),
  });
}

/**
 * Returns the details of the copy that has won as a whole, with the ACL and the tags of the other copy where those were
 * set later. Returns null if the winner lacks nothing. Both copies must be intact and published.
 *
 * A copy wins as a whole because it has ended or was published again, which says nothing about its attributes. If it
 * dropped them, an acknowledged PutObjectAcl would be lost to a repeated completion, or to an overwrite, whose new
 * version inherits from the ended one.
 */
export function withLaterAttributes(winner: CheckedColumns, loserDetails: string): string | null {
  const own = decodeHistory(winner);
  const lost = decodeHistory({ id: winner.id, details: loserDetails });
  const isLater = (attribute: MutableAttribute) =>
    (attribute === "acl" || attribute === "tags") &&
    (lost.attributeTimesMs?.[attribute] ?? 0) > (own.attributeTimesMs?.[attribute] ?? 0);
  const privateMs = madePrivateMs(lost.details, lost.attributeTimesMs);
  const lacksAnything =
    MUTABLE_ATTRIBUTES.some(isLater) || privateMs > madePrivateMs(own.details, own.attributeTimesMs);
  if (own.details.nonce !== lost.details.nonce || !lacksAnything) return null;
  return withAttributesFrom(winner, (attribute) => (isLater(attribute) ? lost : own), {
    usedMs: own.downloadedMs,
    changedAsCurrentMs: laterOf(own.details.changedAsCurrentMs, lost.details.changedAsCurrentMs),
    privateMs,
  });
}

function laterOf(aMs = 0, bMs = 0): number | undefined {
  return Math.max(aMs, bMs) || undefined;
}

/** If both changes have the same time, the greater value wins, so that all nodes choose alike. */
function lastWriterOf(attribute: MutableAttribute, a: RowHistory, b: RowHistory): RowHistory {
  const timeIn = (copy: RowHistory) => copy.attributeTimesMs?.[attribute] ?? 0;
  const valueIn = (copy: RowHistory) => String(JSON.stringify(copy.details[attribute]));
  const difference = timeIn(a) - timeIn(b) || compareTexts(valueIn(a), valueIn(b));
  return difference >= 0 ? a : b;
}
