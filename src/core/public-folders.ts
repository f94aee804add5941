import { checkBucket } from "./bucket-name.ts";

/** `read` allows only downloads. The others mean the same as for `mc anonymous set`. */
export const MODES = ["read", "download", "upload", "public"] as const;

export interface PublicFolder {
  readonly bucket: string;
  /** Empty, or with a slash at the end: `site/img` must not open `site/img-private/`. */
  readonly prefix: string;
  readonly mode: (typeof MODES)[number];
}

/** Parses `BUCKET[/FOLDER][:MODE]`. */
export function readPublicFolder(entry: string): PublicFolder {
  const [, bucket, folder = "", named = "read"] = /^([^/:]+)(?:\/([^:*?$]*))?(?::(\w+))?$/.exec(entry) ?? [];
  const mode = MODES.find((each) => each === named);
  if (bucket === undefined || mode === undefined) {
    throw new Error(`expected BUCKET or BUCKET/FOLDER without * ? $, optionally followed by :${MODES.join(" or :")}`);
  }
  checkBucket(bucket);
  return { bucket, prefix: folder.replace(/[^/]$/, "$&/"), mode };
}
