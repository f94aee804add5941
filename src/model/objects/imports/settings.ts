/** The bucket settings that an import brings, and how they are compared. */

import type { LifecycleRule } from "../../buckets/lifecycle-rules.ts";
import type { BucketSettings } from "../../buckets/settings.ts";
import type { SettingName } from "../../buckets/settings-table.ts";
import { isMarked } from "../../iam/policy/minio.ts";
import { statementsIn } from "../../iam/policy/statement-json.ts";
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

/** Like `valuesOf`, but the same however a policy or a lifecycle rule is spelled. */
export function meaningOf(title: SettingTitle, settings: BucketSettings): unknown {
  if (title === "lifecycle rules") return meaningOfRules(settings.lifecycle?.rules ?? []);
  return title === "policy" ? meaningOfPolicy(settings.policy) : valuesOf(title, settings);
}

export function haveSame(title: SettingTitle, a: BucketSettings, b: BucketSettings): boolean {
  return digestOf(meaningOf(title, a)) === digestOf(meaningOf(title, b));
}

/** Buckets with the same digest let the same clients read their objects. */
export function accessDigestOf({ acl, publicAccessBlock, ownership, policy }: BucketSettings): string {
  return digestOf({ acl, publicAccessBlock, ownership, policy: meaningOfPolicy(policy) });
}

/**
 * A set-up script that runs on both servers sends the same policy to each, but MinIO shows it in its own spelling. So
 * this ignores names, the order of statements and values, and whether a single value is in a list. It also ignores the
 * principal, because cask accepts only one.
 */
export function meaningOfPolicy(policy: string | null): unknown {
  if (policy === null) return null;
  const statements = statementsIn(policy).map((statement) =>
    digestOf(asSets({ ...statement, Sid: [], Principal: [] })),
  );
  return { isOfMinio: isMarked(policy), version: JSON.parse(policy).Version, statements: statements.sort() };
}

/** Clients and servers make up the ids of rules, and write the same filter in several forms. */
function meaningOfRules(rules: readonly LifecycleRule[]): string[] {
  const meanings = rules.map(({ id: _id, form: _form, prefix = "", tags = [], endsMarkers = false, ...rest }) =>
    digestOf({ ...rest, prefix, tags: tags.toSorted(), endsMarkers }),
  );
  return meanings.sort();
}

function asSets(value: unknown): unknown {
  if (typeof value !== "object" || value === null || Array.isArray(value)) return [value].flat().map(String).sort();
  return Object.fromEntries(Object.entries(value).map(([name, each]) => [name, asSets(each)]));
}
