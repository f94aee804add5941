import { type BucketSettings, DEFAULTS } from "../../../model/buckets/settings.ts";
import type { SealedKey, SealedPolicy } from "../../../model/iam/iam-records.ts";
import type { Saved } from "../lines.ts";

/** The access keys, policies and bucket settings of a saved state, by their names and in the state's order. */
export interface SavedAccess {
  readonly keys: ReadonlyMap<string, SealedKey>;
  readonly policies: ReadonlyMap<string, SealedPolicy>;
  readonly buckets: ReadonlyMap<string, BucketSettings>;
}

/** Reads only the beginning of the state, because these lines precede all objects and blobs. */
export async function readSavedAccess(lines: AsyncIterable<Saved> | Iterable<Saved>): Promise<SavedAccess> {
  const keys = new Map<string, SealedKey>();
  const policies = new Map<string, SealedPolicy>();
  const buckets = new Map<string, BucketSettings>();
  for await (const line of lines) {
    if (line.kind === "accessKey") keys.set(line.accessKey.name, line.accessKey);
    else if (line.kind === "policy") policies.set(line.accessPolicy.name, line.accessPolicy);
    else if (line.kind === "bucket") buckets.set(line.bucket, { ...DEFAULTS, ...line.settings });
    else break;
  }
  return { keys, policies, buckets };
}
