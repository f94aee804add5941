import { CaskError } from "../core/errors.ts";
import { fieldsOf, type Json, type Parsed, parseFields } from "./protocol.ts";

/** Requests by which nodes compare their directories of files, for both sides. */

/** For each series of changes, the number of the last one that a node has seen. */
export type Vector = Readonly<Record<string, number>>;

/**
 * - `open`: the upload is not complete, and the name does not show it.
 * - `live`: the name may show it.
 * - `gone`: replaced, deleted or expired. Its bytes are removed later.
 *
 * A version moves only forward through these states.
 */
export const VERSION_STATES = ["open", "live", "gone"] as const;
export type VersionState = (typeof VERSION_STATES)[number];

export const text = (json: Json, name: string) => {
  const { [name]: value } = json;
  return typeof value === "string" ? value : malformed(name);
};

export const number = (json: Json, name: string) => {
  const { [name]: value } = json;
  return Number.isSafeInteger(value) ? (value as number) : malformed(name);
};

const optionalNumber = (json: Json, name: string) => (json[name] === undefined ? undefined : number(json, name));

export const vector = (json: Json, name: string) => {
  const { [name]: value } = json;
  if (typeof value !== "object" || value === null || Array.isArray(value)) return malformed(name);
  const numbers = Object.values(value);
  const isValid = numbers.every((each) => Number.isSafeInteger(each) && each >= 0);
  return isValid && numbers.length <= SERIES_MAX_COUNT ? (value as Vector) : malformed(name);
};

const VERSION_RECORD = {
  id: (json: Json) => (/^[0-9a-f]{32}$/.test(text(json, "id")) ? text(json, "id") : malformed("id")),
  bucket: text,
  name: text,
  state: (json: Json) => VERSION_STATES.find((each) => each === json["state"]) ?? malformed("state"),
  expiresMs: (json: Json, name: string) => (json[name] === null ? null : number(json, name)),
  sizeBytes: number,
  /** JSON of FileDetails. */
  details: text,
  /** The series and the number of the last change. */
  series: text,
  number,
  /** When it ended. Version 0.3 sends none. */
  goneMs: optionalNumber,
};

/**
 * One upload of a file, as nodes exchange it. `id` begins with the time at which the upload began,
 * so of two versions of a name the newer one has the greater id.
 */
export type VersionRecord = Optional<Parsed<typeof VERSION_RECORD>, "goneMs">;

/** The sender may lack names that others have: its list is new, was lost, or was put back. */
const lacksNames = (json: Json) => json["lacksNames"] === true;

const isTrue = (json: Json, name: string) => json[name] === true;

/** `candidate`: it has not copied the list yet, and nobody waits for it. `older`: a member that sends no headers. */
const ROLES = ["member", "candidate", "older"] as const;
export type Role = (typeof ROLES)[number];

const BALLOT = { number, life: text };

/** Of two nodes that try to decide, only the one with the greater ballot can. */
export type Ballot = Parsed<typeof BALLOT>;

export function compareBallots(a: Ballot, b: Ballot): number {
  return a.number - b.number || (a.life < b.life ? -1 : Number(a.life > b.life));
}

const HEADER = {
  /** Random, and new at each start of the sender. */
  life: text,
  /** The copies that its changes need, and the least number that a change of any member may have. */
  quorum: number,
  leastQuorum: number,
  /** Its CASK_FILES_KEEP. Version 0.3 sends none. */
  keepMs: optionalNumber,
  /** The greatest one that it has heard of. */
  ballot: (json: Json, name: string) => parseFields(fieldsOf(json[name]), BALLOT),
  /** All nodes that it knows, by their UUIDs. */
  roles: (json: Json, name: string) => {
    const roles = fieldsOf(json[name]);
    const isValid = Object.values(roles).every((role) => ROLES.includes(role as Role));
    return isValid ? (roles as Readonly<Record<string, Role>>) : malformed(name);
  },
  isComplete: isTrue,
  /** All of this is on its disk. In an answer, so is what the header of the request said. */
  isSaved: isTrue,
  /** The nodes that answer it, and those that don't. A sender without this field can't read retired series either. */
  answers: (json: Json, name: string) => {
    if (json[name] === undefined) return undefined;
    const answers = fieldsOf(json[name]);
    const isValid = Object.values(answers).every((each) => typeof each === "boolean");
    return isValid ? (answers as Answers) : malformed(name);
  },
};

/** By UUID. Nodes for which that is not known yet are missing. */
export type Answers = Readonly<Record<string, boolean>>;

/** Part of each request and answer. Nodes before version 0.3 send none. */
export type Header = Optional<Parsed<typeof HEADER>, "answers" | "keepMs">;

const header = (json: Json, name: string): Header | undefined =>
  json[name] === undefined ? undefined : parseFields(fieldsOf(json[name]), HEADER);

const optionalVector = (json: Json, name: string) => (json[name] === undefined ? undefined : vector(json, name));

const CHANGES_REQUEST = {
  /** UUID of the node that asks. */
  member: text,
  seen: vector,
  /** Its clock. */
  wallMs: number,
  lacksNames,
  header,
};

export type ChangesRequest = Optional<Parsed<typeof CHANGES_REQUEST>, "header">;

const CHANGES_END = {
  seen: vector,
  /** Versions that no longer exist had changes up to these numbers. */
  purged: vector,
  /**
   * The list has every version, because the node that asked may have one that was purged
   * everywhere else.
   */
  isComplete: (json: Json) => json["isComplete"] === true,
  wallMs: number,
  lacksNames,
  header,
  /** What is settled, where that is less than `seen`. */
  settled: optionalVector,
  /** For each mark that the asker lacks, the series for which it stands. */
  retired: (json: Json, name: string) => {
    if (json[name] === undefined) return undefined;
    const marks = fieldsOf(json[name]);
    return Object.fromEntries(Object.keys(marks).map((mark) => [mark, vector(marks, mark)]));
  },
  /** The sender settles no change without the asker, for the time of a lease. */
  hasLease: isTrue,
};

export type ChangesEnd = Optional<Parsed<typeof CHANGES_END>, "header" | "settled" | "retired" | "hasLease">;

type Optional<T, K extends keyof T> = Omit<T, K> & Partial<Pick<T, K>>;

const ANNOUNCEMENT = {
  /** UUID of the sender. */
  from: text,
  header,
  /** What the receiver shall confirm. Without it, the receiver fetches all that the sender has. */
  seen: optionalVector,
  /** What is settled, where that is less than `seen`. */
  settled: optionalVector,
  /** What the receiver had last, where that is less than `seen`. Only together with `versions`. */
  since: optionalVector,
  /** The changes after `since`, unless they are many. */
  versions: (json: Json, name: string) => (json[name] === undefined ? undefined : versionsIn(json[name])),
  /** The sender stops, and gives its lease back. */
  isLeaving: isTrue,
};

export type Announcement = Pick<Parsed<typeof ANNOUNCEMENT>, "from"> & Partial<Parsed<typeof ANNOUNCEMENT>>;

const CONFIRMATION = {
  header,
  /** What the receiver has, where that is more than was announced. */
  seen: optionalVector,
};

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
export type VersionChange =
  | { readonly kind: "destroy"; readonly mayBypass: boolean; readonly onlyIf?: "old" | "alone" }
  | {
      readonly kind: "retention";
      readonly mayBypass: boolean;
      readonly retention: { readonly mode: "GOVERNANCE" | "COMPLIANCE"; readonly untilMs: number } | null;
    }
  | { readonly kind: "hold"; readonly isOn: boolean };

function versionChange(json: Json): VersionChange {
  const { kind, onlyIf, retention } = json;
  const mayBypass = json["mayBypass"] === true;
  if (kind === "hold") return { kind, isOn: json["isOn"] === true };
  if (kind === "destroy") return { kind, mayBypass, ...((onlyIf === "old" || onlyIf === "alone") && { onlyIf }) };
  if (kind !== "retention") return malformed("kind");
  if (retention === null) return { kind, mayBypass, retention };
  const { mode } = fieldsOf(retention);
  if (mode !== "GOVERNANCE" && mode !== "COMPLIANCE") return malformed("mode");
  return { kind, mayBypass, retention: { mode, untilMs: number(fieldsOf(retention), "untilMs") } };
}

const CONDITIONAL_CHANGE = {
  bucket: text,
  name: text,
  /** `absent`, `present`, or the ETag of the file. */
  expected: text,
  /** The upload that the name shall show; null to delete the file. */
  id: (json: Json, name: string) => (json[name] === null ? null : text(json, name)),
  /** UUID of the node that received the upload. */
  from: text,
};

/** A change of a name that is made only if the name shows what is expected. */
export type ConditionalChange = Parsed<typeof CONDITIONAL_CHANGE> & {
  /** For a deletion: the id of its marker. */
  readonly markerId?: string;
  /** It concerns the version with `id`. `expected` is an ETag that no file has, so older nodes refuse it. */
  readonly ofVersion?: VersionChange;
  /** Another decider got it first, and has not evaluated it. */
  readonly isPassedOn?: true;
};

/** A part ends at this number of versions, or of characters in their details. */
export const CHANGES_PART_COUNT = 200;
export const CHANGES_PART_CHARS = 2 ** 20;

/** One version may have 10,000 parts, and a part of the list may end with it. */
export const CHANGES_LINE_MAX_BYTES = 8 * 2 ** 20;

/** More series than any cluster has. Each start of a node that changes files adds one. */
const SERIES_MAX_COUNT = 100_000;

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

export function parseChangesRequest(json: Json): ChangesRequest {
  return parseFields(json, CHANGES_REQUEST);
}

export function parseConditionalChange(json: Json): ConditionalChange {
  const { markerId, ofVersion } = json;
  return {
    ...parseFields(json, CONDITIONAL_CHANGE),
    ...(markerId !== undefined && { markerId: VERSION_RECORD.id({ id: markerId }) }),
    ...(json["isPassedOn"] === true && { isPassedOn: true }),
    ...(ofVersion !== undefined && { ofVersion: versionChange(fieldsOf(ofVersion)) }),
  };
}

export function parseAnnouncement(json: Json): Announcement {
  return parseFields(json, ANNOUNCEMENT);
}

export function parseConfirmation(json: Json): Confirmation {
  return parseFields(json, CONFIRMATION);
}

export function parseChangesPart({ versions, end }: Json): ChangesPart {
  return {
    versions: versionsIn(versions),
    ...(end === undefined ? {} : { end: parseFields(fieldsOf(end), CHANGES_END) }),
  };
}

function versionsIn(value: unknown): readonly VersionRecord[] {
  return Array.isArray(value) && value.length <= CHANGES_PART_COUNT ? value.map(parseVersion) : malformed("versions");
}

export function parseVersion(value: unknown): VersionRecord {
  return parseFields(fieldsOf(value), VERSION_RECORD);
}

function malformed(what: string): never {
  throw new CaskError("BAD_REQUEST", `the list of changed files is malformed: ${what}`);
}
