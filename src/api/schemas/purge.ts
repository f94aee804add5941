import type { FormerBlobState } from "../../model/objects/standalone/bans.ts";

/** The versions in a place, without delete markers. */
export interface PlaceContents {
  /** Deleted and overwritten versions that still have their data. */
  readonly deleted: number;
  readonly current: number;
  readonly noncurrent: number;
  /** The place is too large to be counted, so there may be more of each. */
  readonly incomplete: boolean;
}

/** The response of `DELETE /files/?deleted`. */
export interface PurgeAnswer {
  /** The number of nodes that know of the purge. */
  readonly nodes: number;
  /** Only for a key or a prefix: what it had just before the purge. */
  readonly versions?: PlaceContents;
  /** Only for a key: this purge or an earlier one has found versions that its current one has replaced. */
  readonly overwritten?: true;
  /** Only for a key or a prefix: it has an unfinished multipart upload, whose parts stay. */
  readonly unfinished_upload?: true;
  /** The place has no versions, and its bucket neither exists nor is known to have been deleted. */
  readonly no_such_bucket?: true;
  /** Only for a hash. False if it is neither banned nor stored. */
  readonly banned?: boolean;
}

/** The response of `DELETE /file/<key>/`. */
export interface BlobDeletionAnswer {
  readonly key: string;
  readonly deleted: boolean;
  readonly nodes: number;
  /** It is missing with `?lift`. */
  readonly was?: FormerBlobState;
}
