export const S3_REQUEST_KINDS = ["read", "look", "write", "delete", "list"] as const;
export type S3RequestKind = (typeof S3_REQUEST_KINDS)[number];

/** Requests and bytes since the start. Each attempt counts, as on the bill. */
export class S3Traffic {
  readonly requests: Record<S3RequestKind, number> = { read: 0, look: 0, write: 0, delete: 0, list: 0 };
  bytes_in = 0;
  bytes_out = 0;
  /** Attempts that failed and were repeated. */
  retries = 0;
  /** Requests that failed in the end. */
  failures = 0;
  /** Unrecognised objects below the prefix, as of the last complete listing. */
  foreign_objects = 0;
  /** The cost of a whole scrub pass, estimated from the last complete listing. */
  scrub_pass: { readonly requests: number; readonly bytes: number } | null = null;
}

export type S3Figures = Readonly<S3Traffic>;
