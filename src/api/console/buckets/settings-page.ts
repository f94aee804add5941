import { type Html, html } from "../../http/html.ts";
import { BUCKET_TAGS_MAX_COUNT } from "../../http/transfer/tag-rules.ts";
import { pathTo } from "../../schemas/routes.ts";
import { problemNotice, tagFields, tagInputs } from "../controls.ts";
import { guardFields } from "../sent-form.ts";
import { ACCESS_SECTIONS, presetOf } from "./access-settings.ts";
import { ENCRYPTION_SECTION } from "./encryption-settings.ts";
import { LIFECYCLE_SECTION, LOCK_SECTION, VERSIONING_SECTION } from "./history-settings.ts";
import { LIMIT_SECTIONS } from "./limit-settings.ts";
import { NOTIFICATION_SECTION } from "./notification-settings.ts";
import { bucketTabs } from "./objects-page.ts";
import { fieldsOf } from "./settings-fields.ts";
import {
  collapsible,
  mayChange,
  type SettingsPage,
  type SettingsSection,
  settingsSection,
} from "./settings-section.ts";
import { shownSettings } from "./shown-settings.ts";

const TAG_SECTION: SettingsSection = {
  topic: "tags",
  title: "Tags",
  shownBy: "s3:GetBucketTagging",
  state: ({ settings }) =>
    Object.entries(settings.tags ?? {})
      .map((tag) => tag.join("="))
      .join(", ") || "None",
  explanation: () => `A bucket can have ${BUCKET_TAGS_MAX_COUNT} tags.`,
  editor: (_page, fields, save) =>
    save(html`${tagInputs(tagFields(fields), BUCKET_TAGS_MAX_COUNT)}<small>To remove a tag, clear its key.</small>`),
};

const GROUPS: Readonly<Record<string, readonly SettingsSection[]>> = {
  Access: ACCESS_SECTIONS,
  "Data protection": [VERSIONING_SECTION, LOCK_SECTION, ENCRYPTION_SECTION],
  "Expiry and size": [LIFECYCLE_SECTION, ...LIMIT_SECTIONS],
  "Notifications and tags": [NOTIFICATION_SECTION, TAG_SECTION],
};

const SECTIONS = Object.values(GROUPS).flat();

export function settingsPage(page: SettingsPage): Html {
  const { bucket, may, refused } = page;
  const sections = SECTIONS.filter(({ shownBy }) => may(shownBy));
  const fields = new URLSearchParams([...fieldsOf(page.settings), ...Object.entries(presetOf(page.anonymous))]);
  const groups = Object.entries(GROUPS).map(([title, members]) => {
    const lines = members.filter((each) => sections.includes(each)).map((each) => settingsSection(each, page, fields));
    return lines.length > 0 && html`<section class="setting-group"><h2>${title}</h2>${lines}</section>`;
  });
  const damageWarning =
    "Some settings of this bucket are damaged on disk. " +
    "Uploads fail, and this page shows the safe substitutes that apply. The log says what to do.";
  return html`
<div class="heading"><h1><a href="${pathTo("buckets")}">Buckets</a> / <a href="${pathTo("bucket", bucket)}">${bucket}</a></h1></div>
${bucketTabs(bucket, "", "Settings", { hasHistory: page.hasHistory })}
${!page.isIntact && html`<p class="notice" data-level="bad">${damageWarning}</p>`}
${!sections.some(({ topic }) => topic === refused?.topic) && problemNotice(refused?.problem)}
${groups}
${may("s3:DeleteBucket") && deleteSection(page)}
${SECTIONS.some(({ topic }) => !mayChange(page, topic)) && html`<p><small>This page offers only what your access key may do.</small></p>`}`;
}

/** An access key for one bucket has no other form with which to create it. */
export function missingBucketPage(bucket: string, mayCreate: boolean): Html {
  const form = html`<form method="post" action="?create"><button class="primary">Create ${bucket}</button></form>`;
  return html`<p class="notice" data-level="warn">The bucket ${bucket} does not exist.</p>${mayCreate && form}`;
}

function deleteSection({ bucket, files, old, settings }: SettingsPage): Html {
  const guards = guardFields(shownSettings("delete-bucket", settings));
  const form = html`<form method="post" action="?delete"><p>This can't be undone.</p><button class="danger">Delete ${bucket}</button>${guards}</form>`;
  const action =
    files > 0 || old
      ? html`<p><a href="${pathTo("bucket", bucket)}">Delete its objects</a>${old && " and their versions"} first.</p>`
      : form;
  const content = html`<div class="topic"><div><p>Its settings are lost, except the quota.</p></div>${action}</div>`;
  const line = collapsible({ title: "Delete the bucket", state: "Only an empty bucket can be deleted", content });
  return html`<section class="setting-group">${line}</section>`;
}
