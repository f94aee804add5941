/** Detects corrupt rows. A published row ends its details with a CRC-32 of its columns and of the text before it. */

import { crc32 } from "node:zlib";
import { SYSTEM_BUCKET } from "../../object-version.ts";
import type { VersionRecord, VersionState } from "../../protocol/replication-protocol.ts";
import { ABORTED, type CheckedColumns, type NewVersion, type StoredDetails } from "./stored-row.ts";

/** `,"sum":"` and eight hexadecimal digits and `"}`. */
const SUM = /,"sum":"([0-9a-f]{8})"\}$/;
const SUM_CHARS = 18;

/** Adds the checksum as the last field of `details`. It covers the exact text, so it is appended to the text. */
export function withChecksum(row: CheckedColumns, details: string): string {
  const covered = details.slice(0, -1);
  return `${covered},"sum":"${checksumOf(row, covered)}"}`;
}

export function hasChecksum(details: string): boolean {
  return SUM.test(details.slice(-SUM_CHARS));
}

/**
 * Returns the same as `JSON.parse`, which interns strings of up to ten characters. The checksums of a long listing
 * would pile up in V8's table of such strings, and that stalls the thread each time it grows.
 */
export function parseDetails(text: string): StoredDetails {
  const sum = SUM.exec(text.slice(-SUM_CHARS))?.[1];
  if (sum === undefined) return JSON.parse(text);
  const details = JSON.parse(`${text.slice(0, -SUM_CHARS)},"sum":""}`);
  details.sum = sum;
  return details;
}

/** Verifies a row's checksum. Pending versions and rows of older releases have none, and only need to parse. */
export function isIntact(row: CheckedColumns): boolean {
  const { details } = row;
  const sum = SUM.exec(details.slice(-SUM_CHARS))?.[1];
  if (sum !== undefined) return sum === checksumOf(row, details.slice(0, -SUM_CHARS));
  // An internal row gets its publication time together with its checksum, so here the checksum itself is damaged.
  const parsed = detailsIn(details);
  return parsed !== null && !(row.bucket === SYSTEM_BUCKET && parsed.shownMs !== undefined);
}

/** Verifies the checksum of a row that a peer has sent. */
export function isIntactWireRow(row: NewVersion & { readonly state: VersionState | undefined }): boolean {
  // The details of an upload may be a copy, with the checksum of another row.
  const isPublished = row.state !== "open" && row.sizeBytes !== ABORTED;
  return isPublished ? isIntact(columnsOf(row)) : detailsIn(row.details) !== null;
}

/** Returns the columns that the checksum covers. */
export function columnsOf({ id, bucket, name, details, expiresMs, sizeBytes }: NewVersion): CheckedColumns {
  return { id, bucket, name, details, expires_ms: expiresMs, size: sizeBytes };
}

/** Whether a peer's corrupt row is safe to store. An inflated size would cause evictions under `max_bytes`. */
export function isPlausible({ details, sizeBytes }: VersionRecord): boolean {
  const parts = detailsIn(details)?.parts;
  return Array.isArray(parts) && sizeBytes <= parts.reduce((sum, part) => sum + part.sizeBytes, 0);
}

/** Returns null if the text is no JSON. */
function detailsIn(text: string): Partial<StoredDetails> | null {
  try {
    return JSON.parse(text);
  } catch (_malformed) {
    return null;
  }
}

function checksumOf({ id, bucket, name, expires_ms, size }: CheckedColumns, details: string): string {
  return crc32(`${id} ${bucket}/${name} ${expires_ms} ${size} ${details}`).toString(16).padStart(8, "0");
}
