/** Reads a bucket's settings through S3, for the parsers of the takeover. */

import { corsIn } from "../../../api/s3/buckets/cors.ts";
import { ownershipIn, publicAccessBlockIn } from "../../../api/s3/buckets/public-access.ts";
import { parseXml } from "../../../api/s3/xml.ts";
import { checkBucket } from "../../../core/bucket-name.ts";
import { messageOf } from "../../../core/errors.ts";
import { type BucketSettings, DEFAULTS } from "../../../model/buckets/settings.ts";
import { settingsOfPolicy } from "../../../model/iam/policy/bucket-policy.ts";
import { COCKATIEL_BUCKET } from "../../../model/metadata/object-version.ts";
import type { SettingTitle } from "../../../model/objects/imports/settings.ts";
import { type Provided, SETTINGS, type Setting } from "../../../server/takeover/buckets.ts";
import { Blocker, type Problems } from "../../../server/takeover/problems.ts";
import { grantsIn } from "./acl.ts";
import { hasStatus, SourceError } from "./connection.ts";
import { withSortedLists } from "./policies.ts";
import { ADMIN_API, type Source } from "./server.ts";

export interface SourceBucket {
  readonly name: string;
  readonly settings: BucketSettings;
  /** The settings that could not be read. They stay as they are in cask. */
  readonly unknown: ReadonlySet<SettingTitle>;
}

interface Subresource extends Setting {
  readonly title: SettingTitle;
  /** Without this setting, the bucket is left out, because versions could be lost or objects become readable. */
  readonly isEssential?: boolean;
  /** Servers send an empty document for what is not set. A real one matches this. */
  readonly ifSet?: RegExp;
}

const HAS_VERSIONING = /<Status>\w/;

const OF_ALL: Readonly<Record<string, Subresource>> = {
  versioning: { ...SETTINGS.VersioningConfigXML, isEssential: true, ifSet: HAS_VERSIONING },
  "object-lock": { ...SETTINGS.ObjectLockConfigXML, ifSet: />Enabled</ },
  encryption: { ...SETTINGS.EncryptionConfigXML, ifSet: /<Rule/ },
  lifecycle: { ...SETTINGS.LifecycleConfigXML, ifSet: /<Rule/ },
  notification: SETTINGS.NotificationConfigXML,
  tagging: { ...SETTINGS.TaggingConfigXML, ifSet: /<Tag>/ },
  cors: {
    title: "CORS rules",
    read: (text) => ({ cors: corsIn(parseXml(text, "CORSConfiguration")) }),
    ifSet: /<CORSRule/,
  },
};

const OF_MINIO: Readonly<Record<string, Subresource>> = {
  ...OF_ALL,
  // On MinIO, a bucket policy binds only anonymous clients, so leaving it out grants nothing.
  policy: { title: "policy", read: (text, bucket) => SETTINGS.PolicyConfigJSON.read(withSortedLists(text), bucket) },
  quota: SETTINGS.QuotaConfigJSON,
};

const OF_OTHERS: Readonly<Record<string, Subresource>> = {
  ...OF_ALL,
  policy: { title: "policy", read: settingsOfPolicy, isEssential: true },
  publicAccessBlock: {
    title: "public access block",
    read(text) {
      // Ceph 16 gives the root element another name.
      const standard = text.replaceAll("BlockPublicAccessBlockConfiguration", "PublicAccessBlockConfiguration");
      return { publicAccessBlock: publicAccessBlockIn(parseXml(standard, "PublicAccessBlockConfiguration")) };
    },
    isEssential: true,
  },
  ownershipControls: {
    title: "ownership controls",
    read: (text) => ({ ownership: ownershipIn(parseXml(text, "OwnershipControls")) }),
    ifSet: /<ObjectOwnership>\w/,
  },
};

/** Subresources that can't be imported, each with a test of whether it is in use. */
const NOT_IMPORTED: Readonly<Record<string, (text: string) => boolean>> = {
  replication: (text) => text.includes("<Rule"),
  website: (text) => /<(IndexDocument|RedirectAllRequestsTo)/.test(text),
  logging: (text) => "LoggingEnabled" in parseXml(text, "BucketLoggingStatus"),
  // In S3, a public bucket ACL allows listing. In cask, it would publish the objects.
  acl: (text) => grantsIn(text).length > 0,
};

/** Rejects if the bucket must be left out with its objects. */
export async function readBucket(
  source: Source,
  name: string,
  provided: Provided,
  problems: Problems,
): Promise<SourceBucket> {
  checkBucket(name);
  if (name === COCKATIEL_BUCKET) throw new Error("cask reserves this name");
  const settings = { ...DEFAULTS, createdMs: source.buckets.get(name) ?? null };
  const unknown = new Set<SettingTitle>();
  for (const [subresource, setting] of Object.entries(source.isMinio ? OF_MINIO : OF_OTHERS)) {
    const { title, read, least, isEssential, ifSet = /./ } = setting;
    try {
      const text = await fetchSetting(source, name, subresource);
      if (text === undefined || !ifSet.test(text)) continue;
      Object.assign(settings, least);
      Object.assign(settings, read(text, name, provided));
    } catch (error) {
      if (error instanceof Blocker) throw new Error(`it has default encryption, ${NO_MASTER_KEY}`);
      const isUnread = error instanceof SourceError;
      if (isEssential && (isUnread || !least)) throw new Error(`its ${title} can't be read: ${messageOf(error)}`);
      if (isUnread) unknown.add(title);
      problems.add(`the ${title} of the bucket ${name}`, error);
    }
  }
  for (const [subresource, isInUse] of Object.entries(NOT_IMPORTED)) {
    await problems.attempt(`the ${subresource} setting of the bucket ${name}`, async () => {
      const text = await fetchSetting(source, name, subresource);
      if (text !== undefined && isInUse(text)) throw new Error("cask can't import this setting");
    });
  }
  return { name, settings, unknown };
}

/** Reads only what a listing needs. */
export async function readVersioning(source: Source, bucket: string): Promise<Pick<BucketSettings, "versioning">> {
  const text = (await fetchSetting(source, bucket, "versioning")) ?? "";
  return HAS_VERSIONING.test(text) ? SETTINGS.VersioningConfigXML.read(text) : {};
}

export const NO_MASTER_KEY =
  "but cask has no master key: set CASK_ENCRYPTION_KEYS or MINIO_KMS_SECRET_KEY on all nodes";

async function fetchSetting({ connection }: Source, bucket: string, subresource: string): Promise<string | undefined> {
  if (subresource !== "quota") return connection.subresource({ path: bucket }, subresource);
  try {
    return (await connection.read({ path: `${ADMIN_API}/get-bucket-quota`, query: { bucket } })).body.toString();
  } catch (error) {
    if (hasStatus(error, 404) && error.code === "XMinioAdminNoSuchQuotaConfiguration") return undefined;
    throw error;
  }
}
