import type { AccessKey } from "../../core/access-key.ts";
import { placesByRight } from "../../core/grants.ts";
import { quoted } from "../../core/printable.ts";
import type { ListedKey } from "../../model/iam/stored-keys.ts";

/** An access key with its expiry as a date. `ends` is omitted if the key works until it is removed. */
type WithEnd<Key> = Omit<Key, "endsMs"> & { readonly ends?: string };

/** The response of `GET /keys/`. */
export interface KeyList {
  readonly keys: ReadonlyArray<WithEnd<Omit<ListedKey, "createdMs">> & { readonly created: string | null }>;
  /** Whether an access key still depends on CASK_CLUSTER_SECRET_OLD, or null if that is not set. */
  readonly needs_old_secret: boolean | null;
}

/** The response of `POST /keys/`. */
export interface AddedKey extends WithEnd<AccessKey> {
  /** The access key's buckets that do not exist. */
  readonly missing_buckets: readonly string[];
  readonly examples: Readonly<Record<string, string>>;
}

/** The response of `GET /policies/`. */
export interface PolicyList {
  readonly policies: ReadonlyArray<{ readonly name: string; readonly policy: string }>;
}

/** The response of `GET /keys/can/`. */
export interface KeyDecision {
  readonly name: string;
  readonly action: string;
  readonly place: string;
  readonly allowed: boolean;
  readonly reason: string;
}

/** Describes an access key for listings: each permission with its buckets and prefixes, and then the policies. */
export function permissionsOf(
  key: KeyList["keys"][number],
): ReadonlyArray<readonly [kind: string, names: readonly string[]]> {
  if (key.account) return [[key.account.policy ? "part of parent" : "as parent", [key.account.parent]]];
  const all = [...placesByRight(key), ...(key.policies ? [["policy", key.policies] as const] : [])];
  return all.length > 0 ? all : [["none", []]];
}

export function oldSecretAdvice(isNeeded: boolean): string {
  return isNeeded
    ? "Keep CASK_CLUSTER_SECRET_OLD: some keys are not yet encrypted with CASK_CLUSTER_SECRET."
    : "No key needs CASK_CLUSTER_SECRET_OLD. You can remove it once all nodes use the new secret.";
}

export function missingBucketAdvice(bucket: string): string {
  return `The bucket ${bucket} does not exist yet. S3 clients need it: create it with "cask mb ${quoted(bucket)}".`;
}
