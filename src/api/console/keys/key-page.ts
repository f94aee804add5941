import { administersAll } from "../../../core/access-key.ts";
import { type Html, html } from "../../http/html.ts";
import { pathTo } from "../../schemas/routes.ts";
import { shownPolicy } from "../../serving/rules/bucket-access.ts";
import { type Confirmation, hiddenFields, indented, select } from "../controls.ts";
import { guardFields } from "../sent-form.ts";
import { accountForm } from "./key-forms.ts";
import { keyTable, type ShownKey } from "./keys-page.ts";

export interface KeyPage {
  readonly key: ShownKey;
  readonly access: Html;
  /** The names of all policies. */
  readonly policies: readonly string[];
  /** Null if the access key can't have service accounts. */
  readonly accounts: readonly ShownKey[] | null;
}

export function keyPage({ key, access, policies, accounts }: KeyPage): Html {
  const { name, account, created } = key;
  return html`<section>${keyTable([key])}</section>
<section><h2>Effective access</h2>${access}</section>
${account?.policy && html`<section><h2>Policy</h2><pre tabindex="0">${indented(shownPolicy(account.policy))}</pre></section>`}
${created && !account && !key.only && !administersAll(key) && policySection(key, policies)}
${
  accounts &&
  html`<section><h2>Service accounts</h2>${accounts.length > 0 && keyTable(accounts)}
<details><summary>New service account</summary>${accountForm(new URLSearchParams({ parent: name }))}</details></section>`
}
${created && statusSection(key)}`;
}

/** The state for `guardFields`. The time of creation tells an access key from a later one with its name. */
export function shownKey({
  created,
  policies = [],
  isDisabled,
}: Pick<ShownKey, "created" | "policies" | "isDisabled">): unknown {
  return [created, policies.toSorted(), isDisabled === true];
}

function changeForm(key: ShownKey, fields: Record<string, string>, controls: Html): Html {
  const hidden = hiddenFields(Object.entries({ name: key.name, ...fields }));
  return html`<form action="${pathTo("change-key")}" method="post">${hidden}${controls}${guardFields(shownKey(key))}</form>`;
}

function policySection(key: ShownKey, all: readonly string[]): Html {
  const attached = key.policies ?? [];
  const others = all.filter((each) => !attached.includes(each));
  const detach = attached.map(
    (each) =>
      html`<p>${each} <button class="small" name="policies" value="${each}" aria-label="Detach ${each}">Detach</button></p>`,
  );
  const detachForm =
    detach.length > 0 ? changeForm(key, { change: "detach" }, html`${detach}`) : html`<p>None attached.</p>`;
  const attachControls = html`${select("Policy to attach", "policies", new URLSearchParams(), others)}<button>Attach</button>`;
  return html`<section class="topic"><div><h2>Policies</h2>${detachForm}</div>
${others.length > 0 && changeForm(key, { change: "attach" }, attachControls)}</section>`;
}

function statusSection(key: ShownKey): Html {
  const { name, isDisabled, account } = key;
  const toggle = html`<button name="change" value="${isDisabled ? "enable" : "disable"}">${isDisabled ? "Enable" : "Disable"} ${name}</button>`;
  return html`<section class="topic"><div><h2>Disable or delete</h2><p>Either also stops its presigned URLs${!account && " and service accounts"}.</p></div>
<div class="stack">${changeForm(key, {}, toggle)}
<details><summary>Delete…</summary><form action="${pathTo("remove-key")}" method="post"><p>This can't be undone.</p>
<button class="danger" name="name" value="${name}">Delete ${name}</button>${guardFields(shownKey(key))}</form></details></div></section>`;
}

export function disablingOwnKey(name: string): Confirmation {
  return {
    title: "Disable your own access key?",
    warning: `Your login depends on ${name}, so this logs you out. Only another administrator can enable it again.`,
    button: `Disable ${name} and log out`,
  };
}
