import { ACTIONS } from "../../../model/iam/policy/actions.ts";
import { BUILT_IN } from "../../../model/iam/stored-policies.ts";
import { type Html, html } from "../../http/html.ts";
import type { KeyDecision } from "../../schemas/keys.ts";
import { pathTo } from "../../schemas/routes.ts";
import { INVALID, indented, input, policyEditor, problemNotice, select, unsavedPolicy } from "../controls.ts";
import { guardFields } from "../sent-form.ts";

/** Renders the lower part of the access keys page. `policies` maps names to policy documents. */
export function policySections(policies: ReadonlyMap<string, string>): Html {
  const remove = (name: string, text: string) => {
    const button = html`<button class="danger" name="name" value="${name}">Delete the policy ${name}</button>`;
    const form = html`<form action="${pathTo("remove-policy")}" method="post"><p>This can't be undone.</p>${button}${guardFields(text)}</form>`;
    return html`<details><summary>Delete…</summary>${form}</details>`;
  };
  const items = [...policies].map(([name, text]) => {
    const isBuiltIn = BUILT_IN.get(name) === text;
    const badge = isBuiltIn && html` <span class="tag">built in</span>`;
    const form = policyForm(new URLSearchParams({ name, policy: indented(text) }), text);
    return html`<details><summary>${name}${badge}</summary>${form}${!isBuiltIn && remove(name, text)}</details>`;
  });
  return html`
<section>
<h2>Policies</h2>
${items}
<details><summary>New policy</summary>${policyForm(new URLSearchParams(), null)}</details>
</section>
${questionForm(new URLSearchParams({ action: "s3:GetObject" }))}`;
}

/** `stored` is the text that the form replaces, or null for a new policy. */
export function policyForm(fields: URLSearchParams, stored: string | null, problem?: string): Html {
  const isOfName = problem?.startsWith("name:");
  return html`<form action="${pathTo("policies")}" method="post">${problemNotice(problem)}
${input("Policy name", "name", fields, html`maxlength="128" required ${stored !== null && "readonly"} ${isOfName && INVALID}`)}
${policyEditor("Policy JSON", fields.get("policy"), isOfName ? undefined : problem)}
<button>Save policy</button>${guardFields(stored)}</form>`;
}

/** Answers a form for the policy `name` that was out of date. `stored` is its present text, or null. */
export function outdatedPolicyPage(fields: URLSearchParams, stored: string | null, problem: string): Html {
  const back = html`<p><a href="${pathTo("keys")}">Show all access keys</a></p>`;
  const name = fields.get("name") ?? "";
  if (stored === null) return html`${problemNotice(problem)}${policyForm(fields, null)}${back}`;
  const form = policyForm(new URLSearchParams({ name, policy: indented(stored) }), stored);
  return html`${problemNotice(problem)}${form}${unsavedPolicy(fields.get("policy"))}${back}`;
}

export function questionForm(fields: URLSearchParams, problem?: string): Html {
  const assumptions = html`Conditions on the client's address and headers count in its favor, and HTTPS is assumed.`;
  const explanation = html`<p>Shows which statement allows or denies it. ${assumptions}</p>`;
  return html`<section class="topic"><div><h2>Check a request</h2>${explanation}</div>
<form action="${pathTo("key-can")}">${problemNotice(problem)}
${input("Access key", "name", fields, html`required`)}
${select("Action", "action", fields, ACTIONS.toSorted())}
${input("Resource", "place", fields, html`placeholder="photos/2026/cat.jpg"`)}
<button>Check</button></form>
</section>`;
}

export function decisionPage({ allowed, reason, ...asked }: KeyDecision): Html {
  return html`
<p class="notice" data-level="${allowed ? "good" : "warn"}">${allowed ? "Yes" : "No"}: ${reason}.</p>
${questionForm(new URLSearchParams(asked))}
<p><a href="${pathTo("keys")}">Show all access keys</a></p>`;
}
