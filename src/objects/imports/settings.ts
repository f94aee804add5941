/** The bucket settings that an import brings, and how they are compared. */

import { type AccessSettings, accessSettingsOf } from "../../buckets/restrictions.ts";
import type { BucketSettings } from "../../buckets/settings.ts";
import type { SettingName } from "../../buckets/settings-table.ts";
import { digestOf } from "./ledger.ts";

/** By their titles, in the order in which an import sets them. */
export const IMPORTED_SETTINGS = {
  "public access block": ["publicAccessBlock"],
  "ownership controls": ["ownership"],
  policy: ["policy", "publicPrefixes", "publicLists"],
  versioning: ["versioning"],
  "object lock": ["objectLock"],
  "default encryption": ["isEncrypted", "kmsKeyId"],
  "lifecycle rules": ["lifecycle"],
  notifications: ["eventRules"],
  "CORS rules": ["cors"],
  tags: ["tags"],
  quota: ["quotaBytes"],
} as const satisfies Record<string, readonly SettingName[]>;

export type SettingTitle = keyof typeof IMPORTED_SETTINGS;
export const SETTING_TITLES = Object.keys(IMPORTED_SETTINGS) as SettingTitle[];

export function valuesOf(title: SettingTitle, settings: BucketSettings): Partial<BucketSettings> {
  return Object.fromEntries(IMPORTED_SETTINGS[title].map((name) => [name, settings[name]]));
}

export function haveSame(title: SettingTitle, a: BucketSettings, b: BucketSettings): boolean {
  return digestOf(valuesOf(title, a)) === digestOf(valuesOf(title, b));
}

/** Buckets with the same digest let the same clients read their objects. */
export function accessDigestOf(settings: AccessSettings): string {
  return digestOf(accessSettingsOf(settings));
}
