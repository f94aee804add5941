import { type Html, html } from "../../http/html.ts";
import { pathTo } from "../../schemas/routes.ts";
import { choice, hiddenFields, INVALID, input, policyEditor, problemNotice, select } from "../controls.ts";
import { guardFields } from "../sent-form.ts";

const PERMISSIONS = {
  read: "read: download and list objects",
  add: "add: also create objects",
  write: "write: also change and delete",
  admin: "admin: also administer",
};

const USES = {
  "": "objects, in the buckets below",
  blobs: "blobs only, with read or write",
  metrics: "reading the metrics only",
};

const FIELD_LABELS = new Map([
  ["name", "Name"],
  ["for", "Expires after"],
  ["only", "Use it for"],
  ["buckets", "Buckets"],
  ["right", "Permissions"],
]);

/** What the form for a new access key offers. */
export interface KeyChoices {
  readonly buckets: readonly string[];
  readonly policies: readonly string[];
}

/** Each checkbox has a field of its own, `bucket:NAME` or `policy:NAME`. */
export function keyForm(
  { buckets, policies }: KeyChoices,
  fields = new URLSearchParams({ right: "write" }),
  problem?: string,
): Html {
  const box = (kind: string, name: string) =>
    choice("checkbox", fields, { name: `${kind}:${name}`, value: "on" }, name === "*" ? "All buckets" : name);
  const boxes = (kind: string, names: readonly string[]) =>
    html`<div class="choices">${names.map((name) => box(kind, name))}</div>`;
  const policyHint = html`<small>A policy is not limited to the buckets above. The built-in ones apply to every bucket.</small>`;
  return creationForm(
    fields,
    problem,
    html`${select("Use it for", "only", fields, USES)}
<fieldset><legend>Buckets</legend>${boxes("bucket", ["*", ...buckets])}</fieldset>
${input("Other buckets or prefixes", "buckets", fields, html`placeholder="videos, photos/uploads/, logs:read" ${problem?.includes("bucket") && INVALID}`)}
${select("Permissions", "right", fields, PERMISSIONS)}
<fieldset><legend>Policies</legend>${boxes("policy", policies)}${policyHint}</fieldset>`,
  );
}

/** Renders the form for a new service account. `fields` must name its `parent`. */
export function accountForm(fields: URLSearchParams, problem?: string): Html {
  const scopeHint = html`As on MinIO, <code>BUCKET/*</code> in that policy also covers the bucket, and actions on objects include their versions.`;
  return creationForm(
    fields,
    problem,
    html`<input type="hidden" name="parent" value="${fields.get("parent")}">
${policyEditor("Policy JSON (optional)", fields.get("policy"), problem?.includes("policy") ? problem : undefined)}
<small>A service account has the permissions of ${fields.get("parent")}. Its own policy can only limit them. ${scopeHint}</small>`,
  );
}

function creationForm(fields: URLSearchParams, problem: string | undefined, permissions: Html): Html {
  const about = (topic: RegExp) => topic.test(problem ?? "") && INVALID;
  const secret = fields.get("key_secret");
  const secretHints = html`placeholder="leave empty to generate one" autocomplete="new-password"`;
  const secretField = html`<input type="password" name="key_secret" value="${secret}" ${secretHints} ${about(/secret/)}>`;
  return html`<form action="${pathTo("keys")}" method="post">${problemNotice(withLabel(problem))}<div class="topic"><div class="stack">
${input("Name", "name", fields, html`maxlength="64" required ${about(/^name:|another name/)}`)}
<label>Secret key ${secretField}</label>
${input("Expires after", "for", fields, html`placeholder="never, or a time such as 90d" ${about(/^for:/)}`)}
</div><div class="stack">${permissions}</div></div>
<button class="primary" name="step" value="review">Review access…</button></form>`;
}

/** Errors begin with the name that a field has for programs. */
function withLabel(problem: string | undefined): string | undefined {
  return problem?.replace(/^\w+(?=:)/, (field) => FIELD_LABELS.get(field) ?? field);
}

export interface KeyReview {
  readonly access: Html;
  /** The state on which `access` rests. */
  readonly shown: unknown;
  /** The key gets this secret, unless one was entered. */
  readonly generatedSecret: string;
}

/** Shows what a new access key will be able to do, and sends its form again. */
export function reviewPage(fields: URLSearchParams, { access, shown, generatedSecret }: KeyReview): Html {
  const hidden = hiddenFields([...fields, ["generated_secret", generatedSecret]]);
  return html`<section><h2>What ${fields.get("name")} will be able to do</h2>${access}
<form action="${pathTo("keys")}" method="post">${hidden}${guardFields(shown)}
<p><button class="primary">Create access key</button> <button name="step" value="edit">Edit</button></p></form></section>`;
}
