/** The bodies of requests that starting states and operations share. */

import { DAY_MS } from "../../../../src/core/limits.ts";
import { element } from "../lagging/bucket-actions.ts";
import { WALL_START_MS } from "../sim-clock.ts";
import type { Upload } from "./fixture.ts";

export function tag(key: string, value: string): string {
  return element("Tag", element("Key", key) + element("Value", value));
}

export function tagging(key: string, value: string): string {
  return element("Tagging/TagSet", tag(key, value));
}

export function versioning(status: "Enabled" | "Suspended"): string {
  return element("VersioningConfiguration/Status", status);
}

export function lockConfiguration(days: number): string {
  const rule = element("Rule/DefaultRetention", element("Mode", "GOVERNANCE") + element("Days", String(days)));
  return element("ObjectLockConfiguration", element("ObjectLockEnabled", "Enabled") + rule);
}

export function retention(mode: "GOVERNANCE" | "COMPLIANCE", days: number): string {
  const until = new Date(WALL_START_MS + days * DAY_MS).toISOString();
  return element("Retention", element("Mode", mode) + element("RetainUntilDate", until));
}

export function lifecycle(filter: string, expiration: string): string {
  const rule = element("ID", "rule") + element("Status", "Enabled") + element("Filter", filter);
  return element("LifecycleConfiguration/Rule", rule + element("Expiration", expiration));
}

export function completion(upload: Upload | undefined): string {
  return element("CompleteMultipartUpload/Part", element("PartNumber", "1") + element("ETag", upload?.partEtag ?? ""));
}
