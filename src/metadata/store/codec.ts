import { crc32 } from "node:zlib";
import type { VersionRecord } from "../../peer/replication-protocol.ts";
import type { Lock, ObjectAttributes, ObjectDetails } from "../object-version.ts";
import { ABORTED, SYSTEM_BUCKET } from "../object-version.ts";
import { type Ordered, publishedMsOf } from "./order.ts";
import type { NewVersion } from "./schema.ts";
import type { Row, SqliteFile } from "./sqlite-file.ts";

/** `,"sum":"` and eight hexadecimal digits and `"}`. */
const SUM = /,"sum":"([0-9a-f]{8})"\}$/;
const SUM_CHARS = 18;

const ATTRIBUTES = ["acl", "tags", "retention", "legalHold"] as const;

/**
 * Returns the details of a row, with the time when its name begins to show it, and a checksum of the
 * row. Older nodes pass both on unchanged.
 */
export function publishedDetails(
  version: NewVersion,
  shownMs: number,
  fixed: Readonly<Record<string, unknown>> = {},
): string {
  const { details } = version;
  const more = JSON.stringify({ shownMs, ...fixed }).slice(1, -1);
  const text = `${details === "{}" ? "{" : `${details.slice(0, -1)},`}${more}`;
  return `${text},"sum":"${checksumOf(columnsOf(version), text)}"}`;
}

/** Returns the details of a published row with other facts. Equal facts give equal texts. */
export function updatedDetails(row: Row, attributes: Partial<ObjectDetails>): string {
  const { sum: _former, ...former } = JSON.parse(row["details"] as string);
  const { acl, tags, retention, legalHold, setMs, usedMs, ...details } = { ...former, ...attributes };
  const times = setMs && Object.fromEntries(ATTRIBUTES.map((attribute) => [attribute, setMs[attribute]]));
  // The order of these fields is part of the format: nodes compare the texts.
  const text = JSON.stringify({ ...details, acl, tags, retention, legalHold, setMs: times, usedMs }).slice(0, -1);
  return `${text},"sum":"${checksumOf(row, text)}"}`;
}

/** Joins a published row with the details that another node has: of each fact, the later change counts. */
export function mergedDetails(row: Row, theirs: string): string {
  const own: ObjectDetails = JSON.parse(row["details"] as string);
  const other: ObjectDetails = JSON.parse(theirs);
  const later = ATTRIBUTES.map((attribute) => [attribute, laterOf(attribute, own, other)] as const);
  const attributes = Object.fromEntries(later.map(([attribute, details]) => [attribute, details[attribute]]));
  const setMs = Object.fromEntries(later.map(([attribute, details]) => [attribute, details.setMs?.[attribute]]));
  const usedMs = Math.max(own.usedMs ?? 0, other.usedMs ?? 0) || undefined;
  return updatedDetails(row, { ...attributes, setMs, usedMs } as Partial<ObjectDetails>);
}

/** Returns the change of details that sets facts now. */
export function withTimes(
  attributes: ObjectAttributes | Lock,
  { setMs }: ObjectDetails,
  nowMs: number,
): Partial<ObjectDetails> {
  const lastMs = Math.max(0, ...ATTRIBUTES.map((attribute) => setMs?.[attribute] ?? 0));
  const changedMs = Math.max(nowMs, lastMs + 1);
  const times = ATTRIBUTES.filter((attribute) => attribute in attributes).map((attribute) => [attribute, changedMs]);
  return { ...attributes, setMs: { ...setMs, ...Object.fromEntries(times) } };
}

function laterOf(attribute: (typeof ATTRIBUTES)[number], a: ObjectDetails, b: ObjectDetails): ObjectDetails {
  const difference = (a.setMs?.[attribute] ?? 0) - (b.setMs?.[attribute] ?? 0);
  const isSame = difference === 0 && String(JSON.stringify(a[attribute])) >= String(JSON.stringify(b[attribute]));
  return difference > 0 || isSame ? a : b;
}

export function hasChecksum(details: string): boolean {
  return SUM.test(details.slice(-SUM_CHARS));
}

/** Returns false if the row was damaged on a disk. Uploads and rows of older versions have no checksum. */
export function isIntact(row: Row): boolean {
  const details = row["details"] as string;
  const sum = SUM.exec(details.slice(-SUM_CHARS))?.[1];
  if (sum !== undefined) return sum === checksumOf(row, details.slice(0, -SUM_CHARS));
  // An internal row gets its publication time together with its checksum, so here the checksum itself is damaged.
  const parsed = detailsIn(details);
  return parsed !== null && !(row["bucket"] === SYSTEM_BUCKET && parsed.shownMs !== undefined);
}

/** Like `isIntact`, for what nodes exchange. */
export function isIntactWireRow(row: VersionRecord): boolean {
  // The details of an upload may be a copy, with the checksum of another row.
  const isPublished = row.state !== "open" && row.sizeBytes !== ABORTED;
  return isPublished ? isIntact(columnsOf(row)) : detailsIn(row.details) !== null;
}

/** Returns the columns that the checksum covers. */
export function columnsOf({ id, bucket, name, details, expiresMs, sizeBytes }: NewVersion): Row {
  return { id, bucket, name, details, expires_ms: expiresMs, size: sizeBytes };
}

/** Whether a damaged record is safe to store. A wrong size would make a bucket with `max_bytes` shrink. */
export function isPlausible({ details, sizeBytes }: VersionRecord): boolean {
  const parts = detailsIn(details)?.parts;
  return Array.isArray(parts) && sizeBytes <= parts.reduce((sum, part) => sum + part.sizeBytes, 0);
}

/** Returns null if the text is no JSON. */
function detailsIn(text: string): Partial<ObjectDetails> | null {
  try {
    return JSON.parse(text);
  } catch (_malformed) {
    return null;
  }
}

type Timed = Ordered & { readonly details: Pick<ObjectDetails, "timesMs"> };

/** What the clocks showed when the name began to show a version, ascending. */
export function timesOf(version: Timed): readonly number[] {
  return version.details.timesMs ?? [publishedMsOf(version)];
}

/** The latest of `timesOf` that does not lie in the future, if there is one. */
export function sinceMsOf(version: Timed, nowMs: number): number {
  const times = timesOf(version);
  return times.findLast((ms) => ms <= nowMs) ?? (times[0] as number);
}

/** Returns `timesMs` for a row that is published now. */
export function timesFor({ timesMs }: SqliteFile, shownMs: number): Pick<ObjectDetails, "timesMs"> {
  return timesMs.length === 1 && timesMs[0] === shownMs ? {} : { timesMs };
}

export function endingNow({ timesMs, disagreeingMs }: SqliteFile): Pick<ObjectDetails, "endedMs" | "endTimesMs"> {
  return { endedMs: timesMs[0], endTimesMs: disagreeingMs };
}

/** A restored version whose id has ended gets one that begins with the same characters. */
const STEM_CHARS = 24;

/** Equal for a version and for what a restore has made of it. */
export function stemOf(id: string): string {
  return id.slice(0, STEM_CHARS);
}

function checksumOf({ id, bucket, name, expires_ms, size }: Row, details: string): string {
  return crc32(`${id} ${bucket}/${name} ${expires_ms} ${size} ${details}`).toString(16).padStart(8, "0");
}
