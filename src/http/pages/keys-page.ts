import type { AccessKey } from "../../core/access-key.ts";
import { placesByRight } from "../../core/grants.ts";
import type { ListedKey } from "../../files/system/stored-keys.ts";
import { type Html, html } from "../html.ts";
import { pathTo } from "../routes.ts";

/** `ends`: missing if the key works until it is removed. */
type WithEnd<Key> = Omit<Key, "endsMs"> & { readonly ends?: string };

/** The response of `GET /keys/`. */
export interface KeyList {
  readonly keys: ReadonlyArray<WithEnd<Omit<ListedKey, "createdMs">> & { readonly created: string | null }>;
  /** Null without CASK_CLUSTER_SECRET_OLD. */
  readonly needs_old_secret: boolean | null;
}

/** The response of `POST /keys/`. */
export interface AddedKey extends WithEnd<AccessKey> {
  /** Buckets of the key that do not exist. Older versions of cask do not say it. */
  readonly missing_buckets?: readonly string[];
  readonly examples: Readonly<Record<string, string>>;
}

export function oldSecretAdvice(isNeeded: boolean): string {
  return isNeeded
    ? "Keep CASK_CLUSTER_SECRET_OLD: some keys are not yet encrypted with CASK_CLUSTER_SECRET."
    : "No key needs CASK_CLUSTER_SECRET_OLD. It may go when all nodes use the new secret.";
}

export function missingBucketAdvice(bucket: string): string {
  return `The bucket ${bucket} does not exist yet. Clients of S3 need it: create it with "cask mb ${bucket}".`;
}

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
<label>Buckets or folders, or * for all <input name="buckets" placeholder="videos, photos/uploads/, photos/public/:read" required></label>
<label>Right <select name="right">
<option value="read">read: fetch and list files</option>
<option value="add">add: also store new files</option>
<option value="write" selected>write: also replace and delete</option>
<option value="admin">admin: also administer</option>
</select></label>
<label>Ends after <input name="for" placeholder="never, or a time such as 90d" pattern="[0-9]+[smhd]" autocomplete="off"></label>
<button>Add key</button>
</form>`;

function row(key: KeyList["keys"][number]): Html {
  const { name, created, ends, problem } = key;
  const rights = placesByRight(key);
  const places = rights.map(([right, all]) => {
    const text = all.map((place) => (place === "*" ? "all" : place)).join(", ");
    return rights.length === 1 ? text : html`<div>${right}: ${text}</div>`;
  });
  const remove = html`<details><summary>Remove</summary><form action="${pathTo("remove-key")}" method="post">
<button class="small danger" name="name" value="${name}">Remove ${name} for ever</button></form></details>`;
  return html`<tr><th scope="row">${name}${problem && html`<small class="bad">${problem}</small>`}</th>
<td data-label="Right">${rights.map(([right]) => right).join(", ")}</td><td class="wide" data-label="Buckets">${places}</td>
<td data-label="Added">${created?.slice(0, 10) ?? html`in <code>CASK_ACCESS_KEYS</code>`}</td><td data-label="Ends">${ends?.slice(0, 10) ?? "never"}</td><td>${created && remove}</td></tr>`;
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
