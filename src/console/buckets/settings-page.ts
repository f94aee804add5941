import { ignoresPublicAcls, publicParts } from "../../buckets/settings.ts";
import { formatBytes, formatCount } from "../../core/format.ts";
import { type Html, html } from "../../http/html.ts";
import { CORS_METHODS } from "../../http/transfer/cors-rules.ts";
import { isPlainPolicy } from "../../iam/policy/bucket-policy.ts";
import type { BucketTotals } from "../../metadata/store/lists.ts";
import { pathTo } from "../../protocol/routes.ts";
import { bar } from "../dashboard/nodes-section.ts";
import { bucketTabs } from "./files-page.ts";
import type { HistoryTopic } from "./history-fields.ts";
import { type HistorySettings, historySettings } from "./history-settings.ts";
import { BYTE_UNITS, fieldsOf, ruleFields, TIME_UNITS, TOPICS, type Topic, type Units } from "./settings-fields.ts";

export interface SettingsPage extends BucketTotals, HistorySettings {
  readonly maySetQuota: boolean;
  /** The access keys let everybody read the bucket, whatever its settings say. */
  readonly isOpen: boolean;
}

/** The files that a setting would delete at once. */
export interface Loss {
  readonly files: number;
  readonly bytes: number;
  /** False if the bucket has too many files to look at all. */
  readonly isComplete: boolean;
  /** A rule may also delete old versions, which are not counted. */
  readonly hasOld?: boolean;
}

const DELETES = html`<span class="tag bad">deletes files</span>`;

interface TopicView {
  readonly title: string;
  /** What happens at the limit. */
  readonly effect?: Html;
  /** What holds now. */
  readonly state: (page: SettingsPage) => Html | string;
  readonly form: (fields: URLSearchParams) => Html;
}

const VIEWS: Readonly<Record<Topic, TopicView>> = {
  access: { title: "Public access", state: accessState, form: accessForm },
  expiry: { title: "Expiry", effect: DELETES, state: expiryState, form: expiryForm },
  quota: { title: "Quota", effect: html`<span class="tag">refuses uploads</span>`, state: quotaState, form: quotaForm },
  cache: { title: "Size as a cache", effect: DELETES, state: cacheState, form: cacheForm },
  cors: { title: "Other web sites (CORS)", state: corsState, form: corsForm },
};

export function settingsPage(page: SettingsPage): Html {
  const { bucket, mayConfigure } = page;
  return html`
<div class="heading"><h1><a href="${pathTo("buckets")}">Files</a> / <a href="${pathTo("bucket", bucket)}">${bucket}</a></h1></div>
${bucketTabs(bucket, "", "Settings")}
${TOPICS.map((topic) => topicSection(topic, page))}
${historySettings(page)}
${mayConfigure ? deleteSection(page) : html`<p><small>Your access key can't change these settings.</small></p>`}`;
}

/** Asks before a form is saved, and sends it again. */
export function lossPage(
  bucket: string,
  topic: Topic | HistoryTopic,
  fields: URLSearchParams,
  { files, bytes, isComplete, hasOld }: Loss,
): Html {
  const amount = `${formatCount(files, "file")} with ${formatBytes(bytes)}`;
  const which = topic !== "cache" ? "They are older than the new limit." : "They were not used for longest.";
  const hidden = [...fields].map(([name, value]) => html`<input type="hidden" name="${name}" value="${value}">`);
  return html`
<form method="post" action="${pathTo("bucket", bucket)}?settings=${topic}">${hidden}
<p class="notice" data-level="bad" role="alert">${(files > 0 || !isComplete) && `This setting deletes ${amount} from ${bucket} now. ${which}`}
${hasOld && "The bucket has old versions. The rule deletes those that are old enough."}
${!isComplete && "The bucket has too many files to count all, so there may be many more."}</p>
<p><a class="button" href="${pathTo("bucket", bucket)}?settings#${topic}">Cancel</a> <button class="danger" name="confirmed" value="yes">Save and delete files</button></p>
</form>`;
}

function topicSection(topic: Topic, page: SettingsPage): Html {
  const { title, effect, state, form } = VIEWS[topic];
  const refused = page.refused?.topic === topic ? page.refused : null;
  const editor = html`<form method="post" action="?settings=${topic}#${topic}">
${refused && html`<p class="notice" data-level="bad" role="alert">Saving failed: ${refused.problem}.</p>`}
${form(refused?.fields ?? fieldsOf(page.settings))}
<p><button class="primary" aria-label="Save ${title}">Save</button> ${page.saved === topic && html`<span class="good" role="status">Saved.</span>`}</p>
</form>`;
  const change = topic !== "quota" || page.maySetQuota ? editor : html`<p>Only an administrator can change it.</p>`;
  return html`<section id="${topic}" class="topic"><div><h2>${title} ${effect}</h2><p>${state(page)}</p></div>${page.mayConfigure && change}</section>`;
}

function accessState({ bucket, settings, isOpen }: SettingsPage): Html | string {
  if (isOpen)
    return html`Everybody who reaches a node may read and list these files. This setting has no effect until <code>CASK_ACCESS_KEYS</code> closes the bucket.`;
  if (!isPlainPolicy(settings, bucket))
    return html`This policy applies. Saving the form replaces what it allows, and keeps what it denies: <code>${settings.policy}</code>`;
  const { files, lists } = publicParts(settings);
  const some = (prefixes: readonly string[]) => `files whose names begin with ${prefixes.join(" or ")}`;
  const unless = ignoresPublicAcls(settings) ? "" : ", unless a file was made public on its own";
  const sentences = [
    files.length === 0
      ? `Reading needs an access key or a shared link${unless}.`
      : `Everybody may read ${files.includes("") ? "a file by its name" : some(files)}, except files that were made private.`,
    lists.length > 0
      ? `Everybody may list ${lists.includes("") ? "all files" : some(lists)}. Saving this form ends that.`
      : files.length > 0 && "Lists need an access key.",
    Object.values(settings.publicAccessBlock ?? {}).includes(true) && "A client of S3 has blocked public access.",
  ];
  return sentences.filter(Boolean).join(" ");
}

function accessForm(fields: URLSearchParams): Html {
  const choice = (value: string, text: string) =>
    html`<label class="choice"><input type="radio" name="public" value="${value}" ${fields.has("public", value) && "checked"}> ${text}</label>`;
  return html`<fieldset><legend>Without an access key, people may read</legend>
${choice("none", "No files")}${choice("all", "All files")}${choice("some", "Some files")}
<label class="prefixes">Their names begin with one of these lines <textarea name="prefixes" rows="2" placeholder="public/">${fields.get("prefixes")}</textarea></label>
</fieldset>`;
}

function expiryState({ settings }: SettingsPage): string {
  if (settings.ttlSeconds === null && settings.lifecycle)
    return "Only the lifecycle rules below, or a time that an upload set, end files.";
  if (settings.ttlSeconds === null) return "Files are kept until they are deleted, unless their upload set a time.";
  const fields = fieldsOf(settings);
  const time = formatCount(Number(fields.get("ttl")), fields.get("ttl_unit")?.slice(0, -1) ?? "");
  return `Files are deleted ${time} after their upload, unless it set another time.`;
}

function expiryForm(fields: URLSearchParams): Html {
  const hint = "If files are older already, cask says how many, and asks first.";
  return amount(fields, { name: "ttl", label: "Delete files after", empty: "never", hint }, TIME_UNITS);
}

function quotaState({ settings: { quotaBytes }, files, bytes, old }: SettingsPage): Html {
  const limit =
    quotaBytes === null
      ? "It has no quota."
      : [`Uploads are refused above ${formatBytes(quotaBytes)}.`, bar((bytes + (old?.bytes ?? 0)) / quotaBytes)];
  return html`The bucket has ${formatBytes(bytes)} in ${formatCount(files, "file")}${old && `, and ${formatBytes(old.bytes)} in old versions`}. ${limit}`;
}

function quotaForm(fields: URLSearchParams): Html {
  return amount(
    fields,
    { name: "quota", label: "Refuse uploads above", empty: "no limit", hint: "No file is deleted." },
    BYTE_UNITS,
  );
}

function cacheState({ settings: { maxBytes } }: SettingsPage): string {
  if (maxBytes === null) return "No size is set above which old files are deleted.";
  return `Above ${formatBytes(maxBytes)}, the files that were not used for longest are deleted.`;
}

function cacheForm(fields: URLSearchParams): Html {
  const hint = "If the bucket is larger already, cask says how many files go, and asks first.";
  return amount(fields, { name: "max", label: "Delete old files above", empty: "no limit", hint }, BYTE_UNITS);
}

function amount(
  fields: URLSearchParams,
  { name, label, empty, hint }: Record<"name" | "label" | "empty" | "hint", string>,
  units: Units,
): Html {
  const options = [...units.keys()].map(
    (unit) => html`<option ${fields.has(`${name}_unit`, unit) && "selected"}>${unit}</option>`,
  );
  return html`<div class="amount"><label>${label} <input type="number" min="0" step="any" name="${name}" value="${fields.get(name)}" placeholder="${empty}" aria-describedby="${name}-hint"></label>
<select name="${name}_unit" aria-label="${label}: unit">${options}</select><small id="${name}-hint">${hint}</small></div>`;
}

function corsState({ settings: { cors } }: SettingsPage): string {
  const rules = cors.map(({ origins, methods }) => {
    return `Pages of ${origins.includes("*") ? "all sites" : origins.join(", ")} may send ${methods.join(", ")} to the S3 API.`;
  });
  return rules.join(" ") || "No rule lets pages of other sites use this bucket through the S3 API.";
}

function corsForm(fields: URLSearchParams): Html {
  const rules = ruleFields(fields);
  const blank = { id: "", origins: "", methods: [], headers: "*", exposed: "", maxAge: "" };
  const shown = rules.map(
    (rule, i) => html`<fieldset class="rule"><legend>Rule ${rule.id || i + 1}</legend>${ruleInputs(rule, i)}
<label class="choice"><input type="checkbox" name="remove" value="${i}"> Remove this rule</label></fieldset>`,
  );
  return html`${shown}<details><summary>Add a rule</summary><fieldset class="rule"><legend>New rule</legend>${ruleInputs(blank, rules.length)}</fieldset></details>`;
}

function ruleInputs(rule: ReturnType<typeof ruleFields>[number], i: number): Html {
  const methods = CORS_METHODS.map(
    (method) =>
      html`<label class="choice"><input type="checkbox" name="methods${i}" value="${method}" ${rule.methods.includes(method) && "checked"}> ${method}</label>`,
  );
  return html`<input type="hidden" name="id" value="${rule.id}">
<label>Sites, separated by spaces <input name="origins" value="${rule.origins}" placeholder="https://app.example.com"></label>
<fieldset class="methods"><legend>They may send</legend>${methods}</fieldset>
<details><summary>Headers</summary>
<label>Headers that they may send <input name="headers" value="${rule.headers}"></label>
<label>Headers that they may read, besides ETag <input name="exposed" value="${rule.exposed}"></label>
<label>Seconds for which browsers remember the rule <input type="number" min="0" name="max_age" value="${rule.maxAge}"></label></details>`;
}

function deleteSection({ bucket, files }: SettingsPage): Html {
  const action =
    files > 0
      ? html`<p>It has ${formatCount(files, "file")}. <a href="${pathTo("bucket", bucket)}">Select and delete them</a> first.</p>`
      : html`<form method="post" action="?delete"><button class="danger">Delete ${bucket}</button></form>`;
  return html`<section class="topic"><div><h2>Delete the bucket</h2><p>Only an empty bucket can be deleted. Its settings are lost, except the quota.</p></div>${action}</section>`;
}
