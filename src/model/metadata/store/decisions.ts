/** Evaluates conditional writes and stores their Paxos proposal, both in one transaction. */

import {
  etagOf,
  exactVersionCondition,
  isDeleteMarker,
  isExpired,
  type ObjectDetails,
  type ObjectVersion,
  type Order,
  type Rule,
  SYSTEM_BUCKET,
  type Version,
} from "../object-version.ts";
import { type Ballot, compareBallots, type VersionChange } from "../protocol/replication-protocol.ts";
import { deletionsOf, hasMissedDeletion } from "./bucket-deletions.ts";
import { isFencedOff } from "./bucket-fence.ts";
import { lastPublishedMs, markIfOutlived, publishable, publishOrdered } from "./changes.ts";
import { newStamp } from "./events/stamps.ts";
import { decodeDetails, decodeVersion, encodeDetails, liveColumnsOf, markerOf } from "./format/codec.ts";
import { publishedDetails, readingsToStore } from "./format/details-updates.ts";
import { LIVE, type NewVersion } from "./format/stored-row.ts";
import { isExactly } from "./lists.ts";
import { LOWEST_ORDER, orderAfter } from "./order.ts";
import { rowsOfUpdate } from "./record-updates.ts";
import { put, rowOf, update } from "./rows.ts";
import type { SqliteFile } from "./sqlite-file.ts";
import type { Change } from "./version-vectors.ts";
import { amend, amended } from "./versions/amendments.ts";
import { latestVersionOf } from "./versions/current-version.ts";
import { versioningDetailsFor } from "./versions/versioning.ts";

/** The id of the single row that holds the proposal. Replication keeps its greatest value (see `isGreater`). */
export const PROPOSAL_ID = "00000000000070726f706f73616c0000";

/** The `expected` of a change to an existing version that does not depend on its tags or its ACL. */
export const ANY_STATE = "version";

/** A proposal takes no further changes when their details have so many characters. */
const PROPOSAL_MAX_CHARS = 2 ** 20;

/** A decider that was overtaken can learn what became of its proposal until so many later ones are made. */
const PROPOSERS_MAX_COUNT = 16;

/** A write that takes effect only if the object's current version is the expected one. */
export interface Condition {
  readonly bucket: string;
  readonly name: string;
  /** `absent`, `present`, the ETag as stored in the row, or a result of `exactVersionCondition`. */
  readonly expected: string;
  /** If set, an unencrypted object with none of these ETags is accepted too. */
  readonly excludedEtags?: readonly string[] | undefined;
  /** The id of the pending version to publish, or a new id for a delete marker. */
  readonly id: string;
  readonly isDeletion: boolean;
  /**
   * If set, the existing version `id` is permanently deleted or gets another lock. `expected` is then `ANY_STATE` or
   * exact.
   */
  readonly ofVersion?: VersionChange | undefined;
  /** If set, the write is a `RecordUpdate`. */
  readonly recordIds?: readonly string[] | undefined;
  /** The name of the access key that deletes. */
  readonly by?: string | undefined;
  /** Whether the bucket has versioning. */
  readonly isOfHistory?: boolean;
  /** The bucket's TTL, and the time until which objects have certainly expired. */
  readonly rule: Rule;
  readonly expiredMs: number;
}

/**
 * `repeated`: the write has taken effect before. `ended`: its upload was aborted, or its bucket is deleted. `etag`,
 * `refusal`: it is refused.
 */
export type Verdict = "done" | "repeated" | "ended" | { readonly etag: string | null } | { readonly refusal: string };

/** A batch of writes that stay invisible until the proposal is chosen. */
interface Proposal {
  /** Counts the proposals that were chosen before this one. */
  readonly slot: number;
  readonly isChosen: boolean;
  readonly ballot: Ballot;
  /** `Ballot.life` of the deciders that made this proposal and the last ones before it, the latest first. */
  readonly proposers?: readonly string[] | undefined;
  readonly rows: readonly NewVersion[];
  /** The new rows of existing versions that are deleted or get another lock. */
  readonly amended?: readonly NewVersion[];
}

interface Proposed {
  readonly verdicts: readonly Verdict[];
  readonly slot: number;
}

/** An object's state after the earlier writes of the proposal that is being built. */
interface Current {
  readonly version: ObjectVersion | null;
  readonly order: Order;
  readonly publishedMs: number;
}

export function hasOpenProposal(db: SqliteFile): boolean {
  return proposalIn(db)?.isChosen === false;
}

/** Whether choosing the open proposal would add or change rows in a bucket. */
export function proposesRowsIn(db: SqliteFile, bucket: string): boolean {
  const { rows = [], amended: changed = [] } = proposalIn(db) ?? {};
  return [...rows, ...changed].some((row) => row.bucket === bucket);
}

/** Whether the open proposal has records, or objects that have missed a deletion of their bucket and so need a mark. */
export function mayChoosingChangeRecords(db: SqliteFile): boolean {
  const { rows = [], amended: changed = [] } = proposalIn(db) ?? {};
  return [...rows, ...changed].some((row) => row.bucket === SYSTEM_BUCKET || needsMark(db, row));
}

function needsMark(db: SqliteFile, row: NewVersion): boolean {
  return hasMissedDeletion(deletionsOf(db, row.bucket), row);
}

/** Returns the number of the open proposal, or null. */
export function openSlot(db: SqliteFile): number | null {
  const proposal = proposalIn(db);
  return proposal && !proposal.isChosen ? proposal.slot : null;
}

/** Returns whose proposal was chosen in a slot, or undefined if this node does not know. */
export function proposerOf(db: SqliteFile, slot: number): string | undefined {
  const last = proposalIn(db);
  return last && (last.slot > slot || last.isChosen) ? last.proposers?.[last.slot - slot] : undefined;
}

function proposalIn(db: SqliteFile): Proposal | undefined {
  const row = rowOf(db, PROPOSAL_ID);
  return row && decodeProposal(db.checked(() => decodeDetails(row.details)));
}

function decodeProposal({ metadata }: ObjectDetails): Proposal {
  return JSON.parse(metadata["proposal"] ?? "");
}

/**
 * Evaluates the first conditions in turn, and proposes the changes of those that hold. Evaluates none while
 * another proposal is open. Without a ballot, the changes are made at once.
 */
export function propose(db: SqliteFile, conditions: readonly Condition[], ballot: Ballot | null): Proposed {
  const last = proposalIn(db);
  const slot = (last?.slot ?? -1) + 1;
  if (last?.isChosen === false) return { verdicts: [], slot };
  const current = new Map<string, Current>();
  const verdicts: Verdict[] = [];
  const rows: NewVersion[] = [];
  const changed: NewVersion[] = [];
  let chars = 0;
  for (const condition of conditions) {
    const { id, bucket, name, expected, ofVersion, recordIds, expiredMs } = condition;
    const path = `${bucket}/${name}`;
    if (chars > PROPOSAL_MAX_CHARS || mustWait(condition, conditions.slice(0, verdicts.length))) break;
    if (recordIds) {
      const records = rowsOfUpdate(db, { name, expected, recordIds });
      verdicts.push(records ? "done" : { refusal: "the record has changed" });
      for (const record of records ?? []) {
        rows.push(record);
        chars += record.details.length;
      }
      continue;
    }
    const examined = () => current.get(path) ?? currentOf(latestVersionOf(db, bucket, name));
    const isTaken = rows.some((row) => row.id === id);
    const result = ofVersion
      ? (refusalOfChanged(db, condition) ?? amended(db, id, ofVersion, expiredMs, condition.by))
      : (refusalOf(condition, examined()) ?? (isTaken ? "ended" : rowFor(db, condition, examined(), ballot)));
    verdicts.push(isRow(result) ? "done" : result);
    if (!isRow(result)) continue;
    (ofVersion ? changed : rows).push(result);
    chars += result.details.length;
    if (!ofVersion) current.set(path, currentOf(decodeVersion(liveColumnsOf(result, db.nowMs))));
  }
  const changes = { rows, ...(changed.length > 0 && { amended: changed }) };
  if (!ballot) carryOut(db, changes);
  else if (verdicts.includes("done")) {
    const proposers = [ballot.life, ...(last?.proposers ?? [])].slice(0, PROPOSERS_MAX_COUNT);
    storeProposal(db, { slot, isChosen: false, ballot, proposers, ...changes });
  }
  return { verdicts, slot };
}

/**
 * Whether a write could depend on an earlier one of the same proposal, which is not in the table yet. Deleting
 * noncurrent versions makes no other one current, so lifecycle deletions need not wait for each other.
 */
function mustWait(condition: Condition, earlier: readonly Condition[]): boolean {
  const onlyIf = ({ ofVersion }: Condition) => (ofVersion?.kind === "destroy" ? ofVersion.onlyIf : undefined);
  return earlier.some((other) => {
    if (other.bucket !== condition.bucket || other.name !== condition.name) return false;
    if (condition.recordIds) return true;
    if (!other.ofVersion || !condition.ofVersion) return other.ofVersion !== condition.ofVersion;
    return other.id === condition.id || onlyIf(other) !== onlyIf(condition);
  });
}

function carryOut(db: SqliteFile, { rows, amended: changed = [] }: Pick<Proposal, "rows" | "amended">): void {
  for (const row of rows) publishOrdered(db, row);
  for (const row of changed) amend(db, row);
  // The deletion may have arrived since the row was proposed.
  for (const row of rows) if (needsMark(db, row)) markIfOutlived(db, row);
}

/** Orders the new row right after the examined one, so that it supersedes no write that this node has not seen. */
function rowFor(db: SqliteFile, condition: Condition, examined: Current, ballot: Ballot | null): NewVersion | "ended" {
  const { id, bucket, name, isDeletion } = condition;
  const row = isDeletion ? markerOf({ id, bucket, name }, condition.by) : publishable(db, id);
  if (!row || row.bucket !== bucket || row.name !== name || isFencedOff(db, row)) return "ended";
  const order = ballot ? orderAfter(examined.order) : undefined;
  const atMs = Math.max(db.nowMs, examined.publishedMs + 1, lastPublishedMs(db, bucket, name) + 1);
  // The stamp is part of the proposal, because several deciders may choose that, and all must report the same event.
  const eventStamp = newStamp(db, bucket);
  const publication = {
    atMs,
    order,
    ...versioningDetailsFor(db, row),
    clockReadingsMs: readingsToStore(db, atMs),
    eventStamp,
  };
  return { ...row, details: publishedDetails(row, publication) };
}

/** Proposes the rows of the open proposal with another ballot. They may have been chosen already. */
export function proposeAgain(db: SqliteFile, ballot: Ballot): void {
  const proposal = proposalIn(db);
  if (proposal?.isChosen === false) storeProposal(db, { ...proposal, ballot });
}

/**
 * Publishes the rows of the proposal that a majority has accepted. Returns false if another one has replaced it.
 * Without a ballot, any open proposal counts.
 */
export function choose(db: SqliteFile, ballot: Ballot | null): boolean {
  const proposal = proposalIn(db);
  if (!proposal || proposal.isChosen || (ballot && compareBallots(ballot, proposal.ballot) !== 0)) return false;
  carryOut(db, proposal);
  const { slot, proposers } = proposal;
  storeProposal(db, { slot, isChosen: true, ballot: proposal.ballot, proposers, rows: [] });
  return true;
}

/** Stores the row of a proposal, if that is greater than the one that this node has. Returns whether it is. */
export function mergeProposal(db: SqliteFile, row: NewVersion, change?: Change): boolean {
  const own = proposalIn(db);
  const { details } = row;
  if (!isGreater(decodeProposal(decodeDetails(details)), own)) return false;
  return own ? update(db, row.id, { details }, "TRUE", change) : put(db, row, LIVE, change);
}

function storeProposal(db: SqliteFile, proposal: Proposal): void {
  const details = encodeDetails({ parts: [], modifiedMs: 0, metadata: { proposal: JSON.stringify(proposal) } });
  const row = { id: PROPOSAL_ID, bucket: SYSTEM_BUCKET, name: "proposal", expiresMs: null, sizeBytes: 0, details };
  mergeProposal(db, { ...row, details: publishedDetails(row, { atMs: db.nowMs }) });
}

function isGreater(a: Proposal, b: Proposal | undefined): boolean {
  return !b || (a.slot - b.slot || Number(a.isChosen) - Number(b.isChosen) || compareBallots(a.ballot, b.ballot)) > 0;
}

function isRow(result: Verdict | NewVersion): result is NewVersion {
  return typeof result === "object" && "id" in result;
}

/** A key without rows gets the lowest order, so that any write that is still on its way wins. */
function currentOf(top: Version | null): Current {
  if (!top) return { version: null, order: LOWEST_ORDER, publishedMs: 0 };
  return { version: isDeleteMarker(top) ? null : top, order: top.publication.order, publishedMs: top.publication.atMs };
}

function refusalOfChanged(db: SqliteFile, { id, expected }: Condition): Verdict | undefined {
  return expected === ANY_STATE || isExactly(db, id, expected) ? undefined : { refusal: "the version has changed" };
}

/** Returns undefined if the condition holds. */
function refusalOf({ id, expected, excludedEtags, rule, expiredMs }: Condition, current: Current): Verdict | undefined {
  const object = current.version && !isExpired(current.version, rule, expiredMs) ? current.version : null;
  if (object?.id === id) return "repeated"; // the client repeats a request whose result it did not get
  // The row of an encrypted object does not have the ETag that clients know.
  if (excludedEtags && object && !object.details.encryption && !excludedEtags.includes(etagOf(object)))
    return undefined;
  const etag = object && etagOf(object);
  const holds = object ? [etag, "present", exactVersionCondition(object)].includes(expected) : expected === "absent";
  return holds ? undefined : { etag };
}
