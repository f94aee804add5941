import { formatBytes, formatCount } from "../../../core/format.ts";
import { type Html, html } from "../../http/html.ts";
import { bar } from "../dashboard/nodes-section.ts";
import { lifetimeIn } from "./lifetime.ts";
import { BYTE_UNITS, TIME_UNITS, type Units } from "./settings-fields.ts";
import { DELETES, faultIn, type SettingsPage, type SettingsSection } from "./settings-section.ts";

export const LIMIT_SECTIONS: readonly SettingsSection[] = [
  {
    topic: "expiry",
    title: "Expiry",
    shownBy: "s3:GetLifecycleConfiguration",
    state: expiryState,
    explanation: explainExpiry,
    editor: (page, fields, save) => save(expiryForm(fields, faultIn(page, "expiry"))),
  },
  {
    topic: "quota",
    title: "Quota",
    shownBy: "s3:GetLifecycleConfiguration",
    state: ({ settings: { quotaBytes } }) => (quotaBytes === null ? "None" : formatBytes(quotaBytes)),
    explanation: explainQuota,
    editor: (page, fields, save) => save(quotaForm(fields, faultIn(page, "quota"))),
  },
  {
    topic: "cache",
    title: "Size as a cache",
    shownBy: "s3:GetLifecycleConfiguration",
    state: ({ settings: { maxBytes } }) => (maxBytes === null ? "Off" : html`${formatBytes(maxBytes)} ${DELETES}`),
    explanation: () => "If the bucket grows above this size, the least recently used objects are deleted.",
    editor: (page, fields, save) =>
      page.settings.versioning && page.settings.maxBytes === null
        ? html`<p>A bucket with versioning can't be a cache. Use a quota, and a lifecycle rule for noncurrent versions.</p>`
        : save(cacheForm(fields, faultIn(page, "cache"))),
  },
];

function expiryState({ settings }: SettingsPage): Html | string {
  const { seconds, ruleId, hasEarlier } = lifetimeIn(settings);
  if (seconds === null) return hasEarlier ? html`For some objects, by lifecycle rules ${DELETES}` : "Off";
  const source = ruleId !== undefined && " by a lifecycle rule";
  return html`After ${periodText(seconds)}${source}${hasEarlier && ", for some objects earlier"} ${DELETES}`;
}

function explainExpiry({ settings }: SettingsPage): string {
  const { seconds, ruleId, hasEarlier } = lifetimeIn(settings);
  if (seconds === null && settings.lifecycle)
    return "Objects expire only by a lifecycle rule, or at a time that their upload set.";
  if (seconds === null) return "Objects are kept until they are deleted, unless their upload set a time.";
  const main =
    ruleId === undefined
      ? `Objects are deleted ${periodText(seconds)} after their upload, unless it set another time.`
      : `The lifecycle rule ${ruleId} deletes all objects after ${periodText(seconds)}, so a longer time here has no effect.`;
  return hasEarlier ? `${main} Lifecycle rules delete some objects earlier.` : main;
}

/** Uses the largest unit that shows the time exactly. */
function periodText(seconds: number): string {
  const [unit = "", size = 1] = [...TIME_UNITS].find(([, each]) => seconds % each === 0) ?? [];
  return formatCount(seconds / size, unit.slice(0, -1));
}

function expiryForm(fields: URLSearchParams, fault: Html | false): Html {
  const hint = "If objects are already older, cask says how many, and asks first.";
  return amount(fields, { name: "ttl", label: "Delete objects after", empty: "never", hint }, TIME_UNITS, fault);
}

function explainQuota({ settings: { quotaBytes }, files, bytes, old, may }: SettingsPage): Html {
  if (!may("s3:ListBucket")) return html`Uploads are refused above the quota.`;
  const limit =
    quotaBytes === null
      ? "It has no quota."
      : [`Uploads are refused above ${formatBytes(quotaBytes)}.`, bar((bytes + (old?.bytes ?? 0)) / quotaBytes)];
  const noncurrent = old && `, and ${formatBytes(old.bytes)} in noncurrent versions`;
  return html`The bucket has ${formatBytes(bytes)} in ${formatCount(files, "object")}${noncurrent}. ${limit}`;
}

function quotaForm(fields: URLSearchParams, fault: Html | false): Html {
  return amount(
    fields,
    { name: "quota", label: "Refuse uploads above", empty: "no limit", hint: "No object is deleted." },
    BYTE_UNITS,
    fault,
  );
}

function cacheForm(fields: URLSearchParams, fault: Html | false): Html {
  const hint = "If the bucket is already larger, cask says how many objects would be deleted, and asks first.";
  return amount(fields, { name: "max", label: "Delete old objects above", empty: "no limit", hint }, BYTE_UNITS, fault);
}

function amount(
  fields: URLSearchParams,
  { name, label, empty, hint }: Record<"name" | "label" | "empty" | "hint", string>,
  units: Units,
  fault: Html | false,
): Html {
  const options = [...units.keys()].map(
    (unit) => html`<option ${fields.has(`${name}_unit`, unit) && "selected"}>${unit}</option>`,
  );
  const description = fault || html`aria-describedby="${name}-hint"`;
  const field = html`<input type="number" min="0" step="any" name="${name}" value="${fields.get(name)}" placeholder="${empty}" ${description}>`;
  return html`<div class="amount"><label>${label} ${field}</label>
<select name="${name}_unit" aria-label="${label}: unit">${options}</select><small id="${name}-hint">${hint}</small></div>`;
}
