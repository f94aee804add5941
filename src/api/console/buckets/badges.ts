import { formatBytes, formatCount, formatSeconds } from "../../../core/format.ts";
import type { BucketSettings } from "../../../model/buckets/settings.ts";
import type { Action } from "../../../model/iam/policy/actions.ts";
import type { BucketAccess } from "../../access/effective-access.ts";
import { type Html, html } from "../../http/html.ts";
import { publicBadges } from "../access-table.ts";
import { lifetimeIn } from "./lifetime.ts";

export interface BucketSummary {
  readonly settings: BucketSettings;
  readonly isIntact: boolean;
  readonly anonymous: BucketAccess;
  /** New objects are encrypted, by the bucket's default or by the server's. */
  readonly isEncrypted: boolean;
  /** Whether the viewer has an action on the bucket. */
  readonly may: (action: Action) => boolean;
}

export function bucketBadges({ settings, isIntact, anonymous, isEncrypted, may }: BucketSummary): Html[] {
  if (!isIntact) return [...publicBadges(anonymous), html`<span class="tag bad">damaged settings</span> `];
  const { quotaBytes, maxBytes, cors, versioning, objectLock, lifecycle } = settings;
  const { seconds, hasEarlier } = lifetimeIn(settings);
  const seesLimits = may("s3:GetLifecycleConfiguration");
  const texts = [
    versioning && may("s3:GetBucketVersioning") && (versioning === "Enabled" ? "versioned" : "versioning suspended"),
    objectLock && may("s3:GetBucketObjectLockConfiguration") && "object lock",
    isEncrypted && may("s3:GetEncryptionConfiguration") && "encrypted",
    seconds !== null &&
      seesLimits &&
      `objects expire after ${formatSeconds(seconds)}${hasEarlier ? " or earlier" : ""}`,
    quotaBytes !== null && seesLimits && `quota of ${formatBytes(quotaBytes)}`,
    maxBytes !== null && seesLimits && `keeps ${formatBytes(maxBytes)}`,
    lifecycle && seesLimits && formatCount(lifecycle.rules.length, "lifecycle rule"),
    cors.length > 0 && may("s3:GetBucketCORS") && formatCount(cors.length, "CORS rule"),
  ];
  return [
    ...publicBadges(anonymous),
    ...texts.flatMap((text) => (text ? html`<span class="tag">${text}</span> ` : [])),
  ];
}
