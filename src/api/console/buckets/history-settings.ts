import { formatBytes, formatCount, formatSeconds } from "../../../core/format.ts";
import type { LifecycleRule } from "../../../model/buckets/lifecycle-rules.ts";
import type { BucketSettings } from "../../../model/buckets/settings.ts";
import { type Html, html } from "../../http/html.ts";
import { input, select } from "../controls.ts";
import { fieldOfRule, RULE_PERIODS } from "./history-fields.ts";
import {
  ASK_FIRST,
  DELETES,
  faultIn,
  type SettingsPage,
  type SettingsSection,
  settingsForm,
} from "./settings-section.ts";

export const RETENTION_LABELS = { "": "None", GOVERNANCE: "Governance", COMPLIANCE: "Compliance" };

export const VERSIONING_SECTION: SettingsSection = {
  topic: "versioning",
  title: "Versioning",
  shownBy: "s3:GetBucketVersioning",
  state: versioningState,
  explanation: (page) => {
    const period = formatSeconds(page.keepMs / 1_000);
    const extension = page.settings.versioning ? ", or as long as versioning keeps them" : "";
    return `Overwritten and deleted objects can be restored for ${period}${extension}.`;
  },
  editor(page) {
    const isOn = page.settings.versioning === "Enabled";
    const button = html`${ASK_FIRST}<button name="versioning" value="${isOn ? "Suspended" : "Enabled"}">${isOn ? "Suspend" : "Enable"} versioning</button>
<small>Noncurrent versions stay until you or a lifecycle rule delete them. Versioning can be suspended, but not removed.</small>`;
    return page.settings.objectLock
      ? html`<p>Object lock needs versioning.</p>`
      : settingsForm(page, "versioning", button);
  },
};

export const LOCK_SECTION: SettingsSection = {
  topic: "lock",
  title: "Object lock",
  shownBy: "s3:GetBucketObjectLockConfiguration",
  state: ({ settings }) => lockState(settings),
  explanation: () => "Protects versions from deletion. Once object lock is enabled, it can't be turned off.",
  editor(page, fields, save) {
    if (page.settings.versioning !== "Enabled") return html`<p>To use object lock, enable versioning first.</p>`;
    const period = input(
      "Retention period",
      "period",
      fields,
      html`type="number" min="1" ${faultIn(page, "lock", "retention")}`,
    );
    const unit = select("Unit", "period_unit", fields, ["days", "years"]);
    const controls = html`${select("Default retention", "mode", fields, RETENTION_LABELS)}
<div class="pair">${period}${unit}</div>`;
    return page.settings.objectLock
      ? save(controls)
      : settingsForm(page, "lock", html`${controls}<button>Enable object lock…</button>`);
  },
};

export const LIFECYCLE_SECTION: SettingsSection = {
  topic: "lifecycle",
  title: "Lifecycle rules",
  shownBy: "s3:GetLifecycleConfiguration",
  state: ({ settings }) => lifecycleState(settings),
  explanation: () => "Rules delete objects, noncurrent versions or incomplete uploads when they reach an age.",
  details: (page) => html`${page.settings.lifecycle?.rules.map((rule) => ruleItem(page, rule))}`,
  editor(page, fields) {
    const periods = Object.entries(RULE_PERIODS).map(([name, label]) =>
      input(label, name, fields, html`type="number" min="1" ${faultIn(page, "lifecycle", "days")}`),
    );
    const prefix = input(
      "Prefix",
      "prefix",
      fields,
      html`placeholder="all objects" ${faultIn(page, "lifecycle", "prefix")}`,
    );
    const controls = html`${ASK_FIRST}${prefix}${periods}<button class="primary">Add the rule</button>`;
    const form = settingsForm(page, "lifecycle", controls);
    return html`<details ${page.refused?.topic === "lifecycle" && "open"}><summary>New lifecycle rule</summary>${form}</details>`;
  },
};

function ruleItem(page: SettingsPage, rule: LifecycleRule): Html {
  const button = (text: string) =>
    html`<button class="small" name="${text.toLowerCase()}" value="${fieldOfRule(rule)}" aria-label="${text} ${rule.id}">${text}</button> `;
  const buttons = html`<p>${[rule.isEnabled ? "Disable" : "Enable", "Remove"].map(button)}</p>`;
  return html`<div><p>${ruleText(rule)}</p>${settingsForm(page, "lifecycle", buttons)}</div>`;
}

function versioningState({ settings: { versioning }, old, may }: SettingsPage): string {
  if (!versioning) return "Off";
  return old && may("s3:ListBucket")
    ? `${versioning}, with ${formatBytes(old.bytes)} in ${formatCount(old.files, "noncurrent version")}`
    : versioning;
}

function lockState({ objectLock }: BucketSettings): string {
  if (!objectLock?.byDefault) return objectLock ? "On, without a default retention" : "Off";
  const { mode, days = 0, years } = objectLock.byDefault;
  const time = years ? formatCount(years, "year") : formatCount(days, "day");
  return `New versions are locked for ${time}, in ${mode.toLowerCase()} mode`;
}

function lifecycleState({ lifecycle }: BucketSettings): Html | string {
  if (!lifecycle) return "None";
  const enabled = lifecycle.rules.filter(({ isEnabled }) => isEnabled);
  const deletes = enabled.some(({ days, dateMs, oldDays }) => (days ?? dateMs ?? oldDays) !== undefined);
  return html`${formatCount(lifecycle.rules.length, "rule")}${enabled.length === 0 && ", disabled"} ${deletes && DELETES}`;
}

function ruleText(rule: LifecycleRule): Html {
  const {
    id,
    isEnabled,
    prefix,
    tags = [],
    aboveBytes,
    belowBytes,
    days,
    dateMs,
    oldDays,
    oldKeptCount,
    uploadDays,
  } = rule;
  const filters = [
    prefix && `prefix ${prefix}`,
    ...tags.map(([key, value]) => `tag ${key}=${value}`),
    aboveBytes !== undefined && `above ${formatBytes(aboveBytes)}`,
    belowBytes !== undefined && `below ${formatBytes(belowBytes)}`,
  ];
  const delay = oldDays ? ` after ${formatCount(oldDays, "day")}` : "";
  const except = oldKeptCount ? `, except the newest ${oldKeptCount}` : "";
  const effects = [
    days !== undefined && `Objects expire after ${formatCount(days, "day")}.`,
    dateMs !== undefined && `Objects expire on ${new Date(dateMs).toISOString().slice(0, 10)} (UTC).`,
    oldDays !== undefined && `Noncurrent versions are deleted${delay}${except}.`,
    rule.endsMarkers && "Delete markers without versions are removed.",
    uploadDays !== undefined && `Incomplete multipart uploads are aborted after ${formatCount(uploadDays, "day")}.`,
  ];
  const disabledBadge = !isEnabled && html`<span class="tag">disabled</span> `;
  const scope = filters.filter(Boolean).join(", ") || "all objects";
  return html`<b>${id}</b> ${disabledBadge}(${scope}): ${effects.filter(Boolean).join(" ")}`;
}
