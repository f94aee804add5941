import { type Html, html } from "../http/html.ts";
import { type AddedKey, type KeyList, missingBucketAdvice, oldSecretAdvice, permissionsOf } from "../protocol/keys.ts";
import { pathTo } from "../protocol/routes.ts";
import { time } from "./time.ts";

export function keysPage({ keys, needs_old_secret: needsOld }: KeyList, missingSetting: string | null): Html {
  return html`
${needsOld !== null && html`<p class="notice" data-level="${needsOld ? "warn" : "good"}">${oldSecretAdvice(needsOld)}</p>`}
<section>
<table class="cards"><thead><tr><th>Name</th><th>Right</th><th>Buckets</th><th>Added</th><th>Ends</th><th><span class="hidden">Actions</span></th></tr></thead>
<tbody>${keys.map(row)}</tbody></table>
</section>
<section>
<h2>Add a key</h2>
${missingSetting === null ? FORM : html`<p>To add keys here, set ${missingSetting} on all nodes.</p>`}
</section>`;
}

const FORM = html`<form action="${pathTo("keys")}" method="post">
<label>Name <input name="name" maxlength="64" autocomplete="off" required></label>
<label>Buckets or folders, or * for all <input name="buckets" placeholder="videos, photos/uploads/, photos/public/:read"></label>
<label>Right <select name="right">
<option value="read">read: fetch and list files</option>
<option value="add">add: also store new files</option>
<option value="write" selected>write: also replace and delete</option>
<option value="admin">admin: also administer</option>
</select></label>
<label>Policies <input name="policies" list="policies" placeholder="none" autocomplete="off"></label>
<label>Ends after <input name="for" placeholder="never, or a time such as 90d" pattern="[0-9]+[smhd]" autocomplete="off"></label>
<button>Add key</button>
</form>`;

function row(key: KeyList["keys"][number]): Html {
  const { name, created, ends, problem, isDisabled } = key;
  const rights = permissionsOf(key);
  const places = rights.map(([right, all]) => {
    const text = all.map((place) => (place === "*" ? "all" : place)).join(", ");
    return rights.length === 1 ? text : html`<div>${right}: ${text}</div>`;
  });
  const change = html`<details><summary>Change</summary><form action="${pathTo("change-key")}" method="post">
<input type="hidden" name="name" value="${name}"><label>Policy <input name="policies" list="policies" autocomplete="off"></label>
<button class="small" name="change" value="attach">Attach</button> <button class="small" name="change" value="detach">Detach</button>
<button class="small" name="change" value="${isDisabled ? "enable" : "disable"}">${isDisabled ? "Enable" : "Disable"} ${name}</button></form></details>`;
  const remove = html`<details><summary>Remove</summary><form action="${pathTo("remove-key")}" method="post">
<button class="small danger" name="name" value="${name}">Remove ${name} for ever</button></form></details>`;
  return html`<tr><th scope="row">${name}${isDisabled && html` <span class="tag warn">disabled</span>`}${problem && html`<small class="bad">${problem}</small>`}</th>
<td data-label="Right">${rights.map(([right]) => right).join(", ")}</td><td class="wide" data-label="Buckets">${places}</td>
<td data-label="Added">${created ? time(created, "minutes") : html`in <code>CASK_ACCESS_KEYS</code>`}</td><td data-label="Ends">${ends ? time(ends, "minutes") : "never"}</td><td>${created && [change, remove]}</td></tr>`;
}

export function addedKeyPage({ name, secret, examples, missing_buckets: missing = [] }: AddedKey): Html {
  return html`
<p class="notice" data-level="good">Added the key ${name}. Copy its secret now: it is shown only once.</p>
${missing.map((bucket) => html`<p class="notice" data-level="warn">${missingBucketAdvice(bucket)}</p>`)}
<section><h2>Secret</h2><pre id="secret">${secret}</pre><p><button id="copy-secret" class="primary script">Copy the secret</button></p></section>
${Object.entries(examples).map(([program, lines]) => html`<section><h2>${program}</h2><pre>${lines}</pre></section>`)}
<p><a href="${pathTo("keys")}">Show all keys</a></p>`;
}

export function noKeysPage(): Html {
  return html`
<p class="notice" data-level="warn">This node has no access keys. Everybody who reaches it may read and write.</p>
<p>Set <code>CASK_ACCESS_KEYS=admin:choose-a-secret:admin</code> and <code>CASK_CLUSTER_SECRET</code> on all nodes,
and restart them. Then add keys for applications here.</p>`;
}
