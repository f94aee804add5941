/**
 * Converts between stored rows and `MetadataRow`. `details-updates.ts` encodes the changes of a stored row.
 *
 * The `details` of a decoded row are the parsed JSON itself, under a type that shows only the fields of the row's kind.
 * They are not copied, because peers and backups must get them back with the same field order and with the fields of
 * newer releases, and because every download and every listed key pays for decoding.
 */

import type {
  Ending,
  MetadataRow,
  MultipartUpload,
  ObjectDetails,
  ObjectPart,
  ObjectVersion,
  Order,
  Publication,
  Version,
} from "../../object-version.ts";
import type { MetadataAnswer } from "../../protocol/metadata-protocol.ts";
import type { VersionRecord, VersionState } from "../../protocol/replication-protocol.ts";
import { type Ordered, timeOfId } from "../order.ts";
import { parseDetails } from "./checksum.ts";
import {
  ABORTED,
  type CheckedColumns,
  type DecodedColumns,
  GONE,
  LIVE,
  MARKER_SIZE,
  type NewVersion,
  type NumberedRow,
  type ParsedRow,
  STATES,
  type StoredDetails,
  type StoredEnding,
  type StoredOrder,
  type StoredPublication,
  UNFINISHED,
  type VersionRow,
} from "./stored-row.ts";

const PARTS_BEGIN = '"parts":[';

/** The columns that turn a pending row of any kind into an aborted upload. */
export const ABORTED_COLUMNS = { state: GONE, size: ABORTED };

export function kindOfSize(storedSize: number): MetadataRow["kind"] {
  if (storedSize === MARKER_SIZE) return "deleteMarker";
  if (storedSize === UNFINISHED) return "unfinishedUpload";
  if (storedSize === ABORTED) return "abortedUpload";
  return "object";
}

export function isMarkerRow({ size }: Pick<VersionRow, "size">): boolean {
  return size === MARKER_SIZE;
}

/** Whether a stored size is that of an object. Like the triggers that count objects, it rejects any negative one. */
export function isObjectSize(storedSize: number): boolean {
  return storedSize >= 0;
}

/** Decodes a row of any kind. Like all decoders here, it throws a SyntaxError for malformed details. */
export function decodeRow(row: DecodedColumns): MetadataRow {
  const kind = kindOfSize(row.size);
  if (kind === "object" || kind === "deleteMarker") return decodeVersion(row);
  const { id, bucket, name } = row;
  const details = JSON.parse(row.details);
  return { kind, id, bucket, name, state: stateOf(row), changedMs: row.changed_ms, details } as MultipartUpload;
}

/** Decodes a row from a query that selects no uploads. `text` may be its details `withoutParts`. */
export function decodeVersion(row: DecodedColumns, text = row.details): Version {
  if (!isMarkerRow(row)) return decodeObject(row, text);
  const details = parseDetails(text);
  return {
    kind: "deleteMarker",
    id: row.id,
    bucket: row.bucket,
    name: row.name,
    state: stateOf(row),
    changedMs: row.changed_ms,
    details,
    publication: decodePublication(row.id, details),
    ending: decodeEnding(details),
  };
}

/** Decodes a row from a query that selects only objects. `text` may be its details `withoutParts`. */
export function decodeObject(row: DecodedColumns, text = row.details): ObjectVersion {
  const details = parseDetails(text);
  return {
    kind: "object",
    id: row.id,
    bucket: row.bucket,
    name: row.name,
    state: stateOf(row),
    changedMs: row.changed_ms,
    expiresMs: row.expires_ms,
    sizeBytes: row.size,
    details,
    publication: decodePublication(row.id, details),
    ending: decodeEnding(details),
    lastAccessMs: details.usedMs ?? details.modifiedMs,
    attributeTimesMs: details.setMs,
  };
}

export function decodePublication(id: string, stored: StoredPublication): Publication {
  const { order } = stored;
  const atMs = stored.shownMs ?? timeOfId(id);
  return {
    atMs,
    isRecorded: stored.shownMs !== undefined,
    clockReadingsMs: stored.timesMs ?? [atMs],
    restoreReadingsMs: stored.restoredMs,
    order: order ? { baseMs: order[0], baseId: order[1], step: order[2] } : { baseMs: atMs, baseId: id, step: 0 },
    eventStamp: stored.born,
  };
}

function decodeEnding(stored: StoredEnding): Ending | undefined {
  if (stored.endedMs === undefined && stored.ended === undefined) return undefined;
  return {
    atMs: stored.endedMs,
    clockReadingsMs: stored.endTimesMs,
    eventStamp: stored.ended,
    deletedBy: stored.endedBy,
    wasNoncurrent: stored.wasNoncurrent,
  };
}

function stateOf({ state }: DecodedColumns): VersionState {
  return STATES[state] as VersionState;
}

/** What has happened to a row of any kind, without its content. The merge compares two copies of a row by it. */
export interface RowHistory extends Pick<ObjectVersion, "publication" | "ending" | "attributeTimesMs"> {
  readonly details: Omit<ObjectDetails, "parts">;
  /** The time of the last recorded download. */
  readonly downloadedMs: number | undefined;
}

export function decodeHistory(row: Pick<NewVersion, "id" | "details">): RowHistory {
  const details: StoredDetails = JSON.parse(withoutParts(row.details));
  return {
    details,
    publication: decodePublication(row.id, details),
    ending: decodeEnding(details),
    attributeTimesMs: details.setMs,
    downloadedMs: details.usedMs,
  };
}

/** Decodes what `compareOrders` needs. */
export function publishedIn({ id, details }: Pick<NewVersion, "id" | "details">): Ordered {
  return { id, publication: decodePublication(id, JSON.parse(details)) };
}

export function decodeDetails(text: string): ObjectDetails {
  return JSON.parse(text);
}

/** Parses details without their parts, of which there may be 10,000. */
export function detailsOf(text: string): Omit<ObjectDetails, "parts"> {
  return JSON.parse(withoutParts(text));
}

/** Empties `parts` without parsing the JSON. Parts contain no brackets, and no other array has this name. */
export function withoutParts(details: string): string {
  const begin = details.indexOf(PARTS_BEGIN) + PARTS_BEGIN.length;
  if (begin < PARTS_BEGIN.length) return details;
  return details.slice(0, begin) + details.slice(details.indexOf("]", begin));
}

/** False if no attribute of a row has changed since its upload. It is much faster than decoding the row. */
export function hasChangedAttributes(details: string): boolean {
  return details.includes('"setMs":');
}

/** Encodes the details of a pending row. Their fields keep the order in which the caller has listed them. */
export function encodeDetails(details: Partial<ObjectDetails>): string {
  return JSON.stringify(details);
}

export function encodeOrder({ baseMs, baseId, step }: Order): StoredOrder {
  return [baseMs, baseId, step];
}

type RowAddress = Pick<NewVersion, "id" | "bucket" | "name">;

/** Encodes a pending delete marker. `by` is the name of the access key that deletes. */
export function markerOf({ id, bucket, name }: RowAddress, by?: string): NewVersion {
  const details = encodeDetails({ parts: [], uploader: by });
  return { id, bucket, name, expiresMs: null, sizeBytes: MARKER_SIZE, details };
}

export function encodeUnfinishedUpload({ id, bucket, name }: RowAddress, details: ObjectDetails): NewVersion {
  return { id, bucket, name, expiresMs: null, sizeBytes: UNFINISHED, details: encodeDetails(details) };
}

/** Encodes the details of a register, which stores its value as the download time: see `registers.ts`. */
export function encodeRegister(value: number, metadata: ObjectDetails["metadata"]): string {
  return JSON.stringify({ parts: [], modifiedMs: 0, metadata, usedMs: value });
}

/** Returns a version in its stored spelling, for the formats that contain whole rows. */
export function storedFormOf(version: Version): ParsedRow {
  const { id, bucket, name } = version;
  const details = version.details as StoredDetails;
  if (version.kind === "deleteMarker") return { id, bucket, name, expiresMs: null, sizeBytes: MARKER_SIZE, details };
  return { id, bucket, name, expiresMs: version.expiresMs, sizeBytes: version.sizeBytes, details };
}

/**
 * Returns the blobs that a row refers to. It ignores the kind, so that a corrupt size can't make a blob look unused.
 */
export function blobsOf({ details }: Pick<MetadataRow, "details">): readonly ObjectPart[] {
  return (details as StoredDetails).parts;
}

export function newVersionOf(row: CheckedColumns): NewVersion {
  const { id, bucket, name, details } = row;
  return { id, bucket, name, expiresMs: row.expires_ms, sizeBytes: row.size, details };
}

/** Returns the columns of a row that was just published, or that a peer has listed. */
export function liveColumnsOf(row: NewVersion, changedMs: number): DecodedColumns {
  const { id, bucket, name, details } = row;
  return {
    id,
    bucket,
    name,
    state: LIVE,
    changed_ms: changedMs,
    expires_ms: row.expiresMs,
    size: row.sizeBytes,
    details,
  };
}

/** Encodes a row for replication. */
export function wireRowOf(row: NumberedRow): VersionRecord {
  return {
    id: row.id,
    bucket: row.bucket,
    name: row.name,
    state: stateOf(row),
    expiresMs: row.expires_ms,
    sizeBytes: row.size,
    details: row.details,
    series: row.series_name,
    number: row.number,
    goneMs: row.state === GONE && Number.isSafeInteger(row.changed_ms) ? row.changed_ms : undefined,
  };
}

/** Encodes an object for a peer that has forwarded a lookup or a listing. */
export function encodeListedObject(object: ObjectVersion, withParts: boolean): MetadataAnswer["files"][number] {
  const { id, bucket, name, changedMs, expiresMs, sizeBytes } = object;
  const details = encodeDetails(withParts ? object.details : { ...object.details, parts: [] });
  return { id, bucket, name, changedMs, expiresMs, sizeBytes, details };
}
