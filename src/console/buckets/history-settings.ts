import type { LifecycleRule } from "../../buckets/lifecycle-rules.ts";
import type { BucketSettings } from "../../buckets/settings.ts";
import { formatBytes, formatCount, formatSeconds } from "../../core/format.ts";
import { type Html, html } from "../../http/html.ts";
import type { BucketTotals } from "../../metadata/store/lists.ts";
import { fieldOfRule, type HistoryTopic, RULE_PERIODS } from "./history-fields.ts";
import type { Topic } from "./settings-fields.ts";

export interface HistorySettings extends Pick<BucketTotals, "old"> {
  readonly settings: BucketSettings;
  /** How long replaced and deleted files are kept. */
  readonly keepMs: number;
  readonly mayConfigure: boolean;
  /** The topic that was just saved. */
  readonly saved?: string | null;
  /** A form that failed, with what was entered. */
  readonly refused?: {
    readonly topic: Topic | HistoryTopic;
    readonly fields: URLSearchParams;
    readonly problem: string;
  };
}

export function historySettings(page: HistorySettings): Html {
  const rows = [
    [
      "Replaced and deleted files",
      `${page.settings.versioning ? "Unless versioning keeps them, they" : "They"} can be restored for ${formatSeconds(page.keepMs / 1_000)}.`,
    ],
    ["Object lock", lockState(page.settings)],
  ] as const;
  return html`${versioningSection(page)}
${lifecycleSection(page)}
<section id="history"><h2>History</h2>
<table class="facts-table">${rows.map(([title, value]) => html`<tr><th scope="row">${title}</th><td>${value}</td></tr>`)}</table>
<p><small>A client of S3 changes object lock.</small></p></section>`;
}

function form(topic: HistoryTopic, content: Html): Html {
  return html`<form method="post" action="?settings=${topic}#${topic}">${content}</form>`;
}

function outcome(topic: HistoryTopic, { saved, refused }: HistorySettings): Html | false {
  if (refused?.topic !== topic) return saved === topic && html`<p class="good" role="status">Saved.</p>`;
  return html`<p class="notice" data-level="bad" role="alert">Saving failed: ${refused.problem}.</p>`;
}

function versioningSection(page: HistorySettings): Html {
  const isOn = page.settings.versioning === "Enabled";
  const button = html`<button name="versioning" value="${isOn ? "Suspended" : "Enabled"}">${isOn ? "Suspend" : "Enable"} versioning</button>
<small>Old versions stay until you or a lifecycle rule delete them. Versioning can be suspended, but not removed.</small>`;
  const change = page.settings.objectLock ? html`<p>Object lock needs versioning.</p>` : form("versioning", button);
  return html`<section id="versioning" class="topic"><div><h2>Versioning</h2><p>${versioningState(page)}</p>${outcome("versioning", page)}</div>${page.mayConfigure && change}</section>`;
}

function lifecycleSection(page: HistorySettings): Html {
  const entered = page.refused?.topic === "lifecycle" ? page.refused.fields : undefined;
  const rules = (page.settings.lifecycle?.rules ?? []).map((rule) => {
    const button = (text: string) =>
      html`<button class="small" name="${text.toLowerCase()}" value="${fieldOfRule(rule)}" aria-label="${text} ${rule.id}">${text}</button> `;
    const buttons = html`<p>${[rule.isEnabled ? "Disable" : "Enable", "Remove"].map(button)}</p>`;
    return html`<div><p>${ruleText(rule)}</p>${page.mayConfigure && form("lifecycle", buttons)}</div>`;
  });
  const periods = Object.entries(RULE_PERIODS).map(
    ([name, label]) =>
      html`<label>${label} <input type="number" min="1" name="${name}" value="${entered?.get(name)}"></label>`,
  );
  const fields = html`<label>For names that begin with <input name="prefix" value="${entered?.get("prefix")}" placeholder="all files"></label>
${periods}<button class="primary">Add the rule</button>`;
  const add = html`<details ${entered && "open"}><summary>New lifecycle rule</summary>${form("lifecycle", fields)}</details>`;
  return html`<section id="lifecycle" class="topic"><div><h2>Lifecycle rules <span class="tag bad">deletes files</span></h2>
<p>${rules.length === 0 ? "None" : formatCount(rules.length, "rule")}.</p>${outcome("lifecycle", page)}</div>
<div class="stack">${rules}${page.mayConfigure && add}</div></section>`;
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
    dateMs !== undefined && `Files expire on ${new Date(dateMs).toISOString().slice(0, 10)} (UTC).`,
    oldDays !== undefined && `Old versions are deleted after ${formatCount(oldDays, "day")}${except}.`,
    rule.endsMarkers && "Delete markers without versions are removed.",
    uploadDays !== undefined && `Unfinished uploads end after ${formatCount(uploadDays, "day")}.`,
  ];
  return html`<b>${id}</b> ${!isEnabled && html`<span class="tag">disabled</span> `}(${filters.filter(Boolean).join(", ") || "all files"}): ${effects.filter(Boolean).join(" ")}`;
}
