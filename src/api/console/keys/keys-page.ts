import { type Html, html } from "../../http/html.ts";
import {
  type AddedKey,
  type KeyList,
  missingBucketAdvice,
  oldSecretAdvice,
  permissionsOf,
} from "../../schemas/keys.ts";
import { pathTo } from "../../schemas/routes.ts";
import { time } from "../time.ts";

export type ShownKey = KeyList["keys"][number];

/** Lists the access keys. `creation` is the form for a new one, or the name of the setting that is missing for that. */
export function keysPage({ keys, needs_old_secret: needsOld }: KeyList, creation: Html | string): Html {
  return html`
${needsOld !== null && html`<p class="notice" data-level="${needsOld ? "warn" : "good"}">${oldSecretAdvice(needsOld)}</p>`}
<section>${keyTable(keys)}<p><small>Open an access key to see its effective access, which bucket policies also affect, or to change it.</small></p></section>
<section>
<h2>Create an access key</h2>
${typeof creation === "string" ? html`<p>To create access keys here, set ${creation} on all nodes.</p>` : creation}
</section>`;
}

export function keyPath(name: string): string {
  return `${pathTo("keys")}?${new URLSearchParams({ name })}`;
}

export function keyTable(keys: readonly ShownKey[]): Html {
  return html`<table class="cards"><thead><tr><th>Access key</th><th>Permissions</th><th>Created</th><th>Expires</th></tr></thead>
<tbody>${keys.map(row)}</tbody></table>`;
}

function row(key: ShownKey): Html {
  const { name, created, ends, problem, isDisabled, account } = key;
  const permissions = account
    ? html`service account of <a href="${keyPath(account.parent)}">${account.parent}</a>${account.policy && ", limited by its own policy"}`
    : permissionsOf(key).map(
        ([kind, names], i) =>
          html`<div>${i > 0 && "plus "}${kind}${names.length > 0 && ": "}${names.map((each) => (each === "*" ? "all buckets" : each)).join(", ")}</div>`,
      );
  const disabledBadge = isDisabled && html` <span class="tag warn">disabled</span>`;
  const problemNote = problem && html`<small class="bad">${problem}</small>`;
  const creation = created ? time(created, "minutes") : html`in <code>CASK_ACCESS_KEYS</code>`;
  const defaultExpiry = account ? "with its parent" : "never";
  const expiry = ends ? time(ends, "minutes") : defaultExpiry;
  return html`<tr><th scope="row" class="wide"><a href="${keyPath(name)}">${name}</a>${disabledBadge}${problemNote}</th>
<td class="wide" data-label="Permissions">${permissions}</td>
<td data-label="Created">${creation}</td><td data-label="Expires">${expiry}</td></tr>`;
}

export function addedKeyPage({ name, secret, examples, missing_buckets: missing = [] }: AddedKey): Html {
  return html`
<p class="notice" data-level="good">Created the access key ${name}. Copy its secret now: it is shown only once.</p>
${missing.map((bucket) => html`<p class="notice" data-level="warn">${missingBucketAdvice(bucket)}</p>`)}
<section><h2>Secret</h2><pre id="secret">${secret}</pre><p><button id="copy-secret" class="primary script">Copy the secret</button></p></section>
${Object.entries(examples).map(([program, lines]) => html`<section><h2>${program}</h2><pre>${lines}</pre></section>`)}
<p><a href="${pathTo("keys")}">Show all access keys</a></p>`;
}

export function noKeysPage(): Html {
  return html`
<p class="notice" data-level="warn">This node has no access keys. Everybody who reaches it may read and write.</p>
<p>Set <code>CASK_ACCESS_KEYS=admin:choose-a-secret:admin</code> and <code>CASK_CLUSTER_SECRET</code> on all nodes,
and restart them. Then add keys for applications here.</p>`;
}
