import { type Html, html } from "../http/html.ts";
import { ACTIONS } from "../iam/policy/actions.ts";
import type { KeyDecision } from "../protocol/keys.ts";
import { pathTo } from "../protocol/routes.ts";

/** The lower part of the page of keys. `policies`: their texts by name. */
export function policySections(policies: ReadonlyMap<string, string>): Html {
  return html`
<section>
<h2>Policies</h2>
${[...policies].map(
  ([name, text]) => html`<details><summary>${name}</summary>${policyForm(name, text)}
<form action="${pathTo("remove-policy")}" method="post"><button class="small danger" name="name" value="${name}">Delete the policy ${name}</button></form></details>`,
)}
<details><summary>New policy</summary>${policyForm("", "")}</details>
<datalist id="policies">${[...policies.keys()].map((name) => html`<option value="${name}"></option>`)}</datalist>
</section>
${questionForm({ name: "", action: "s3:GetObject", place: "" })}`;
}

function policyForm(name: string, text: string): Html {
  return html`<form action="${pathTo("policies")}" method="post">
<label>Policy <input name="name" value="${name}" maxlength="128" autocomplete="off" required></label>
<label>JSON <textarea name="policy" class="mono" rows="8" cols="70" spellcheck="false" required>${text}</textarea></label>
<button>Save policy</button></form>`;
}

function questionForm({ name, action, place }: Pick<KeyDecision, "name" | "action" | "place">): Html {
  return html`<section>
<h2>Check what a key may do</h2>
<form action="${pathTo("key-can")}">
<label>Key <input name="name" value="${name}" autocomplete="off" required></label>
<label>Action <select name="action">${ACTIONS.toSorted().map((each) => html`<option ${each === action && "selected"}>${each}</option>`)}</select></label>
<label>Place <input name="place" value="${place}" placeholder="photos/2026/cat.jpg"></label>
<button>Check</button></form>
</section>`;
}

export function decisionPage(decision: KeyDecision): Html {
  return html`
<p class="notice" data-level="${decision.allowed ? "good" : "warn"}">${decision.allowed ? "Yes" : "No"}: ${decision.reason}.</p>
${questionForm(decision)}
<p><a href="${pathTo("keys")}">Show all keys</a></p>`;
}
