/**
 * Passes the ACL `private` and changes of the tags on to the versions that inherit them.
 *
 * Two kinds of upload take an attribute from the version that they replace. An upload to a public place without an ACL
 * stays private if that version is private, and a copy of an object onto itself keeps its tags. The upload reads the
 * attribute before it is published, and another node may change it in between. That change is acknowledged, but lands
 * on a version that is replaced a moment later. In either serial order of the two requests, the new version would have
 * it.
 *
 * Neither request can notice the other without further round trips. So the new version, the *heir*, records the time of
 * the last change that it has seen (`ObjectDetails.inherits`), and any node that has both rows hands later changes to
 * it. The heir gets them with their original time, as if the client had changed the heir itself. That has three
 * consequences:
 *
 * - The result does not depend on the order in which a node learns of the rows, and nodes that pass on the same change
 *   agree.
 * - Without an overlap, a live heir gets nothing, because it has seen everything. Deleting or purging an earlier
 *   version therefore never changes an heir.
 * - A later change of the heir's own attribute wins, as the last writer always does.
 *
 * No other ACL is passed on. A `public-read` may arrive long after its request has failed, from a node that had
 * crashed, and would then publish content that its client never saw. For the same reason, no later change of the
 * earlier version takes its `private` back. So an upload that overlaps the publication of a private object may stay
 * private.
 */

import { attributeSinceMs, madePrivateMs, type ObjectAttributes } from "../../object-version.ts";
import { isIntact } from "../format/checksum.ts";
import { decodeHistory, isObjectSize, type RowHistory } from "../format/codec.ts";
import { updatedDetails } from "../format/details-updates.ts";
import type { NewVersion, RankedRow, StoredDetails } from "../format/stored-row.ts";
import { lastRows } from "../lists.ts";
import { update } from "../rows.ts";
import type { SqliteFile } from "../sqlite-file.ts";
import { CURRENT, ENDED, neighborsOf, OLD, PAST_RANK } from "./key-rows.ts";

type Attribute = keyof ObjectAttributes;

const ATTRIBUTES: readonly Attribute[] = ["acl", "tags"];

/** At most so many versions that were deleted by their id may lie between a version and its heir. */
const PASSED_OVER_MAX_COUNT = 32;

/** Matches the details of every row that inherits or has anything to pass on, so that all others need no query. */
const MAY_BE_CONCERNED = /"inherits":|"changedAsCurrentMs":|"privateMs":|"acl":"private"/;

/**
 * The value of `Inheritance.acl` for an upload that looks at its object now. Ended versions count, because it has seen
 * them. A change by version id does not: it may be later than a change of the current version that this node still
 * lacks.
 */
export function lastAclChangeMs(db: SqliteFile, bucket: string, name: string): number {
  const versions = db.checked(() => lastRows(db, bucket, name).map((row) => decodeHistory(row)));
  const timesMs = versions.flatMap((version) => [
    attributeSinceMs({ ...version, attributeTimesMs: undefined }, "acl"),
    changedAsCurrentMs(version, "acl") ?? 0,
    inheritableChangeMs(version, "acl"),
  ]);
  return Math.max(0, ...timesMs);
}

/**
 * Must follow each publication and each merge. A change on this node needs none, because the current version has no
 * heir. It continues only while heirs change, so its work is limited by the number of uploads that have overlapped the
 * change.
 */
export function applyInheritance(db: SqliteFile, { id, details }: Pick<NewVersion, "id" | "details">): void {
  if (!MAY_BE_CONCERNED.test(details)) return;
  let row = rankedRowOf(db, id);
  if (!row || !isIntactObject(row)) return;
  if (decodeHistory(row).details.inherits) {
    const predecessor = neighborOf(db, row, "earlier");
    if (predecessor) row = passOn(db, predecessor, row) ?? row;
  }
  while (row && hasAnythingToPassOn(row)) {
    const successor = neighborOf(db, row, "later");
    row = successor && passOn(db, row, successor);
  }
}

/** Returns the heir's new row, or undefined if it stays as it is. */
function passOn(db: SqliteFile, predecessor: RankedRow, heir: RankedRow): RankedRow | undefined {
  if (!isIntactObject(predecessor) || !isIntactObject(heir)) return undefined;
  const source = decodeHistory(predecessor);
  let { details } = heir;
  for (const attribute of ATTRIBUTES) {
    const changes = changesToInherit(source, decodeHistory({ id: heir.id, details }), attribute);
    if (changes) details = updatedDetails({ ...heir, details }, changes);
  }
  if (details === heir.details) return undefined;
  update(db, heir.id, { details });
  return { ...heir, details };
}

function changesToInherit(
  source: RowHistory,
  heir: RowHistory,
  attribute: Attribute,
): Partial<StoredDetails> | undefined {
  const seenMs = heir.details.inherits?.[attribute];
  const changeMs = inheritableChangeMs(source, attribute);
  if (seenMs === undefined || changeMs <= seenMs) return undefined;
  if (changeMs <= (heir.attributeTimesMs?.[attribute] ?? 0)) {
    // The heir keeps its own ACL. But a client may have set that by version id, which must not keep `private` from the
    // next heir.
    const isNews = attribute === "acl" && changeMs > madePrivateMs(heir.details, heir.attributeTimesMs);
    return isNews ? { privateMs: changeMs } : undefined;
  }
  return {
    [attribute]: attribute === "acl" ? "private" : source.details.tags,
    setMs: { ...heir.attributeTimesMs, [attribute]: changeMs },
    changedAsCurrentMs: Math.max(changeMs, heir.details.changedAsCurrentMs ?? 0),
  };
}

/** Only "private" is inherited. Otherwise the bucket's settings apply to the new version. */
export function inheritedAcl(replaced: ObjectAttributes | undefined): ObjectAttributes["acl"] {
  return replaced?.acl === "private" ? "private" : undefined;
}

/** Returns when a version got its tags or the ACL `private`, or 0 if its heirs get nothing from it. */
function inheritableChangeMs(version: RowHistory, attribute: Attribute): number {
  if (attribute === "tags") return changedAsCurrentMs(version, attribute) ?? 0;
  const { details, publication, attributeTimesMs } = version;
  if (attributeTimesMs?.acl !== undefined) return madePrivateMs(details, attributeTimesMs);
  // A version can also be private from its publication on, as after a rollback. Rows that a restore, an import or a
  // rebuild inserts into the past have overlapped nothing.
  const isOfRequest = publication.eventStamp !== undefined && publication.restoreReadingsMs === undefined;
  return details.acl === "private" && isOfRequest ? attributeSinceMs(version, attribute) : 0;
}

/**
 * Returns the time of an attribute's last change, unless a client made that to a noncurrent version and so meant only
 * that.
 */
function changedAsCurrentMs({ details, attributeTimesMs }: RowHistory, attribute: Attribute): number | undefined {
  const setMs = attributeTimesMs?.[attribute];
  return setMs !== undefined && setMs <= (details.changedAsCurrentMs ?? 0) ? setMs : undefined;
}

function hasAnythingToPassOn(row: RankedRow): boolean {
  const version = decodeHistory(row);
  return version.ending === undefined && ATTRIBUTES.some((attribute) => inheritableChangeMs(version, attribute) > 0);
}

/**
 * Returns the version or delete marker next to a row. Those that have expired or were deleted by their id don't count.
 */
function neighborOf(db: SqliteFile, row: RankedRow, side: "earlier" | "later"): RankedRow | undefined {
  let count = 0;
  for (const neighbor of neighborsOf(db, [CURRENT, OLD, ENDED], row, side)) {
    if (!isIntact(neighbor) || decodeHistory(neighbor).ending === undefined) return neighbor;
    if (++count > PASSED_OVER_MAX_COUNT) break;
  }
  return undefined;
}

function rankedRowOf(db: SqliteFile, id: string): RankedRow | undefined {
  return db.get<RankedRow>(`SELECT *, ${PAST_RANK} AS rank FROM versions WHERE id = ?`, id);
}

function isIntactObject(row: RankedRow): boolean {
  return isObjectSize(row.size) && isIntact(row);
}
