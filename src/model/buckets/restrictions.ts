/**
 * Combines the access settings of two buckets, for objects that move from a deleted or saved one into the present one.
 */

import { isDeepStrictEqual } from "node:util";
import { settingsOfPolicy } from "../iam/policy/bucket-policy.ts";
import { asBucketPolicyOfMinio, isMarked } from "../iam/policy/minio.ts";
import { denialsIn, isCovered, statementsIn } from "../iam/policy/statement-json.ts";
import { withVersioningOf } from "../metadata/store/versions/versioning.ts";
import { BLOCKS, type PublicAccessBlock } from "./setting-values.ts";
import type { BucketSettings } from "./settings.ts";

/** The settings that decide who may use a bucket's objects. They are always written and carried along together. */
export type AccessSettings = Pick<
  BucketSettings,
  "acl" | "policy" | "publicPrefixes" | "publicLists" | "publicAccessBlock" | "ownership"
>;

export function accessSettingsOf(settings: AccessSettings): AccessSettings {
  const { acl, policy, publicPrefixes, publicLists, publicAccessBlock, ownership } = settings;
  return { acl, policy, publicPrefixes, publicLists, publicAccessBlock, ownership };
}

/** The settings that keep a bucket's objects from being destroyed, or from being stored in the clear. */
export type Protections = Pick<BucketSettings, "versioning" | "objectLock" | "isEncrypted" | "kmsKeyId">;

export function protectionsOf(settings: Protections): Protections {
  return withProtections(settings, {});
}

/** Returns the protections of both. Where both have one, that of `own` counts. */
export function withProtections(own: Protections, other: Protections = {}): Protections {
  const { isEncrypted, kmsKeyId } = own.isEncrypted ? own : other;
  return {
    ...withVersioningOf(own, other),
    ...(isEncrypted && { isEncrypted }),
    ...(isEncrypted && kmsKeyId !== undefined && { kmsKeyId }),
  };
}

export function haveSameAccess(a: AccessSettings, b: AccessSettings): boolean {
  return isDeepStrictEqual(accessSettingsOf(a), accessSettingsOf(b));
}

/**
 * Returns settings with the restrictions of both, and only the grants that both have. Where `own` is strict enough, it
 * is unchanged. Throws BAD_REQUEST if the combined policy exceeds a limit.
 */
export function strictest(bucket: string, own: AccessSettings, other: AccessSettings): AccessSettings {
  const blocks = BLOCKS.map((name) => [name, [own, other].some((each) => each.publicAccessBlock?.[name])]);
  return {
    ...accessSettingsOf({ ...own, ...strictestPolicy(bucket, own.policy, other.policy) }),
    acl: other.acl === "private" ? other.acl : own.acl,
    ...(other.publicAccessBlock && { publicAccessBlock: Object.fromEntries(blocks) as PublicAccessBlock }),
    ...(other.ownership === "BucketOwnerEnforced" && { ownership: other.ownership }),
  };
}

export function hasRestrictions({ policy, publicAccessBlock, ownership }: AccessSettings): boolean {
  return denialsIn(policy).length > 0 || publicAccessBlock !== undefined || ownership === "BucketOwnerEnforced";
}

function strictestPolicy(bucket: string, ownText: string | null, otherText: string | null): Partial<AccessSettings> {
  const own = statementsIn(ownText);
  const other = statementsIn(otherText);
  const kept = own.filter((each) => each.Effect === "Deny" || isCovered(each, other));
  const added = other.filter((each) => (each.Effect === "Deny" || isCovered(each, own)) && !isCovered(each, kept));
  const denying = [ownText, otherText].filter((text) => denialsIn(text).length > 0);
  const isOfMinio = [ownText, otherText].some(isMarked) && denying.every(isMarked);
  if (kept.length === own.length && added.length === 0 && isOfMinio === isMarked(ownText)) return {};
  const Statement = [...kept, ...added];
  if (Statement.length === 0) return { policy: null, publicPrefixes: [], publicLists: undefined };
  const text = JSON.stringify({ Version: "2012-10-17", Statement });
  return settingsOfPolicy(isOfMinio ? asBucketPolicyOfMinio(text) : text, bucket);
}
