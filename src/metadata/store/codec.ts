import { crc32 } from "node:zlib";
import type { VersionRecord } from "../../peer/replication-protocol.ts";
import { ABORTED, type Lock, type ObjectAttributes, type ObjectDetails, SYSTEM_BUCKET } from "../object-version.ts";
import { type Ordered, publishedMsOf } from "./order.ts";
import type { NewVersion } from "./schema.ts";
import type { Row, SqliteFile } from "./sqlite-file.ts";

/** `,"sum":"` and eight hexadecimal digits and `"}`. */
const SUM = /,"sum":"([0-9a-f]{8})"\}$/;
const SUM_CHARS = 18;

const ATTRIBUTES = ["acl", "tags", "retention", "legalHold"] as const;

/** Appends the publication time, `fixed` and a row checksum to the details. Older releases pass them on unchanged. */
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

/** Returns a published row's details with changed attributes and a new checksum. Equal attributes give equal text. */
export function updatedDetails(row: Row, attributes: Partial<ObjectDetails>): string {
  const { sum: _former, ...former } = JSON.parse(row["details"] as string);
  const { acl, tags, retention, legalHold, setMs, usedMs, ...details } = { ...former, ...attributes };
  const times = setMs && Object.fromEntries(ATTRIBUTES.map((attribute) => [attribute, setMs[attribute]]));
  // The order of these fields is part of the format: nodes compare the texts.
  const text = JSON.stringify({ ...details, acl, tags, retention, legalHold, setMs: times, usedMs }).slice(0, -1);
  return `${text},"sum":"${checksumOf(row, text)}"}`;
}

/** Merges a peer's details into those of a published row. For each attribute, the last writer wins. */
export function mergedDetails(row: Row, theirs: string): string {
  const own: ObjectDetails = JSON.parse(row["details"] as string);
  const other: ObjectDetails = JSON.parse(theirs);
  const later = ATTRIBUTES.map((attribute) => [attribute, laterOf(attribute, own, other)] as const);
  const attributes = Object.fromEntries(later.map(([attribute, details]) => [attribute, details[attribute]]));
  const setMs = Object.fromEntries(later.map(([attribute, details]) => [attribute, details.setMs?.[attribute]]));
  const usedMs = Math.max(own.usedMs ?? 0, other.usedMs ?? 0) || undefined;
  return updatedDetails(row, { ...attributes, setMs, usedMs } as Partial<ObjectDetails>);
}

/** Adds modification times to changed attributes. They exceed all earlier ones, even under clock skew. */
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

/** Verifies a row's checksum. Pending versions and rows of older releases have none, and only need to parse. */
export function isIntact(row: Row): boolean {
  const details = row["details"] as string;
  const sum = SUM.exec(details.slice(-SUM_CHARS))?.[1];
  if (sum !== undefined) return sum === checksumOf(row, details.slice(0, -SUM_CHARS));
  // An internal row gets its publication time together with its checksum, so here the checksum itself is damaged.
  const parsed = detailsIn(details);
  return parsed !== null && !(row["bucket"] === SYSTEM_BUCKET && parsed.shownMs !== undefined);
}

/** Like `isIntact`, for a row in the wire format. */
export function isIntactWireRow(row: VersionRecord): boolean {
  // The details of an upload may be a copy, with the checksum of another row.
  const isPublished = row.state !== "open" && row.sizeBytes !== ABORTED;
  return isPublished ? isIntact(columnsOf(row)) : detailsIn(row.details) !== null;
}

/** Returns the columns that the checksum covers. */
export function columnsOf({ id, bucket, name, details, expiresMs, sizeBytes }: NewVersion): Row {
  return { id, bucket, name, details, expires_ms: expiresMs, size: sizeBytes };
}

/** Whether a peer's corrupt row is safe to store. An inflated size would cause evictions under `max_bytes`. */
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

/** The clock readings when a version was published, ascending. */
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

/** Returns the part of an id that a version shares with its restored copies. */
export function stemOf(id: string): string {
  return id.slice(0, STEM_CHARS);
}

function checksumOf({ id, bucket, name, expires_ms, size }: Row, details: string): string {
  return crc32(`${id} ${bucket}/${name} ${expires_ms} ${size} ${details}`).toString(16).padStart(8, "0");
}
