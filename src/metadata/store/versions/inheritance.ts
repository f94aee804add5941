/**
 * Passes changes of the ACL and the tags on to the versions that inherit them.
 *
 * Two kinds of upload take an attribute from the version that they replace. An upload to a public place without an ACL
 * stays private if that version is private, and a copy of an object onto itself keeps its tags. The upload reads the
 * attribute before it is published, and another node may change it in between. That change is acknowledged, but lands on
 * a version that is replaced a moment later. In either serial order of the two requests, the new version would have it.
 *
 * Neither request can notice the other without further round trips. So the new version, the *heir*, records the time of the
 * last change that it has seen (`ObjectDetails.inherits`), and any node that has both rows hands later changes to it. The
 * heir gets them with their original time, as if the client had changed the heir itself. That has three consequences:
 *
 * - The result does not depend on the order in which a node learns of the rows, and nodes that pass on the same change agree.
 *   Nodes of older releases receive it as an ordinary change.
 * - Without an overlap, a live heir gets nothing, because it has seen everything. Deleting or purging an earlier version
 *   therefore never changes an heir.
 * - A later change of the heir's own attribute wins, as the last writer always does.
 */

import { attributeSinceMs, type ObjectAttributes } from "../../object-version.ts";
import { isIntact } from "../checksum.ts";
import { decodeHistory, isObjectSize, type RowHistory } from "../codec.ts";
import { updatedDetails } from "../details-updates.ts";
import { lastRows } from "../lists.ts";
import { update } from "../rows.ts";
import type { SqliteFile } from "../sqlite-file.ts";
import { GONE, type NewVersion, type RankedRow } from "../stored-row.ts";
import { CURRENT, ENDED, neighborsOf, OLD, PAST_RANK } from "./key-rows.ts";

type Attribute = keyof ObjectAttributes;

const ATTRIBUTES: readonly Attribute[] = ["acl", "tags"];

/** At most so many versions that were deleted by their id may lie between a version and its heir. */
const PASSED_OVER_MAX_COUNT = 32;

/** Matches the details of every row that inherits or has anything to pass on, so that all others need no query. */
const MAY_BE_CONCERNED = /"inherits":|"changedAsCurrentMs":|"acl":"private"/;

/**
 * The value of `Inheritance.acl` for an upload that looks at its object now. Ended versions count, because it has seen them.
 * A change by version id does not: it may be later than a change of the current version that this node still lacks.
 */
export function lastAclChangeMs(db: SqliteFile, bucket: string, name: string): number {
  const versions = db.checked(() => lastRows(db, bucket, name).map((row) => decodeHistory(row)));
  const timesMs = versions.flatMap((version) => [
    attributeSinceMs({ ...version, attributeTimesMs: undefined }, "acl"),
    inheritableChangeMs(version, "acl"),
  ]);
  return Math.max(0, ...timesMs);
}

/**
 * Must follow each publication and each merge. A change on this node needs none, because the current version has no heir. It
 * continues only while heirs change, so its work is limited by the number of uploads that have overlapped the change.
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
    const own = decodeHistory({ id: heir.id, details });
    const seenMs = own.details.inherits?.[attribute];
    const changeMs = inheritableChangeMs(source, attribute);
    if (seenMs === undefined || changeMs <= Math.max(seenMs, own.attributeTimesMs?.[attribute] ?? 0)) continue;
    // With suspended versioning, the predecessor can become current again long after its heir has ended. A change that is
    // made then must not publish the heir, which a rollback can bring back.
    if (attribute === "acl" && heir.state === GONE && source.details.acl !== "private") continue;
    details = updatedDetails(
      { ...heir, details },
      {
        [attribute]: attribute === "acl" ? inheritedAcl(source.details) : source.details.tags,
        setMs: { ...own.attributeTimesMs, [attribute]: changeMs },
        changedAsCurrentMs: Math.max(changeMs, own.details.changedAsCurrentMs ?? 0),
      },
    );
  }
  if (details === heir.details) return undefined;
  update(db, heir.id, { details });
  return { ...heir, details };
}

/** Only "private" is inherited. Otherwise the bucket's settings apply to the new version. */
export function inheritedAcl(replaced: ObjectAttributes | undefined): ObjectAttributes["acl"] {
  return replaced?.acl === "private" ? "private" : undefined;
}

/** Returns when a version got the value of an attribute, or 0 if its heirs must not get that value. */
function inheritableChangeMs(version: RowHistory, attribute: Attribute): number {
  const { details, publication, attributeTimesMs } = version;
  const setMs = attributeTimesMs?.[attribute];
  // A client that changes a noncurrent version by its id means only that version.
  if (setMs !== undefined) return setMs <= (details.changedAsCurrentMs ?? 0) ? setMs : 0;
  // A version can also be private from its publication on, as after a rollback. The opposite is never inferred: only a
  // client's own PutObjectAcl makes an heir public. Rows that a restore, an import or a rebuild inserts into the past
  // have overlapped nothing.
  const isOfRequest = publication.eventStamp !== undefined && publication.restoreReadingsMs === undefined;
  return attribute === "acl" && details.acl === "private" && isOfRequest ? attributeSinceMs(version, attribute) : 0;
}

function hasAnythingToPassOn(row: RankedRow): boolean {
  const version = decodeHistory(row);
  return version.ending === undefined && ATTRIBUTES.some((attribute) => inheritableChangeMs(version, attribute) > 0);
}

/** Returns the version or delete marker next to a row. Those that have expired or were deleted by their id don't count. */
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
