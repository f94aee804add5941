import * as v from "valibot";
import { count, integer, isTrue, listOf, mapOf, type Parsed, parserOf, text } from "../../../core/json.ts";

/** The messages by which nodes replicate metadata. Field names are part of the wire format. */

/** A version vector: for each series, the number of the last change that a node has. */
export type Vector = Readonly<Record<string, number>>;

/**
 * - `open`: pending. The upload is not complete, and the version is not visible.
 * - `live`: the current version, a noncurrent one, or a delete marker.
 * - `gone`: overwritten, deleted or expired. Its bytes are removed later.
 *
 * A version usually moves forward through these states. A gone one can become live again, for example if another node
 * has completed an upload that this one has ended. `model/metadata/store/merge-rule.ts` has the rules.
 */
export const VERSION_STATES = ["open", "live", "gone"] as const;
export type VersionState = (typeof VERSION_STATES)[number];

/** More series than any cluster has. Each start of a node that changes metadata adds one, until it is retired. */
const SERIES_MAX_COUNT = 100_000;

/** A part ends at this number of versions, or of characters in their details. */
export const CHANGES_PART_COUNT = 200;
export const CHANGES_PART_CHARS = 2 ** 20;

export const vector = mapOf(count(), SERIES_MAX_COUNT);
const versionId = v.pipe(text, v.regex(/^[0-9a-f]{32}$/));

export const VERSION_RECORD = v.object({
  id: versionId,
  bucket: text,
  name: text,
  state: v.picklist(VERSION_STATES),
  expiresMs: v.nullable(integer),
  sizeBytes: integer,
  /** JSON of `StoredDetails`. */
  details: text,
  /** The series and the number of the last change. */
  series: text,
  number: integer,
  /** When the version was deleted or overwritten. */
  goneMs: v.optional(integer),
});

/**
 * An object version or delete marker, as nodes exchange it. `id` begins with the start time of the upload.
 * `compareOrders` decides which of an object's versions is the later one.
 */
export type VersionRecord = Parsed<typeof VERSION_RECORD>;

/** The sender's metadata is incomplete: its database is new, was lost, or was restored. */
const lacksNames = isTrue;

/** A `candidate` is still copying the metadata, so nobody waits for it. */
const ROLES = ["member", "candidate"] as const;
export type Role = (typeof ROLES)[number];

const BALLOT = v.object({ number: integer, life: text });

/** Of two nodes that try to decide, only the one with the greater ballot can. */
export type Ballot = Parsed<typeof BALLOT>;

export function compareBallots(a: Ballot, b: Ballot): number {
  return a.number - b.number || (a.life < b.life ? -1 : Number(a.life > b.life));
}

const HEADER = v.object({
  /** The sender's incarnation: random, and new at each start. */
  life: text,
  /** The sender's write quorum, and the smallest quorum with which any member may have written. */
  quorum: integer,
  leastQuorum: integer,
  /** The sender's CASK_FILES_KEEP. */
  keepMs: v.optional(integer),
  /** The greatest ballot that the sender knows. */
  ballot: BALLOT,
  /** All nodes that the sender knows, except learners, by UUID. */
  roles: v.optional(mapOf(v.picklist(ROLES)), {}),
  /** Removed or resigned members that the sender counts as silent until its next full round. */
  removed: v.optional(v.array(text)),
  isComplete: isTrue,
  /** This header is on the sender's disk. In an answer, so is what it learned from the request's header. */
  isSaved: isTrue,
  /** Which nodes the sender reaches. */
  answers: v.optional(mapOf(v.boolean())),
  /** Who votes and who learns: see `Seats`. */
  seats: mapOf(integer),
  /** The sender's settings allow learners. */
  allowsLearners: v.optional(v.boolean()),
});

/** Whether each node responds, by UUID. A node is missing until that is known. */
export type Answers = Readonly<Record<string, boolean>>;

/** Part of each request and answer. */
export type Header = Parsed<typeof HEADER>;

const BOOKMARK = v.object({
  /** See `epochOf`. */
  epoch: text,
  /** The sender's version vector when it began the answer. */
  seen: vector,
  /** The answer is a full copy. */
  isWhole: v.boolean(),
  /** The last row that has arrived of each series. The receiver keeps this up to date. */
  reached: vector,
});

/** Lets the sender of an interrupted answer go on where it stopped. */
export type Bookmark = Parsed<typeof BOOKMARK>;

const CHANGES_REQUEST = v.object({
  /** UUID of the node that asks. */
  member: text,
  seen: vector,
  wallMs: integer,
  lacksNames,
  header: HEADER,
  /** Asks the receiver to run a read barrier before it answers. With `often`, it should keep renewing its leases. */
  wantsCurrent: v.optional(v.picklist(["once", "often"])),
  /** Asks for the rest of an earlier answer. The receiver may start over instead. */
  bookmark: v.optional(BOOKMARK),
});

export type ChangesRequest = Parsed<typeof CHANGES_REQUEST>;

export const PURGED_EVENTS_MAX_COUNT = 10_000;

/** The last purged event of one bucket and series. An empty bucket name stands for any bucket. */
export type PurgedEvents = readonly [bucket: string, stamp: string, timeMs: number];

const CHANGES_END = v.object({
  seen: vector,
  /** Versions that no longer exist had changes up to these numbers. */
  purged: vector,
  /** Only with `isComplete`. */
  purgedEvents: v.optional(listOf(v.tuple([text, text, integer]), SERIES_MAX_COUNT)),
  /** The answer has every version, because the requester may hold one that was purged everywhere else. */
  isComplete: isTrue,
  wallMs: integer,
  lacksNames,
  header: v.optional(HEADER),
  /** The version vector of the settled changes. It has only the entries that are behind `seen`. */
  settled: v.optional(vector),
  /** For each mark that the requester lacks, the series for which it stands. */
  retired: v.optional(mapOf(vector)),
  /** The sender settles no change without the requester, for the time of a lease. */
  hasLease: isTrue,
  /** The sender has each change that was settled before the request. */
  isCurrent: v.optional(v.boolean()),
  /** Another peer has shown the sender that it may be an old copy. */
  isInDoubt: v.optional(v.boolean()),
});

export type ChangesEnd = Omit<Parsed<typeof CHANGES_END>, "hasLease"> & { readonly hasLease?: boolean };

const ANNOUNCEMENT = v.object({
  /** UUID of the sender. */
  from: text,
  header: HEADER,
  /** The changes that the receiver must store and confirm. If omitted, it fetches all that the sender has. */
  seen: v.optional(vector),
  /** What is settled, where that is less than `seen`. */
  settled: v.optional(vector),
  /** The receiver's last known version vector, with only the entries that are behind `seen`. Sent with `versions`. */
  since: v.optional(vector),
  /** The changes after `since`, unless they are many. */
  versions: v.optional(listOf(VERSION_RECORD, CHANGES_PART_COUNT)),
  /** The sender stops, and gives its lease back. */
  isLeaving: isTrue,
  /** The receiver shall settle the changes before it confirms them. */
  wantsSettled: v.optional(v.boolean()),
  /** The receiver shall give back its lease from the sender. */
  wantsLeaseBack: v.optional(v.boolean()),
});

export type Announcement = Pick<Parsed<typeof ANNOUNCEMENT>, "from" | "header"> & Partial<Parsed<typeof ANNOUNCEMENT>>;

const CONFIRMATION = v.object({
  header: v.optional(HEADER),
  /** What the receiver has, where that is more than was announced. */
  seen: v.optional(vector),
  /** The number of nodes on which the receiver has settled the changes. */
  settledCopies: v.optional(integer),
  /** The receiver uses no lease that it asked for before this announcement arrived. */
  hasReturnedLease: v.optional(v.boolean()),
});

/** The answer to an announcement: all of it is on the receiver's disk. */
export type Confirmation = Partial<Parsed<typeof CONFIRMATION>>;

/** The rows that the requester lacks. The parts of an answer are one snapshot, and must be applied together. */
export interface ChangesPart {
  readonly versions: readonly VersionRecord[];
  /** In the first part of an answer that can be resumed. */
  readonly bookmark?: Bookmark;
  /** In the first part, if the answer continues at the request's bookmark. */
  readonly isResumed?: true;
  /** Only in the last part. */
  readonly end?: ChangesEnd;
}

/** `mayBypass` overrides GOVERNANCE retention. `onlyIf`: the version must be noncurrent, or the only one. */
const VERSION_CHANGE = v.variant("kind", [
  v.object({ kind: v.literal("destroy"), mayBypass: isTrue, onlyIf: v.exactOptional(v.picklist(["old", "alone"])) }),
  v.object({
    kind: v.literal("retention"),
    mayBypass: isTrue,
    retention: v.nullable(v.object({ mode: v.picklist(["GOVERNANCE", "COMPLIANCE"]), untilMs: integer })),
  }),
  v.object({ kind: v.literal("hold"), isOn: isTrue }),
]);

export type VersionChange = Parsed<typeof VERSION_CHANGE>;

export const EXCLUDED_ETAGS_MAX_COUNT = 100;
const UPDATED_RECORDS_MAX_COUNT = 1_000;

const CONDITIONAL_CHANGE = v.object({
  bucket: text,
  name: text,
  /** `absent`, `present`, or the object's ETag. */
  expected: text,
  /** If set, an unencrypted object with none of these ETags is accepted too. */
  excludedEtags: v.exactOptional(listOf(text, EXCLUDED_ETAGS_MAX_COUNT)),
  /** The pending version to make current; null to delete the object. */
  id: v.nullable(text),
  /** UUID of the node that received the upload. */
  from: text,
  /** For a deletion: the id of its marker. */
  markerId: v.exactOptional(versionId),
  /** Changes the version `id`. `expected` is then an impossible ETag. */
  ofVersion: v.exactOptional(VERSION_CHANGE),
  /**
   * Makes it the update of a record: these pending rows are published together, and `id` is one of them. `expected` is
   * then the record's revision.
   */
  recordIds: v.exactOptional(listOf(versionId, UPDATED_RECORDS_MAX_COUNT)),
  /** For a deletion: the name of the access key. */
  by: v.exactOptional(text),
  /** Another decider got it first, and has not evaluated it. */
  isPassedOn: v.exactOptional(v.literal(true)),
});

/** A write that takes effect only if the object's current version is the expected one. */
export type ConditionalChange = Parsed<typeof CONDITIONAL_CHANGE>;

/** A line may end with the version of a multipart upload, which lists up to 10,000 parts. */
export const CHANGES_LINE_MAX_BYTES = 8 * 2 ** 20;

/** Returns whether a node with the first vector has all changes of the second. */
export function covers(seen: Vector, other: Vector): boolean {
  return Object.entries(other).every(([series, number]) => (seen[series] ?? 0) >= number);
}

/** Returns the entries of a vector that are less than those of `seen`. Messages abbreviate vectors so. */
export function below(seen: Vector, other: Vector): Vector {
  const entries = Object.keys(seen).map((series) => [series, other[series] ?? 0] as const);
  return Object.fromEntries(entries.filter(([series, number]) => number < (seen[series] as number)));
}

/** Returns the vector that has the changes of both. */
export function joinVectors(a: Vector, b: Vector): Vector {
  const newer = Object.entries(b).filter(([series, number]) => number > (a[series] ?? 0));
  return newer.length === 0 ? a : { ...a, ...Object.fromEntries(newer) };
}

const malformed = (field: string) => `the list of metadata changes is malformed: ${field}`;

export const parseChangesRequest = parserOf(CHANGES_REQUEST, malformed);
export const parseConditionalChange = parserOf(CONDITIONAL_CHANGE, malformed);
export const parseAnnouncement = parserOf(ANNOUNCEMENT, malformed);
export const parseConfirmation = parserOf(CONFIRMATION, malformed);
export const parseChangesPart = parserOf(
  v.object({
    versions: listOf(VERSION_RECORD, CHANGES_PART_COUNT),
    bookmark: v.exactOptional(BOOKMARK),
    isResumed: v.exactOptional(v.literal(true)),
    end: v.exactOptional(CHANGES_END),
  }),
  malformed,
);
