/** The lines of `GET /usage/`, for `cask du`. */

import type { BlobTotals } from "../../dht/peer/sample-protocol.ts";

export interface Amount {
  readonly count: number;
  readonly bytes: number;
}

/** Exact figures, without replicas. */
export interface Usage {
  /** The current versions. */
  readonly objects: Amount;
  /** Noncurrent versions, and deleted or overwritten objects that are still kept. Only administrators get it. */
  readonly history?: Amount;
}

export interface PlaceUsage extends Usage {
  /** `BUCKET/` or `BUCKET/PREFIX/`. */
  readonly place: string;
}

/** What the counted data takes on the drives. */
export interface DriveUsage {
  /** The data with all its replicas, without metadata. For the whole cluster, also what waits to be freed. */
  readonly bytes: number;
  readonly estimated: true;
  readonly replicas: number;
  /** The sums over the disks of the nodes that responded, or null if none has a limit, as with S3. */
  readonly free_bytes: number | null;
  readonly total_bytes: number | null;
}

/** The last line before `done`. Only administrators get `blobs` and `drives`. */
export interface UsageSummary {
  /** All objects in the place, including those in none of its folders. */
  readonly total: Usage;
  /** The standalone blobs, unless a place was named. Null if they could not be counted. */
  readonly blobs?: BlobTotals | null;
  /** Why `blobs` is null. */
  readonly blobs_unknown?: string;
  /** Null if the blobs could not be counted. */
  readonly drives?: DriveUsage | null;
}

/** Clients give up on a silent node, so `counting` is sent every second. It has the bucket, or "" for the blobs. */
export type UsageLine =
  PlaceUsage | UsageSummary | { readonly counting: string } | { readonly done: true } | { readonly error: string };
