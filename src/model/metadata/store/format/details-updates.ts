/**
 * Encodes the changes of a row's details. Each function returns the new text with a new checksum, and keeps the fields
 * that it does not know. Nodes compare these texts, so the order of the fields is part of the format.
 *
 * A caller must check `isIntact` before it changes a published row. Otherwise the new checksum would certify the
 * damage, and the row would replace the intact copies on other nodes.
 */

import {
  type Ending,
  type Lock,
  madePrivateMs,
  type ObjectAttributes,
  type ObjectDetails,
  type ObjectPart,
  type Order,
} from "../../object-version.ts";
import type { SqliteFile } from "../sqlite-file.ts";
import { columnsOf, withChecksum } from "./checksum.ts";
import { decodeDetails, decodeHistory, encodeDetails, encodeOrder, type RowHistory } from "./codec.ts";
import type { CheckedColumns, NewVersion, StoredDetails } from "./stored-row.ts";

/** The attributes that can change after an upload, in their stored order. */
export const MUTABLE_ATTRIBUTES = ["acl", "tags", "retention", "legalHold"] as const;

export type MutableAttribute = (typeof MUTABLE_ATTRIBUTES)[number];

/** The fields that re-encryption replaces. */
export type Content = Pick<ObjectDetails, "parts" | "sha1" | "etag" | "checksums" | "encryption" | "rewrite">;

/** What a row gains when it is published. `Publication` explains the fields. */
export interface NewPublication extends Pick<ObjectDetails, "isVersioned" | "retention" | "foreignId" | "nonce"> {
  readonly atMs: number;
  readonly order?: Order | undefined;
  readonly clockReadingsMs?: readonly number[] | undefined;
  readonly restoreReadingsMs?: readonly number[] | undefined;
  readonly eventStamp?: string | undefined;
}

export function publishedDetails(pending: NewVersion, publication: NewPublication): string {
  const added: Partial<StoredDetails> = {
    shownMs: publication.atMs,
    order: publication.order && encodeOrder(publication.order),
    isVersioned: publication.isVersioned,
    retention: publication.retention,
    foreignId: publication.foreignId,
    timesMs: publication.clockReadingsMs,
    restoredMs: publication.restoreReadingsMs,
    nonce: publication.nonce,
    born: publication.eventStamp,
  };
  return withChecksum(columnsOf(pending), joinObjects(pending.details, JSON.stringify(added)));
}

/** Joins two JSON objects as text. Parsing up to 10,000 parts would hold up the transaction that all uploads share. */
function joinObjects(first: string, second: string): string {
  return first === "{}" ? second : `${first.slice(0, -1)},${second.slice(1)}`;
}

/** Returns the clock readings to store for a row that is published now, or undefined if `atMs` implies them. */
export function readingsToStore({ timesMs }: SqliteFile, atMs: number): readonly number[] | undefined {
  return timesMs.length === 1 && timesMs[0] === atMs ? undefined : timesMs;
}

/**
 * Sets stored fields. The mutable ones move to the end, so that the text does not depend on the order of changes. No
 * change lowers `madePrivateMs`.
 */
export function updatedDetails(row: CheckedColumns, changes: Partial<StoredDetails>): string {
  const { sum: _former, ...former } = JSON.parse(row.details);
  const { acl, tags, retention, legalHold, setMs, usedMs, changedAsCurrentMs, privateMs, ...details } = {
    ...former,
    ...changes,
  };
  const times = setMs && Object.fromEntries(MUTABLE_ATTRIBUTES.map((attribute) => [attribute, setMs[attribute]]));
  const latestPrivateMs = Math.max(privateMs ?? 0, madePrivateMs(former, former.setMs));
  const isHidden = latestPrivateMs > madePrivateMs({ acl, changedAsCurrentMs }, setMs);
  const mutable = { changedAsCurrentMs, acl, tags, retention, legalHold, setMs: times, usedMs };
  return withChecksum(row, JSON.stringify({ ...details, ...(isHidden && { privateMs: latestPrivateMs }), ...mutable }));
}

/**
 * Changes attributes. Their modification time exceeds all earlier ones, even under clock skew.
 *
 * `isCurrent`: a client changes the current version, so heirs get the change too (`versions/inheritance.ts`). Its time
 * must then also exceed whatever an heir may have seen. Other changes must not get that minimum: an import counts its
 * times from 1.
 */
export function withAttributes(
  row: CheckedColumns,
  attributes: ObjectAttributes | Lock,
  nowMs: number,
  isCurrent = false,
): string {
  const { attributeTimesMs, publication, details } = decodeHistory(row);
  const setMs = { ...attributeTimesMs };
  const initialMs = Math.max(publication.atMs, details.inherits?.acl ?? 0, details.inherits?.tags ?? 0);
  const lastMs = Math.max(isCurrent ? initialMs : 0, ...MUTABLE_ATTRIBUTES.map((attribute) => setMs[attribute] ?? 0));
  const changeMs = Math.max(nowMs, lastMs + 1);
  for (const attribute of MUTABLE_ATTRIBUTES) {
    if (attribute in attributes) setMs[attribute] = changeMs;
  }
  return updatedDetails(row, { ...attributes, setMs, ...(isCurrent && { changedAsCurrentMs: changeMs }) });
}

/** Takes each attribute, with its modification time, from the copy that `sourceOf` chooses. */
export function withAttributesFrom(
  row: CheckedColumns,
  sourceOf: (attribute: MutableAttribute) => RowHistory,
  latest: Pick<StoredDetails, "usedMs" | "changedAsCurrentMs" | "privateMs">,
): string {
  const values = MUTABLE_ATTRIBUTES.map((attribute) => [attribute, sourceOf(attribute).details[attribute]]);
  const times = MUTABLE_ATTRIBUTES.map((attribute) => [attribute, sourceOf(attribute).attributeTimesMs?.[attribute]]);
  return updatedDetails(row, { ...Object.fromEntries(values), setMs: Object.fromEntries(times), ...latest });
}

/**
 * Gives a pending version another ACL. A peer may have pulled the former row, and would publish that if it decides the
 * write. Of two pending copies, the merge keeps the one that was modified later, so this one gains a millisecond.
 */
export function withPendingAcl(details: string, { acl, inherits }: Pick<ObjectDetails, "acl" | "inherits">): string {
  const former = decodeDetails(details);
  return encodeDetails({ ...former, acl, inherits, modifiedMs: former.modifiedMs + 1 });
}

export function withAccessTime(row: CheckedColumns, accessMs: number): string {
  return updatedDetails(row, { usedMs: accessMs });
}

export function withEnding(row: CheckedColumns, ending: Ending): string {
  return updatedDetails(row, {
    endedMs: ending.atMs,
    endTimesMs: ending.clockReadingsMs,
    ended: ending.eventStamp,
    endedBy: ending.deletedBy,
    wasNoncurrent: ending.wasNoncurrent,
  });
}

/** Gives a version other parts and a publication time that is a millisecond later. Its order stays. */
export function republishedDetails(row: CheckedColumns, parts: readonly ObjectPart[]): string {
  const { atMs, order, clockReadingsMs } = decodeHistory(row).publication;
  return updatedDetails(row, { parts, order: encodeOrder(order), shownMs: atMs + 1, timesMs: clockReadingsMs });
}

/** Replaces the content. Its fields come first and in a fixed order, whichever of them the row had before. */
export function withContent(
  row: CheckedColumns,
  { parts, sha1, etag, checksums, encryption, rewrite }: Content,
): string {
  const content = { parts, sha1, etag, checksums, encryption, rewrite };
  const details = JSON.stringify({ ...content, ...JSON.parse(row.details), ...content });
  return updatedDetails({ ...row, details }, {});
}

export function withoutContentHashes(row: CheckedColumns): string {
  const { sha1: _sha1, etag: _etag, checksums: _checksums, parts, ...rest } = decodeDetails(row.details);
  const details = encodeDetails({ parts: parts.map((blob) => ({ ...blob, fingerprint: undefined })), ...rest });
  return updatedDetails({ ...row, details }, {});
}
