import { formatBytes, formatCount, formatSeconds } from "../../core/format.ts";
import type { BucketSettings } from "../../files/buckets.ts";
import type { BucketTotals } from "../../files/directory/lists.ts";
import type { LifecycleRule } from "../../files/history/rules.ts";
import { type Html, html } from "../../http/html.ts";

export interface HistorySettings extends Pick<BucketTotals, "old"> {
  readonly settings: BucketSettings;
  /** How long replaced and deleted files are kept. */
  readonly keepMs: number;
}

/** Only clients of S3 change these settings. */
export function historySettings(page: HistorySettings): Html {
  const rules = page.settings.lifecycle?.rules ?? [];
  const rows = [
    ["Versioning", versioningState(page)],
    [
      "Replaced and deleted files",
      `${page.settings.versioning ? "Unless versioning keeps them, they" : "They"} can be restored for ${formatSeconds(page.keepMs / 1_000)}.`,
    ],
    ["Object lock", lockState(page.settings)],
    ["Lifecycle rules", rules.length === 0 ? "None." : rules.map((rule) => html`<div>${ruleText(rule)}</div>`)],
  ] as const;
  return html`<section id="history"><h2>History</h2>
<table class="facts-table">${rows.map(([title, value]) => html`<tr><th scope="row">${title}</th><td>${value}</td></tr>`)}</table>
<p><small>A client of S3 changes versioning, object lock and lifecycle rules.</small></p></section>`;
}

function versioningState({ settings: { versioning }, old }: HistorySettings): string {
  if (!versioning) return "Off.";
  return old
    ? `${versioning}. ${formatBytes(old.bytes)} in ${formatCount(old.files, "old version")}.`
    : `${versioning}.`;
}

function lockState({ objectLock }: BucketSettings): string {
  if (!objectLock?.byDefault) return objectLock ? "On, without a default retention." : "Off.";
  const { mode, days = 0, years } = objectLock.byDefault;
  const time = years ? formatCount(years, "year") : formatCount(days, "day");
  return `On. New versions are locked for ${time}, in the mode ${mode.toLowerCase()}.`;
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
    prefix && `names that begin with ${prefix}`,
    ...tags.map(([key, value]) => `tag ${key}=${value}`),
    aboveBytes !== undefined && `above ${formatBytes(aboveBytes)}`,
    belowBytes !== undefined && `below ${formatBytes(belowBytes)}`,
  ];
  const except = oldKeptCount ? `, except the newest ${oldKeptCount}` : "";
  const effects = [
    days !== undefined && `Files expire after ${formatCount(days, "day")}.`,
    dateMs !== undefined && `Files expire on ${new Date(dateMs).toISOString().slice(0, 10)}.`,
    oldDays !== undefined && `Old versions are deleted after ${formatCount(oldDays, "day")}${except}.`,
    rule.endsMarkers && "Delete markers without versions are removed.",
    uploadDays !== undefined && `Unfinished uploads end after ${formatCount(uploadDays, "day")}.`,
  ];
  return html`<b>${id}</b> ${!isEnabled && html`<span class="tag">disabled</span> `}(${filters.filter(Boolean).join(", ") || "all files"}): ${effects.filter(Boolean).join(" ")}`;
}
