import { effectiveTtl } from "../../../model/buckets/lifecycle-rules.ts";
import type { BucketSettings } from "../../../model/buckets/settings.ts";
import type { SettingsTopic } from "../../access/settings-actions.ts";

/** The settings that each form shows or replaces. A change of any other one does not outdate the form. */
const SHOWN_BY: Readonly<Record<SettingsTopic | "delete-bucket", readonly (keyof BucketSettings)[]>> = {
  access: ["acl", "policy"],
  policy: ["policy"],
  "delete-policy": ["policy"],
  block: ["publicAccessBlock"],
  ownership: ["ownership"],
  cors: ["cors"],
  versioning: ["versioning"],
  lock: ["objectLock"],
  encryption: ["isEncrypted", "kmsKeyId"],
  lifecycle: ["lifecycle"],
  expiry: ["ttlSeconds", "lifecycle"],
  cache: ["maxBytes"],
  quota: ["quotaBytes"],
  notifications: ["eventRules"],
  tags: ["tags"],
  "delete-bucket": [],
};

/** The state for `guardFields`. The time of creation tells a bucket from a later one with its name. */
export function shownSettings(form: keyof typeof SHOWN_BY, settings: BucketSettings): unknown {
  const shown = { ...settings, ttlSeconds: effectiveTtl(settings) };
  return [settings.createdMs, ...SHOWN_BY[form].map((name) => shown[name])];
}
