import * as v from "valibot";
import { count, integer, isTrue, listOf, mapOf, type Parsed, parserOf, text } from "../core/json.ts";

/** Requests by which nodes compare their directories of files, for both sides. */

/** For each series of changes, the number of the last one that a node has seen. */
export type Vector = Readonly<Record<string, number>>;

/**
 * - `open`: the upload is not complete, and the name does not show it.
 * - `live`: the name may show it. Old versions and delete markers are live, too.
 * - `gone`: replaced, deleted or expired. Its bytes are removed later.
 *
 * A version usually moves forward through these states. A gone one can become live again, for example if another node
 * has completed an upload that this one has ended. `metadata/store/merge.ts` has the rules.
 */
export const VERSION_STATES = ["open", "live", "gone"] as const;
export type VersionState = (typeof VERSION_STATES)[number];

/** More series than any cluster has. Each start of a node that changes files adds one, until it is retired. */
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
  /** JSON of ObjectDetails. */
  details: text,
  /** The series and the number of the last change. */
  series: text,
  number: integer,
  /** When it ended. Version 0.3 sends none. */
  goneMs: v.optional(integer),
});

/**
 * One upload of a file or a delete marker, as nodes exchange it. `id` begins with the time at which the upload began.
 * `compareOrders` decides which of two versions of a name is the later one.
 */
export type VersionRecord = Parsed<typeof VERSION_RECORD>;

/** The sender may lack names that others have: its list is new, was lost, or was put back. */
const lacksNames = isTrue;

/** `candidate`: it has not copied the list yet, and nobody waits for it. `older`: a member that sends no headers. */
const ROLES = ["member", "candidate", "older"] as const;
export type Role = (typeof ROLES)[number];

const BALLOT = v.object({ number: integer, life: text });

/** Of two nodes that try to decide, only the one with the greater ballot can. */
export type Ballot = Parsed<typeof BALLOT>;

export function compareBallots(a: Ballot, b: Ballot): number {
  return a.number - b.number || (a.life < b.life ? -1 : Number(a.life > b.life));
}

const HEADER = v.object({
  /** Random, and new at each start of the sender. */
  life: text,
  /** The copies that its changes need, and the least number that a change of any member may have. */
  quorum: integer,
  leastQuorum: integer,
  /** Its changes have stamps. */
  hasEvents: v.optional(v.boolean()),
  /** Its CASK_FILES_KEEP. Version 0.3 sends none. */
  keepMs: v.optional(integer),
  /** The greatest one that it has heard of. */
  ballot: BALLOT,
  /** All nodes that it knows, except learners, by their UUIDs. */
  roles: v.optional(mapOf(v.picklist(ROLES)), {}),
  /** The members that were removed or have resigned, and that it counts as silent until its next full round. */
  removed: v.optional(v.array(text)),
  isComplete: isTrue,
  /** All of this is on its disk. In an answer, so is what the header of the request said. */
  isSaved: isTrue,
  /** The nodes that answer it, and those that don't. A sender without this field can't read retired series either. */
  answers: v.optional(mapOf(v.boolean())),
  /** See `Seats`. A sender without this field knows no learners. */
  seats: v.optional(mapOf(integer)),
  /** Its settings allow learners. */
  allowsLearners: v.optional(v.boolean()),
});

/** By UUID. Nodes for which that is not known yet are missing. */
export type Answers = Readonly<Record<string, boolean>>;

/** Part of each request and answer. Nodes before version 0.3 send none. */
export type Header = Parsed<typeof HEADER>;

const header = v.optional(HEADER);

const CHANGES_REQUEST = v.object({
  /** UUID of the node that asks. */
  member: text,
  seen: vector,
  /** Its clock. */
  wallMs: integer,
  lacksNames,
  header,
  /** The receiver shall become current before it answers. `often`: it should keep its leases. */
  wantsCurrent: v.optional(v.picklist(["once", "often"])),
});

export type ChangesRequest = Parsed<typeof CHANGES_REQUEST>;

const CHANGES_END = v.object({
  seen: vector,
  /** Versions that no longer exist had changes up to these numbers. */
  purged: vector,
  /**
   * The list has every version, because the node that asked may have one that was purged
   * everywhere else.
   */
  isComplete: isTrue,
  wallMs: integer,
  lacksNames,
  header,
  /** What is settled, where that is less than `seen`. */
  settled: v.optional(vector),
  /** For each mark that the asker lacks, the series for which it stands. */
  retired: v.optional(mapOf(vector)),
  /** The sender settles no change without the asker, for the time of a lease. */
  hasLease: isTrue,
  /** The sender has each change that was settled before the request. */
  isCurrent: v.optional(v.boolean()),
});

export type ChangesEnd = Optional<Parsed<typeof CHANGES_END>, "hasLease">;

type Optional<T, K extends keyof T> = Omit<T, K> & Partial<Pick<T, K>>;

const ANNOUNCEMENT = v.object({
  /** UUID of the sender. */
  from: text,
  header,
  /** What the receiver shall confirm. Without it, the receiver fetches all that the sender has. */
  seen: v.optional(vector),
  /** What is settled, where that is less than `seen`. */
  settled: v.optional(vector),
  /** What the receiver had last, where that is less than `seen`. Only together with `versions`. */
  since: v.optional(vector),
  /** The changes after `since`, unless they are many. */
  versions: v.optional(listOf(VERSION_RECORD, CHANGES_PART_COUNT)),
  /** The sender stops, and gives its lease back. */
  isLeaving: isTrue,
  /** The receiver shall settle the changes before it confirms them. */
  wantsSettled: v.optional(v.boolean()),
});

export type Announcement = Pick<Parsed<typeof ANNOUNCEMENT>, "from"> & Partial<Parsed<typeof ANNOUNCEMENT>>;

const CONFIRMATION = v.object({
  header,
  /** What the receiver has, where that is more than was announced. */
  seen: v.optional(vector),
  /** The receiver has settled the changes on so many nodes. */
  settledCopies: v.optional(integer),
});

/** The answer to an announcement: all of it is on the receiver's disk. */
export type Confirmation = Partial<Parsed<typeof CONFIRMATION>>;

/**
 * What the node that asked lacks. A long list comes in several parts, which are from one moment and
 * must be applied together.
 */
export interface ChangesPart {
  readonly versions: readonly VersionRecord[];
  /** Only in the last part. */
  readonly end?: ChangesEnd;
}

/** `mayBypass`: a retention in the mode GOVERNANCE does not count. `onlyIf`: the place among the name's versions. */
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

const CONDITIONAL_CHANGE = v.object({
  bucket: text,
  name: text,
  /** `absent`, `present`, or the ETag of the file. */
  expected: text,
  /** The upload that the name shall show; null to delete the file. */
  id: v.nullable(text),
  /** UUID of the node that received the upload. */
  from: text,
  /** For a deletion: the id of its marker. */
  markerId: v.exactOptional(versionId),
  /** It concerns the version with `id`. `expected` is an ETag that no file has, so older nodes refuse it. */
  ofVersion: v.exactOptional(VERSION_CHANGE),
  /** For a deletion: the name of the access key. */
  by: v.exactOptional(text),
  /** Another decider got it first, and has not evaluated it. */
  isPassedOn: v.exactOptional(v.literal(true)),
});

/** A change of a name that is made only if the name shows what is expected. */
export type ConditionalChange = Parsed<typeof CONDITIONAL_CHANGE>;

/** One version may have 10,000 parts, and a part of the list may end with it. */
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

const malformed = (field: string) => `the list of changed files is malformed: ${field}`;

export const parseChangesRequest = parserOf(CHANGES_REQUEST, malformed);
export const parseConditionalChange = parserOf(CONDITIONAL_CHANGE, malformed);
export const parseAnnouncement = parserOf(ANNOUNCEMENT, malformed);
export const parseConfirmation = parserOf(CONFIRMATION, malformed);
export const parseVersion = parserOf(VERSION_RECORD, malformed);
export const parseChangesPart = parserOf(
  v.object({ versions: listOf(VERSION_RECORD, CHANGES_PART_COUNT), end: v.exactOptional(CHANGES_END) }),
  malformed,
);
