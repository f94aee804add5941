/**
 * Every form that changes something carries two hidden fields. `action_id` makes a repetition harmless: see `Actions`.
 * `shown` is a digest of the state that the page showed, so that the form can't overwrite what nobody has seen.
 * Programs may leave out both.
 */

import { hash } from "node:crypto";
import type { IncomingMessage } from "node:http";
import { CaskError } from "../../core/errors.ts";
import { parseForm } from "../../core/text.ts";
import { type Html, html } from "../http/html.ts";
import { readBody } from "../http/transfer/read-body.ts";
import type { PageContext } from "../serving/context.ts";

export const ACTION_ID = "action_id";
export const SHOWN = "shown";

/** `withActionId` fills it in, so that pages are rendered without randomness. */
const EMPTY_ID = html`<input type="hidden" name="${ACTION_ID}">`;

/** The hidden fields of a form that shows `state`, which is any JSON value. Null stands for something absent. */
export function guardFields(state: unknown): Html {
  return fieldsWithDigest(digestOf(state));
}

function fieldsWithDigest(shown: string | null): Html {
  return html`${EMPTY_ID}${shown !== null && html`<input type="hidden" name="${SHOWN}" value="${shown}">`}`;
}

/** Gives the forms of a page their id. They can share one, because their other fields tell them apart. */
export function withActionId(page: string, id: string): string {
  return page.replaceAll(EMPTY_ID.text, html`<input type="hidden" name="${ACTION_ID}" value="${id}">`.text);
}

/** Refuses a form whose page is out of date. The answer must show the present state, and not what was entered. */
export class OutdatedForm extends CaskError {
  constructor(message: string) {
    super("PRECONDITION_FAILED", message);
  }
}

export class SentForm {
  /** Without the two hidden fields. */
  readonly fields: URLSearchParams;
  private readonly context: Pick<PageContext, "actions">;
  private readonly req: IncomingMessage;
  private readonly actionId: string | undefined;
  private readonly shown: string | null;

  constructor(context: Pick<PageContext, "actions">, req: IncomingMessage, sent: URLSearchParams) {
    this.context = context;
    this.req = req;
    this.actionId = sent.get(ACTION_ID) ? sent.toString() : undefined;
    this.shown = sent.get(SHOWN);
    this.fields = new URLSearchParams(sent);
    this.fields.delete(ACTION_ID);
    this.fields.delete(SHOWN);
  }

  static async read(context: PageContext, req: IncomingMessage): Promise<SentForm> {
    return new SentForm(context, req, parseForm(await readBody(req, context)));
  }

  /** False for the request of a program, which has shown nothing to anybody. */
  get isFromPage(): boolean {
    return this.shown !== null;
  }

  /** Carries out the form's action, unless this is its repetition. `work` must include the check of the state. */
  once(work: () => Promise<unknown>): Promise<boolean> {
    return this.context.actions.once(this.req, this.actionId, work);
  }

  /** Whether the page showed another state than the present one. */
  isOutdated(present: unknown): boolean {
    return this.shown !== null && this.shown !== digestOf(present);
  }

  /** Throws `OutdatedForm` unless the page showed the present state. `subject` is a singular noun phrase. */
  assertShown(present: unknown, subject: string): void {
    if (!this.isOutdated(present)) return;
    throw new OutdatedForm(
      `${subject} has changed since the page was loaded, so nothing was done. Check its present state here, and try again`,
    );
  }

  /** The hidden fields for a page that sends this form again. */
  guardFields(): Html {
    return fieldsWithDigest(this.shown);
  }
}

function digestOf(state: unknown): string {
  return hash("sha256", JSON.stringify(state ?? null, withSortedKeys), "base64url").slice(0, 22);
}

/** Nodes may hold the same state with its keys in different orders. */
function withSortedKeys(_key: string, value: unknown): unknown {
  if (typeof value !== "object" || value === null || Array.isArray(value)) return value;
  return Object.fromEntries(Object.entries(value).sort(([a], [b]) => (a < b ? -1 : 1)));
}
