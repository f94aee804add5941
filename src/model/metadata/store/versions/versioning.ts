/** Applies a bucket's versioning and Object Lock settings to a row, in the transaction that publishes it. */

import * as v from "valibot";
import { DAY_MS } from "../../../../core/limits.ts";
import { collection, json } from "../../collection.ts";
import { type ObjectDetails, type Retention, SYSTEM_BUCKET } from "../../object-version.ts";
import { outlivedProtections } from "../bucket-deletions.ts";
import { detailsOf, isObjectSize } from "../format/codec.ts";
import type { NewVersion } from "../format/stored-row.ts";
import { readRecord } from "../record-rows.ts";
import type { SqliteFile } from "../sqlite-file.ts";

export const VERSIONING_ROW = "bucket-versioning/";
export const LOCK_ROW = "bucket-lock/";

const RECORDS = [LOCK_ROW, VERSIONING_ROW].map((prefix) =>
  collection(prefix, { settings: json<Versioning>(v.object({})) }),
);

export interface DefaultRetention extends Pick<Retention, "mode"> {
  readonly days?: number | undefined;
  readonly years?: number | undefined;
}

export interface Versioning {
  readonly versioning?: "Enabled" | "Suspended" | undefined;
  /** Object Lock can't be switched off, and keeps versioning enabled. */
  readonly objectLock?: { readonly byDefault?: DefaultRetention | undefined } | undefined;
}

/** Returns true if versioning is enabled, false if it is suspended, and undefined if the bucket never had it. */
export function isVersioned({ versioning, objectLock }: Versioning): boolean | undefined {
  return objectLock ? true : versioning && versioning === "Enabled";
}

export function defaultRetention({ objectLock }: Versioning, nowMs: number): Retention | undefined {
  if (!objectLock?.byDefault) return undefined;
  const { mode, days = 0, years = 0 } = objectLock.byDefault;
  const until = new Date(nowMs + days * DAY_MS);
  return { mode, untilMs: until.setUTCFullYear(until.getUTCFullYear() + years) };
}

/** Adds what a deleted bucket had to the settings of the bucket that has outlived its deletion. */
export function withVersioningOf(own: Versioning, former: Versioning): Versioning {
  const objectLock = own.objectLock ?? former.objectLock;
  const versioning = objectLock ? "Enabled" : (own.versioning ?? former.versioning);
  return { ...(versioning && { versioning }), ...(objectLock && { objectLock }) };
}

/** Corrupt settings count as versioning enabled, so that no version is lost. */
export function versioningOf(db: SqliteFile, bucket: string): Versioning {
  if (bucket === SYSTEM_BUCKET) return {};
  const settings = RECORDS.map((kind) => {
    const record = readRecord(db, kind, bucket);
    return record.state === "present" ? record.value.settings : record.state === "unknown" && { versioning: "Enabled" };
  });
  const own: Versioning = Object.assign({}, ...settings);
  return outlivedProtections(db, bucket).reduce(withVersioningOf, own);
}

/** Returns the details that a row gets when it is published now. */
export function versioningDetailsFor(
  db: SqliteFile,
  row: NewVersion,
): Pick<ObjectDetails, "isVersioned" | "retention"> {
  const settings = versioningOf(db, row.bucket);
  const { isFromBackup, retention, modifiedMs } = detailsOf(row.details);
  if (isFromBackup) return { isVersioned: true };
  // The node that received the upload knew the exact time.
  const nowMs = db.hasExactTime ? db.nowMs : modifiedMs;
  const takesDefault = isObjectSize(row.sizeBytes) && !retention;
  return {
    isVersioned: isVersioned(settings),
    retention: takesDefault ? defaultRetention(settings, nowMs) : undefined,
  };
}
