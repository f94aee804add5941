import type { Verdict } from "../../model/objects/verify/content-check.ts";

/** A version that is not good. */
export type Finding = Exclude<Verdict, { state: "good" }> & {
  readonly bucket: string;
  readonly name: string;
  /** The version id, as S3 clients see it. */
  readonly version_id: string;
  readonly is_latest: boolean;
  readonly size: number;
};

/** A standalone blob that is not good. */
export type BlobFinding = Exclude<Verdict, { state: "good" }> & { readonly key: string };

/** `checked` is the sum of the three states. */
export interface VerdictCounts {
  checked: number;
  good: number;
  damaged: number;
  unknown: number;
}

/** Counts of versions. */
export interface VerifyProgress extends VerdictCounts {
  /** Counts of standalone blobs, if there are any. */
  blobs?: VerdictCounts;
  /** Why there may be further standalone blobs. */
  blobs_unlisted?: string;
}

/** One line of `GET /verify/`. The last one has `done` or `error`. */
export type VerifyLine =
  | Finding
  /** Nested, because a line with a `state` stands for a version. */
  | { readonly blob: BlobFinding }
  | VerifyProgress
  | { readonly done: true }
  | { readonly error: string };
