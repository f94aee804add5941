import type { AccessKey } from "../core/access-key.ts";
import type { ListedKey } from "../files/system/stored-keys.ts";

/** `ends`: missing if the key works until it is removed. */
type WithEnd<Key> = Omit<Key, "endsMs"> & { readonly ends?: string };

/** The response of `GET /keys/`. */
export interface KeyList {
  readonly keys: ReadonlyArray<WithEnd<Omit<ListedKey, "createdMs">> & { readonly created: string | null }>;
  /** Null without CASK_CLUSTER_SECRET_OLD. */
  readonly needs_old_secret: boolean | null;
}

/** The response of `POST /keys/`. */
export interface AddedKey extends WithEnd<AccessKey> {
  /** Buckets of the key that do not exist. Older versions of cask do not say it. */
  readonly missing_buckets?: readonly string[];
  readonly examples: Readonly<Record<string, string>>;
}

export function oldSecretAdvice(isNeeded: boolean): string {
  return isNeeded
    ? "Keep CASK_CLUSTER_SECRET_OLD: some keys are not yet encrypted with CASK_CLUSTER_SECRET."
    : "No key needs CASK_CLUSTER_SECRET_OLD. It may go when all nodes use the new secret.";
}

export function missingBucketAdvice(bucket: string): string {
  return `The bucket ${bucket} does not exist yet. Clients of S3 need it: create it with "cask mb ${bucket}".`;
}
