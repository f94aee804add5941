/** Reads MinIO's bucket settings with the parsers that S3 requests use. */

import * as v from "valibot";
import { tagsInXml } from "../../api/s3/attributes/tags.ts";
import { eventRulesIn } from "../../api/s3/notifications/rules.ts";
import { lifecycleRuleIn } from "../../api/s3/versions/lifecycle.ts";
import { objectLockIn } from "../../api/s3/versions/object-lock.ts";
import { versioningIn } from "../../api/s3/versions/versioning.ts";
import { checkCount, checkElements, listOf, parseXml, textIn } from "../../api/s3/xml.ts";
import { KMS } from "../../api/serving/rules/encryption.ts";
import { checkKinds } from "../../api/serving/rules/event-kinds.ts";
import type { Config } from "../../config/config.ts";
import { checkBucket } from "../../core/bucket-name.ts";
import { count } from "../../core/json.ts";
import { RULES_MAX_COUNT } from "../../model/buckets/lifecycle-rules.ts";
import { type BucketSettings, EXPIRY_MAX_MS } from "../../model/buckets/settings.ts";
import { Keyring } from "../../model/encryption/keyring.ts";
import { settingsOfPolicy } from "../../model/iam/policy/bucket-policy.ts";
import { asBucketPolicyOfMinio } from "../../model/iam/policy/minio.ts";
import { statementsIn } from "../../model/iam/policy/statement-json.ts";
import { COCKATIEL_BUCKET } from "../../model/metadata/object-version.ts";
import { readConfig } from "./content.ts";
import { missingKey } from "./format/encryption.ts";
import { unpackAll } from "./format/message-pack.ts";
import { binary } from "./format/xl-meta.ts";
import { jsonParser, type Problems, parser } from "./problems.ts";
import { settingsPathOf, type Volume } from "./volume.ts";

type Settings = Partial<BucketSettings>;

export interface SourceBucket {
  readonly name: string;
  readonly settings: Settings & { readonly createdMs: number };
}

/** What a bucket's settings may refer to in cask. */
export interface Provided {
  readonly hasMasterKey: (nameOrId?: string) => boolean;
  readonly webhooks: readonly string[];
}

export interface Setting {
  readonly title: string;
  readonly read: (text: string, bucket: string, provided: Provided) => Settings;
  /** The protection that stays if the setting is left out. */
  readonly least?: Settings;
}

const metadataIn = parser(
  v.looseObject({ Created: v.pipe(binary, v.length(12)), LockEnabled: v.optional(v.boolean()) }),
);
const quotaIn = jsonParser(v.object({ quota: v.optional(count()), size: v.optional(count()) }));

const LOCKED: Settings = { versioning: "Enabled", objectLock: {} };

/** The bucket settings that are taken over, by their field names in `.metadata.bin`. */
export const SETTINGS = {
  VersioningConfigXML: {
    title: "versioning",
    read: (text) => ({ versioning: versioningIn(parseXml(text, "VersioningConfiguration")) }),
    least: { versioning: "Enabled" },
  },
  ObjectLockConfigXML: {
    title: "object lock",
    read: (text) => ({ objectLock: objectLockIn(parseXml(text, "ObjectLockConfiguration")) }),
    least: LOCKED,
  },
  EncryptionConfigXML: { title: "default encryption", read: encryptionIn, least: { isEncrypted: true } },
  LifecycleConfigXML: { title: "lifecycle rules", read: lifecycleIn },
  NotificationConfigXML: { title: "notifications", read: notificationsIn },
  TaggingConfigXML: { title: "tags", read: (text) => ({ tags: tagsInXml(parseXml(text, "Tagging")) }) },
  PolicyConfigJSON: {
    title: "policy",
    read: (text, bucket) =>
      statementsIn(text).length === 0 ? {} : settingsOfPolicy(asBucketPolicyOfMinio(text), bucket),
  },
  QuotaConfigJSON: {
    title: "quota",
    read(text) {
      const { quota, size } = quotaIn(Buffer.from(text));
      return size || quota ? { quotaBytes: size || (quota as number) } : {};
    },
  },
} as const satisfies Record<string, Setting>;

/** A bucket whose settings are unreadable is left out with its objects: they may have been locked or versioned. */
export async function readBuckets(volume: Volume, config: Config, problems: Problems): Promise<SourceBucket[]> {
  const buckets: SourceBucket[] = [];
  for (const name of volume.buckets()) {
    const settings = await problems.attempt(`the bucket ${name}, with all its objects`, () =>
      settingsOf(volume, name, config, problems),
    );
    if (settings) buckets.push({ name, settings });
  }
  return buckets;
}

async function settingsOf(volume: Volume, bucket: string, config: Config, problems: Problems) {
  // A NAS or Windows keeps folders on each disk. Its recycle bin and snapshots may even hold copies of objects.
  if (/^[#@$]/.test(bucket)) return undefined;
  if (!/^[a-z0-9][a-z0-9.-]+[a-z0-9]$/.test(bucket) && !(await volume.hasObjectsIn(bucket))) return undefined;
  checkBucket(bucket);
  const settings: Settings & { createdMs: number } = { createdMs: Math.ceil(volume.stat(bucket)?.mtimeMs || 1) };
  // Start scripts create buckets with mkdir.
  if (!volume.stat(settingsPathOf(bucket))) return settings;
  const metadata = metadataIn(unpackAll((await readConfig(volume, settingsPathOf(bucket))).subarray(4))[0]);
  const createdMs =
    1_000 * Number(metadata.Created.readBigInt64BE()) + Math.floor(metadata.Created.readUInt32BE(8) / 1e6);
  if (createdMs > 0 && createdMs < EXPIRY_MAX_MS) settings.createdMs = createdMs;
  if (metadata.LockEnabled) Object.assign(settings, LOCKED);
  for (const [field, value] of Object.entries(metadata)) {
    // Replication targets do nothing without the rules.
    const [, kind] = /^(?!BucketTargets)(\w+)Config(XML|JSON)$/.exec(field) ?? [];
    if (!kind || !Buffer.isBuffer(value) || value.length === 0) continue;
    const { title = kind.toLowerCase(), read, least } = (SETTINGS as Record<string, Setting>)[field] ?? {};
    const subject = `the ${title} of the bucket ${bucket}`;
    if (read)
      Object.assign(
        settings,
        least,
        await problems.attempt(subject, () => read(value.toString(), bucket, providedBy(config))),
      );
    else problems.add(subject, "cask can't import this setting");
  }
  if (bucket === COCKATIEL_BUCKET) throw new Error("cask reserves this name");
  return settings;
}

function providedBy(config: Config): Provided {
  const keyring = new Keyring(config.CASK_ENCRYPTION_KEYS);
  return {
    hasMasterKey: (nameOrId) => (nameOrId === undefined ? !keyring.isEmpty : keyring.idOf(nameOrId) !== undefined),
    webhooks: config.CASK_WEBHOOKS.map(({ name }) => name),
  };
}

function encryptionIn(text: string, _bucket: string, { hasMasterKey }: Provided): Settings {
  const [rule] = listOf(parseXml(text, "ServerSideEncryptionConfiguration")["Rule"]);
  const [byDefault] = listOf(rule?.["ApplyServerSideEncryptionByDefault"]);
  const kmsKeyId = byDefault?.["SSEAlgorithm"] === KMS ? (textIn(byDefault["KMSMasterKeyID"]) ?? "") : undefined;
  if (!hasMasterKey()) throw missingKey(kmsKeyId || "of MinIO");
  if (kmsKeyId && !hasMasterKey(kmsKeyId.replace(/^arn:aws:kms:/, "")))
    throw new Error(`no master key has the name ${kmsKeyId}`);
  return { kmsKeyId };
}

function lifecycleIn(text: string): Settings {
  const body = parseXml(text, "LifecycleConfiguration");
  checkElements(body, ["Rule", "ExpiryUpdatedAt"]);
  const rules = listOf(body["Rule"]);
  checkCount(rules, RULES_MAX_COUNT, "rules");
  return rules.length > 0 ? { lifecycle: { rules: rules.map(lifecycleRuleIn) } } : {};
}

function notificationsIn(text: string, _bucket: string, { webhooks }: Provided): Settings {
  const eventRules = eventRulesIn(parseXml(text, "NotificationConfiguration"));
  for (const { arn, target, events } of eventRules) {
    if (!webhooks.includes(target))
      throw new Error(`the target ${arn} is not a webhook in MINIO_NOTIFY_WEBHOOK_ENDPOINT_… or CASK_WEBHOOKS`);
    checkKinds(events);
  }
  return eventRules.length > 0 ? { eventRules } : {};
}
