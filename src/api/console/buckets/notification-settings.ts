import { hash } from "node:crypto";
import { formatCount } from "../../../core/format.ts";
import type { BucketSettings } from "../../../model/buckets/settings.ts";
import { type EventRule, textOfRule } from "../../../model/metadata/store/events/event.ts";
import { type Html, html } from "../../http/html.ts";
import { assertKnown } from "../../http/transfer/responses.ts";
import type { ObjectApiContext } from "../../serving/context.ts";
import { checkAddedRules, checkEventRules } from "../../serving/rules/notifications.ts";
import { choice, input, select } from "../controls.ts";
import { checkTypedPath } from "../typed-paths.ts";
import { faultIn, type SettingsPage, type SettingsSection, settingsForm } from "./settings-section.ts";

const EVENTS = ["s3:ObjectCreated:*", "s3:ObjectRemoved:*"];

export const NOTIFICATION_SECTION: SettingsSection = {
  topic: "notifications",
  title: "Bucket notifications",
  shownBy: "s3:GetBucketNotification",
  state: ({ settings: { eventRules }, webhooks }) => {
    if (!eventRules) return "None";
    const hasUnknown = eventRules.some(({ target }) => !webhooks.includes(target));
    return html`${formatCount(eventRules.length, "rule")} ${hasUnknown && html`<span class="tag bad">unknown webhook</span>`}`;
  },
  explanation: () => "Rules tell a webhook when objects are created or removed.",
  details: (page) => html`${page.settings.eventRules?.map((rule, i) => ruleItem(page, rule, i + 1))}`,
  editor(page, fields) {
    if (page.webhooks.length === 0)
      return html`<p>To send notifications, name a webhook in <code>CASK_WEBHOOKS</code>.</p>`;
    const prefix = input("Key prefix", "prefix", fields, faultIn(page, "notifications", "prefix"));
    const suffix = input("Key suffix", "suffix", fields, faultIn(page, "notifications", "suffix"));
    const controls = html`${select("Webhook", "target", fields, page.webhooks)}
<fieldset><legend>Events</legend>${EVENTS.map((event) => choice("checkbox", fields, { name: "event", value: event }, event))}</fieldset>
<div class="pair">${prefix}${suffix}</div>
<button class="primary">Add notification</button>`;
    const form = settingsForm(page, "notifications", controls);
    return html`<details ${page.refused?.topic === "notifications" && "open"}><summary>New notification</summary>${form}</details>`;
  },
};

function ruleItem(page: SettingsPage, rule: EventRule, number: number): Html {
  const { target, events, prefix, suffix } = rule;
  const remove = html`<button class="small" name="remove" value="${fieldOf(rule)}" aria-label="Remove notification ${number}">Remove</button>`;
  const unknownBadge = !page.webhooks.includes(target) && html`<span class="tag bad">not in CASK_WEBHOOKS</span>`;
  const description = html`<p><b>${target}</b> ${unknownBadge} gets ${events.join(", ")} for <code>${prefix}*${suffix}</code></p>`;
  return html`<div>${description}${settingsForm(page, "notifications", remove)}</div>`;
}

/** Identifies a rule in a form by its hash, because rules need not have an id. */
function fieldOf(rule: EventRule): string {
  return hash("sha1", textOfRule(rule));
}

/** A form adds or removes one rule, and leaves the others as they are. */
export function notificationsIn(
  context: ObjectApiContext,
  bucket: string,
  fields: URLSearchParams,
  { eventRules: former = [] }: BucketSettings,
): Partial<BucketSettings> {
  assertKnown("field", fields.keys(), fields.has("remove") ? ["remove"] : ["target", "event", "prefix", "suffix"]);
  if (fields.has("remove")) {
    const kept = former.filter((rule) => !fields.has("remove", fieldOf(rule)));
    return { eventRules: kept.length > 0 ? kept : undefined };
  }
  const target = fields.get("target") ?? "";
  const prefix = fields.get("prefix") ?? "";
  checkTypedPath(prefix);
  const suffix = fields.get("suffix") ?? "";
  const events = [...new Set(fields.getAll("event"))];
  const eventRules = [...former, { id: "", arn: `arn:minio:sqs::${target}:webhook`, target, events, prefix, suffix }];
  checkEventRules(eventRules);
  checkAddedRules(context, bucket, eventRules);
  return { eventRules };
}
