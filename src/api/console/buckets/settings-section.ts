import type { BucketSettings } from "../../../model/buckets/settings.ts";
import type { Action } from "../../../model/iam/policy/actions.ts";
import type { BucketTotals } from "../../../model/metadata/store/lists.ts";
import type { BucketAccess } from "../../access/effective-access.ts";
import { SETTINGS_ACTIONS, type SettingsTopic } from "../../access/settings-actions.ts";
import { type Html, html } from "../../http/html.ts";
import { INVALID, problemNotice, type Rejection } from "../controls.ts";
import { guardFields } from "../sent-form.ts";
import { shownSettings } from "./shown-settings.ts";

export interface SettingsPage extends BucketTotals {
  readonly settings: BucketSettings;
  /** False if safe substitutes stand in for corrupt settings. */
  readonly isIntact: boolean;
  /** How long overwritten and deleted objects are kept. */
  readonly keepMs: number;
  /** Whether the viewer may see those. */
  readonly hasHistory: boolean;
  /** Whether the viewer has an action on the bucket. */
  readonly may: (action: Action) => boolean;
  readonly anonymous: BucketAccess;
  /** What gives anonymous clients access, apart from the bucket's settings. */
  readonly openedBy: "no keys" | "anonymous key" | null;
  /** The server's default CORS origins (CASK_S3_API_ORIGINS). */
  readonly s3Origins: readonly string[];
  readonly webhooks: readonly string[];
  readonly hasMasterKey: boolean;
  readonly encryptsAll: boolean;
  readonly hasEncryptedDisks: boolean;
  /** The topic that was just saved. */
  readonly saved?: string | null;
  readonly refused?: Rejection & { readonly topic: SettingsTopic };
}

export interface SettingsSection {
  readonly topic: SettingsTopic;
  readonly title: string;
  /** What the viewer needs to see the section. */
  readonly shownBy: Action;
  /** The current value in a few words. It has a warning badge only while the setting has that effect. */
  readonly state: (page: SettingsPage) => Html | string;
  /** What the setting and its value mean. Like all that follows, it appears when the section is opened. */
  readonly explanation: (page: SettingsPage) => Html | string;
  /** Tables and lists that follow the explanation. */
  readonly details?: (page: SettingsPage) => Html | false;
  /** `save` wraps controls in a form with a button. */
  readonly editor: (page: SettingsPage, fields: URLSearchParams, save: (controls: Html) => Html) => Html | false;
}

export const DELETES = html`<span class="tag warn">deletes objects</span>`;

/** Makes the server ask before an irreversible change. */
export const ASK_FIRST = html`<input type="hidden" name="confirmed" value="no">`;

/** Marks a field if its form was rejected with a message that contains `about`. */
export function faultIn({ refused }: SettingsPage, topic: SettingsTopic, about = ""): Html | false {
  return refused?.topic === topic && !refused.isOutdated && refused.problem.includes(about) && INVALID;
}

export function mayChange({ may }: Pick<SettingsPage, "may">, topic: SettingsTopic): boolean {
  return SETTINGS_ACTIONS[topic].every(may);
}

/** Wraps controls in a topic's form. Returns false for a viewer who may not submit it. */
export function settingsForm(page: SettingsPage, topic: SettingsTopic, content: Html): Html | false {
  if (!mayChange(page, topic)) return false;
  const guards = guardFields(shownSettings(topic, page.settings));
  return html`<form method="post" action="?settings=${topic}#${topic}">${content}${guards}</form>`;
}

/** Renders a section. Its form shows the `stored` values, or the user's input if that was just rejected. */
export function settingsSection(section: SettingsSection, page: SettingsPage, stored: URLSearchParams): Html {
  const { topic, title, state, explanation, details, editor } = section;
  const refused = page.refused?.topic === topic ? page.refused : undefined;
  const save = (controls: Html) =>
    html`${settingsForm(page, topic, html`${controls}<button class="primary" aria-label="Save ${title}">Save</button>`)}`;
  const fields = refused && !refused.isOutdated ? refused.fields : stored;
  const form = mayChange(page, topic) && editor(page, fields, save);
  const savedNote = page.saved === topic && html`<p class="good" role="status">Saved.</p>`;
  // The id is on the content, because browsers open a closed element if a link points into it.
  const content = html`<div id="${topic}" class="topic"><div><p>${explanation(page)}</p>${details?.(page)}</div>
<div class="stack">${problemNotice(refused?.problem)}${form}${savedNote}</div></div>`;
  return collapsible({ title, state: state(page), content, isOpen: refused !== undefined || page.saved === topic });
}

interface Collapsible {
  readonly title: string;
  readonly state: Html | string;
  readonly content: Html;
  readonly isOpen?: boolean;
}

/** Renders one line, which opens to show the content. */
export function collapsible({ title, state, content, isOpen }: Collapsible): Html {
  return html`<details class="setting" ${isOpen && "open"}><summary><b>${title}</b> <span>${state}</span></summary>
${content}</details>`;
}
