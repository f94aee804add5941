/** The parts that forms share. */

import { CaskError } from "../../core/errors.ts";
import { POLICY_MAX_BYTES } from "../../model/iam/policy/document.ts";
import { type Html, html } from "../http/html.ts";
import { STATUS_OF_CODE } from "../http/transfer/responses.ts";
import { pathTo } from "../schemas/routes.ts";
import { S3Error } from "../serving/rules/s3-error.ts";
import { OutdatedForm, type SentForm } from "./sent-form.ts";

/** A form that failed, with what was entered. */
export interface Rejection {
  readonly fields: URLSearchParams;
  readonly problem: string;
  /** The form showed an outdated state. It must now show the present one, instead of what was entered. */
  readonly isOutdated?: boolean;
}

/** Returns the status and message of an error that the user can correct. Rethrows all others. */
export function correctable(error: unknown): Omit<Rejection, "fields"> & { readonly status: number } {
  if (error instanceof S3Error) return { status: error.status, problem: error.advice };
  if (!(error instanceof CaskError) || STATUS_OF_CODE[error.code] >= 500 || error.code === "UNAUTHORIZED") throw error;
  return { status: STATUS_OF_CODE[error.code], problem: error.message, isOutdated: error instanceof OutdatedForm };
}

/** Renders a form's error. It takes the focus, so that the browser scrolls to the form. A page has at most one. */
export function problemNotice(problem: string | undefined): Html | false {
  return (
    problem !== undefined &&
    html`<p id="problem" class="notice" data-level="bad" role="alert" tabindex="-1" autofocus>That failed: ${problem.replace(/[.!]$/, "")}.</p>`
  );
}

/** The attributes of the field that `problemNotice` is about. */
export const INVALID = html`aria-invalid="true" aria-describedby="problem"`;

export function choice(
  type: "radio" | "checkbox",
  fields: URLSearchParams,
  { name, value }: { readonly name: string; readonly value: string },
  label: Html | string,
): Html {
  const control = html`<input type="${type}" name="${name}" value="${value}" ${fields.has(name, value) && "checked"}>`;
  return html`<label class="choice">${control} <span>${label}</span></label>`;
}

/** Renders a drop-down list. `options` lists the values, or maps them to their labels. */
export function select(
  label: string,
  name: string,
  fields: URLSearchParams,
  options: readonly string[] | Readonly<Record<string, string>>,
): Html {
  const pairs = Array.isArray(options) ? options.map((each) => [each, each]) : Object.entries(options);
  const all = pairs.map(
    ([value, text]) => html`<option value="${value}" ${fields.has(name, value) && "selected"}>${text}</option>`,
  );
  return html`<label>${label} <select name="${name}">${all}</select></label>`;
}

export function input(label: string, name: string, fields: URLSearchParams, attributes?: Html | false): Html {
  return html`<label>${label} <input name="${name}" value="${fields.get(name)}" autocomplete="off" ${attributes}></label>`;
}

/** Renders the text area for a policy. If `problem` is a syntax error, it also quotes the text before the error. */
export function policyEditor(label: string, text: string | null, problem?: string): Html {
  const at = Number(/JSON at position (\d+)/.exec(problem ?? "")?.[1]);
  const errorContext =
    at > 0 && html`<p><small>The error follows <code>${text?.slice(Math.max(0, at - 40), at)}</code></small></p>`;
  return html`<label>${label} <textarea name="policy" class="mono" rows="${text ? 12 : 4}" spellcheck="false" ${problem !== undefined && INVALID}>
${text}</textarea></label>${errorContext}`;
}

/** Keeps the text of an outdated form, whose editor now shows the present policy. */
export function unsavedPolicy(text: string | null): Html | false {
  return (
    Boolean(text) &&
    html`<details><summary>The text that was not saved</summary><pre tabindex="0">${text}</pre></details>`
  );
}

/** Indents a policy, unless it would be too large to save again. Browsers send line ends as two bytes. */
export function indented(policy: string): string {
  const text = JSON.stringify(JSON.parse(policy), null, 2);
  return Buffer.byteLength(text.replaceAll("\n", "\r\n")) > POLICY_MAX_BYTES ? policy : text;
}

export function hiddenFields(fields: Iterable<readonly [string, string]>): Html[] {
  return [...fields].map(([name, value]) => html`<input type="hidden" name="${name}" value="${value}">`);
}

/** Returns the rows of `tagInputs` that have a key. */
export function tagFields(fields: URLSearchParams): [key: string, value: string][] {
  const values = fields.getAll("value");
  return fields.getAll("tag").flatMap((key, i) => (key === "" ? [] : [[key, values[i] ?? ""]]));
}

/**
 * Throws BAD_REQUEST for a new row with a value but no key. In the first `storedCount` rows, that removes the tag.
 */
export function checkTagRows(fields: URLSearchParams, storedCount: number): void {
  const keys = fields.getAll("tag");
  const value = fields.getAll("value").at(keys.length - 1);
  if (keys.length > storedCount && keys.at(-1) === "" && value)
    throw new CaskError("BAD_REQUEST", `the tag with the value “${value.slice(0, 256)}” needs a key`);
}

export function tagInputs(tags: readonly (readonly [string, string])[], maxCount: number): Html[] {
  return [...tags, ["", ""]].slice(0, maxCount).map(
    (
      [key, value],
      i,
    ) => html`<div class="pair"><input name="tag" value="${key}" placeholder="Key" aria-label="Key of tag ${i + 1}">
<input name="value" value="${value}" placeholder="Value" aria-label="Value of tag ${i + 1}"></div>`,
  );
}

/** What to ask before an irreversible step. */
export interface Confirmation {
  readonly title: string;
  readonly warning: Html | string;
  readonly button: string;
  readonly more?: Html | false;
}

/** Ends an action that needs a confirmation. As an error, it keeps `SentForm.once` from taking the action for done. */
export class NeedsConfirmation extends Error {
  readonly question: Confirmation;

  constructor(question: Confirmation) {
    super(question.title);
    this.question = question;
  }
}

/** Sends a form again, with `confirmed`. */
export function confirmationPage(
  { title, warning, button, more }: Confirmation,
  form: SentForm,
  action: string,
  back: string,
) {
  const body = html`<form method="post" action="${action}">${hiddenFields(form.fields)}${form.guardFields()}
<p class="notice" data-level="bad" role="alert">${warning}</p>${more}
<p><a class="button" href="${back}">Cancel</a> <button class="danger" name="confirmed" value="yes">${button}</button></p>
</form>`;
  return { path: pathTo("buckets"), title, body };
}
