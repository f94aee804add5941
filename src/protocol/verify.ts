import type { Verdict } from "../objects/verify/content-check.ts";

/** A version that is not good, or that was recovered. */
export type Finding = Verdict & {
  readonly bucket: string;
  readonly name: string;
  /** The version id, as S3 clients see it. */
  readonly version_id: string;
  readonly is_latest: boolean;
  readonly size: number;
  /** A blob was rebuilt from quarantine. `state` describes the version after that. */
  readonly recovered: boolean;
};

/** Counts of versions. `checked` is the sum of the three states. */
export interface VerifyProgress {
  checked: number;
  good: number;
  damaged: number;
  unknown: number;
  recovered: number;
}

/** One line of `GET /verify/` or `POST /verify/`. The last one has `done` or `error`. */
export type VerifyLine = Finding | VerifyProgress | { readonly done: true } | { readonly error: string };
