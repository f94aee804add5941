import { type Html, html } from "../../http/html.ts";
import { BUCKET_TAGS_MAX_COUNT } from "../../http/transfer/tag-rules.ts";
import { pathTo } from "../../protocol/routes.ts";
import { problemNotice, tagFields, tagInputs } from "../controls.ts";
import { ACCESS_SECTIONS, presetOf } from "./access-settings.ts";
import { ENCRYPTION_SECTION } from "./encryption-settings.ts";
import { LIFECYCLE_SECTION, LOCK_SECTION, VERSIONING_SECTION } from "./history-settings.ts";
import { LIMIT_SECTIONS } from "./limit-settings.ts";
import { NOTIFICATION_SECTION } from "./notification-settings.ts";
import { bucketTabs } from "./objects-page.ts";
import { fieldsOf } from "./settings-fields.ts";
import { mayChange, type SettingsPage, type SettingsSection, settingsSection } from "./settings-section.ts";

const TAG_SECTION: SettingsSection = {
  topic: "tags",
  title: "Tags",
  shownBy: "s3:GetBucketTagging",
  state: ({ settings }) =>
    `${
      Object.entries(settings.tags ?? {})
        .map((tag) => tag.join("="))
        .join(", ") || "None"
    }.`,
  editor: (_page, fields, save) =>
    save(html`${tagInputs(tagFields(fields), BUCKET_TAGS_MAX_COUNT)}<small>To remove a tag, clear its key.</small>`),
};

const SECTIONS = [
  ...ACCESS_SECTIONS,
  VERSIONING_SECTION,
  LOCK_SECTION,
  ENCRYPTION_SECTION,
  LIFECYCLE_SECTION,
  ...LIMIT_SECTIONS,
  NOTIFICATION_SECTION,
  TAG_SECTION,
];

export function settingsPage(page: SettingsPage): Html {
  const { bucket, may, refused } = page;
  const sections = SECTIONS.filter(({ shownBy }) => may(shownBy));
  const fields = new URLSearchParams([...fieldsOf(page.settings), ...Object.entries(presetOf(page.anonymous))]);
  const damageWarning =
    "Some settings of this bucket are damaged on disk. " +
    "Uploads fail, and this page shows the safe substitutes that apply. The log says what to do.";
  return html`
<div class="heading"><h1><a href="${pathTo("buckets")}">Buckets</a> / <a href="${pathTo("bucket", bucket)}">${bucket}</a></h1></div>
${bucketTabs(bucket, "", "Settings")}
${!page.isIntact && html`<p class="notice" data-level="bad">${damageWarning}</p>`}
${!sections.some(({ topic }) => topic === refused?.topic) && problemNotice(refused?.problem)}
<nav class="contents" aria-label="Sections">${sections.map(({ topic, title }) => html`<a href="#${topic}">${title}</a>`)}</nav>
${sections.map((section) => settingsSection(section, page, fields))}
${may("s3:DeleteBucket") && deleteSection(page)}
${SECTIONS.some(({ topic }) => !mayChange(page, topic)) && html`<p><small>This page offers only what your access key may do.</small></p>`}`;
}

function deleteSection({ bucket, files, old }: SettingsPage): Html {
  const form = html`<form method="post" action="?delete"><p>This can't be undone.</p><button class="danger">Delete ${bucket}</button></form>`;
  const action =
    files > 0 || old
      ? html`<p><a href="${pathTo("bucket", bucket)}">Delete its objects</a>${old && " and their versions"} first.</p>`
      : html`<details><summary>Delete…</summary>${form}</details>`;
  const explanation = html`<p>Only an empty bucket can be deleted. Its settings are lost, except the quota.</p>`;
  return html`<section class="topic"><div><h2>Delete the bucket</h2>${explanation}</div>${action}</section>`;
}
