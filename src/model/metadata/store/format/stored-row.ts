/** A row as the table `versions` stores it. All names and numbers here are part of the stored and the wire format. */

import type { AttributeTimes, ObjectDetails } from "../../object-version.ts";
import type { VersionRecord, VersionState } from "../../protocol/replication-protocol.ts";

export const OPEN = 0;
export const LIVE = 1;
export const GONE = 2;

/**
 * A noncurrent version, or a versioned delete marker. Peers receive it as live, and compute the current version from
 * the order. No single flipped bit turns another state into this value.
 */
export const NONCURRENT = 7;

export const STATES: readonly VersionState[] = Object.assign(["open", "live", "gone"] as const, {
  [NONCURRENT]: "live",
});

/** The table has no column for the kind of a row, so rows without content store it as a negative size. */
export const MARKER_SIZE = -1;
export const UNFINISHED = -2;
export const ABORTED = -3;

/** The columns that the checksum of a row covers. */
export interface CheckedColumns {
  readonly id: string;
  readonly bucket: string;
  readonly name: string;
  readonly expires_ms: number | null;
  readonly size: number;
  /** The JSON of `StoredDetails`. */
  readonly details: string;
}

/** The columns from which a row is decoded. */
export interface DecodedColumns extends CheckedColumns {
  readonly state: number;
  readonly changed_ms: number;
}

export interface VersionRow extends DecodedColumns {
  /** 1 once this node has removed the data of the ended row, otherwise 0. It is not replicated. */
  readonly removed: number;
}

/** A row with its sort key among the versions of its object: see `RANK`. */
export interface RankedRow extends VersionRow {
  readonly rank: string;
}

/** A row with the number of its last change, as a query joins it with the table `series`. */
export interface NumberedRow extends VersionRow {
  readonly series_name: string;
  readonly number: number;
}

/** The columns of a new version that its upload determines. */
export type NewVersion = Pick<VersionRecord, "id" | "bucket" | "name" | "expiresMs" | "sizeBytes" | "details">;

/** A row with parsed details in their stored spelling, as backup listings and sidecars carry it. */
export interface ParsedRow extends Omit<NewVersion, "details"> {
  readonly details: StoredDetails;
}

export type StoredOrder = readonly [baseMs: number, baseId: string, step: number];

/** The stored spelling of `Publication`. */
export interface StoredPublication {
  readonly shownMs?: number;
  /** The clock readings are left out if `shownMs` is the only one. */
  readonly timesMs?: readonly number[] | undefined;
  readonly restoredMs?: readonly number[] | undefined;
  /** The order is left out for an unconditional write, where it follows from `shownMs` and the id. */
  readonly order?: StoredOrder | undefined;
  readonly born?: string | undefined;
}

/** The stored spelling of `Ending`. */
export interface StoredEnding {
  readonly endedMs?: number | undefined;
  readonly endTimesMs?: readonly number[] | undefined;
  readonly ended?: string | undefined;
  readonly endedBy?: string | undefined;
  readonly wasNoncurrent?: boolean | undefined;
}

/** All fields that this release knows in the column `details`. A newer node may have added others. */
export interface StoredDetails extends ObjectDetails, StoredPublication, StoredEnding {
  /** The time of the last recorded download. */
  readonly usedMs?: number | undefined;
  readonly setMs?: AttributeTimes;
}
