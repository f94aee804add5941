import type { BucketAccess } from "../../access/effective-access.ts";
import type { BucketSettings } from "../../buckets/settings.ts";
import { formatBytes, formatCount, formatSeconds } from "../../core/format.ts";
import { type Html, html } from "../../http/html.ts";
import { publicBadges } from "../access-table.ts";

export interface BucketSummary {
  readonly settings: BucketSettings;
  readonly isIntact: boolean;
  readonly anonymous: BucketAccess;
  /** New objects are encrypted, by the bucket's default or by the server's. */
  readonly isEncrypted: boolean;
}

export function bucketBadges({ settings, isIntact, anonymous, isEncrypted }: BucketSummary): Html[] {
  if (!isIntact) return [...publicBadges(anonymous), html`<span class="tag bad">damaged settings</span> `];
  const { ttlSeconds, quotaBytes, maxBytes, cors, versioning, objectLock, lifecycle } = settings;
  const texts = [
    versioning && (versioning === "Enabled" ? "versioned" : "versioning suspended"),
    objectLock && "object lock",
    isEncrypted && "encrypted",
    ttlSeconds !== null && `objects expire after ${formatSeconds(ttlSeconds)}`,
    quotaBytes !== null && `quota of ${formatBytes(quotaBytes)}`,
    maxBytes !== null && `keeps ${formatBytes(maxBytes)}`,
    lifecycle && formatCount(lifecycle.rules.length, "lifecycle rule"),
    cors.length > 0 && formatCount(cors.length, "CORS rule"),
  ];
  return [
    ...publicBadges(anonymous),
    ...texts.flatMap((text) => (text ? html`<span class="tag">${text}</span> ` : [])),
  ];
}
