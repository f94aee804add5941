import { typeOf } from "../../../core/content-type.ts";
import { formatBytes, formatCount, formatNumber } from "../../../core/format.ts";
import { hasCustomerKey } from "../../../model/encryption/hashes.ts";
import { type Acl, etagOf, type ObjectVersion } from "../../../model/metadata/object-version.ts";
import type { Reach } from "../../access/effective-access.ts";
import { type Html, html } from "../../http/html.ts";
import { OBJECT_TAGS_MAX_COUNT } from "../../http/transfer/tag-rules.ts";
import { pathOfFile, pathTo } from "../../schemas/routes.ts";
import type { FoundReplicas } from "../../serving/blobs.ts";
import { objectBadge } from "../access-table.ts";
import { input, problemNotice, type Rejection, select, tagFields, tagInputs } from "../controls.ts";
import { guardFields } from "../sent-form.ts";
import { time } from "../time.ts";
import { detailsPath, historySection, lockText, type ObjectHistory, versionForm } from "./history-page.ts";
import { RETENTION_LABELS } from "./history-settings.ts";
import { type ObjectAction, shownObject } from "./object-actions.ts";
import { crumbs, replicaTable } from "./objects-page.ts";

const DONE: Readonly<Record<ObjectAction, string>> = {
  public: "Set the ACL to public-read.",
  private: "Set the ACL to private.",
  hold: "Placed a legal hold.",
  release: "Removed the legal hold.",
  retention: "Saved the retention.",
  "delete-version": "Deleted the version.",
  copy: "This is the new copy.",
  tags: "Saved the tags.",
  move: "Moved the object here.",
  restore: "Restored that version. The object that it replaced is in the history.",
};

export interface DetailsPage {
  readonly object: ObjectVersion;
  readonly history: ObjectHistory;
  /** Whether anonymous clients may read the object if it has this ACL. */
  readonly publicRead: (acl: Acl | undefined) => Reach;
  readonly hasObjectLock: boolean;
  readonly offers: (form: ObjectAction) => boolean;
  /** Buckets in which the request may add objects. */
  readonly targets: readonly string[];
  /** The replicas of each of the first parts, or why they are unknown. Null if the viewer may not inspect nodes. */
  readonly replicas: ReadonlyArray<FoundReplicas | string> | null;
  readonly done?: ObjectAction | undefined;
  readonly refused?: Rejection;
}

/** The details page of an object that has no current version. */
export function deletedPage(
  location: Pick<ObjectVersion, "bucket" | "name">,
  { history, offers, refused, done }: Pick<DetailsPage, "history" | "offers" | "refused" | "done">,
): Html {
  const folder = location.name.slice(0, location.name.lastIndexOf("/") + 1);
  return html`
<div class="heading"><h1><a href="${pathTo("buckets")}">Buckets</a> / ${crumbs(location.bucket, folder)} / ${location.name.slice(folder.length)}</h1></div>
${done === "delete-version" && html`<p class="notice" data-level="good" role="status">${DONE[done]}</p>`}
<p class="notice" data-level="warn">The object was deleted, or has expired.</p>
${problemNotice(refused?.problem)}
${historySection(location, history, { offers, current: null })}`;
}

export function detailsPage(page: DetailsPage): Html {
  const { object, done, refused } = page;
  const { bucket, name } = object;
  const folder = name.slice(0, name.lastIndexOf("/") + 1);
  const own = name.slice(folder.length);
  const ownLink = html`<a href="${detailsPath(object)}">${own || "(this folder)"}</a>`;
  const downloadPath = `${pathTo("bucket", bucket)}${encodeURIComponent(name)}`;
  const attributeRows = attributesOf(object).map(
    ({ title, value }) => html`<tr><th scope="row">${title}</th><td>${value}</td></tr>`,
  );
  const contentType = object.details.type ?? typeOf(name);
  return html`
<div class="heading"><h1><a href="${pathTo("buckets")}">Buckets</a> / ${crumbs(bucket, folder)} / ${ownLink}</h1>
<p><button id="share" class="script">Share</button> <a class="button" href="${downloadPath}" download="${own}">Download</a></p></div>
${done && html`<p class="notice" data-level="good" role="status">${DONE[done]}</p>`}
${problemNotice(refused?.problem)}
<section id="preview" data-bucket="${bucket}" data-name="${encodeURIComponent(name)}" data-type="${contentType}"><h2>Preview</h2></section>
<section><table class="facts-table">${attributeRows}</table></section>
${accessSection(page)}
${page.hasObjectLock && (page.offers("hold") || page.offers("retention")) && lockSection(page)}
${page.offers("tags") && tagSection(page)}
${page.targets.length > 0 && !name.endsWith("/") && copySection(page)}
${historySection(object, page.history, { offers: page.offers, current: object })}
${replicaSection(page)}`;
}

function attributesOf(object: ObjectVersion): { title: string; value: Html | string }[] {
  const { name, sizeBytes, expiresMs, details } = object;
  const pairs = (values: Readonly<Record<string, string>> = {}) => {
    const lines = Object.entries(values).map(([key, value]) => html`<div>${key}: ${value}</div>`);
    return lines.length > 0 ? html`${lines}` : "none";
  };
  const lock = lockText(details);
  const encryptionKey = hasCustomerKey(object)
    ? "a customer-provided key (SSE-C)"
    : `the master key ${details.encryption?.key}`;
  // Headers are bytes, which Node.js shows as characters of Latin-1.
  const decoded = (values: Readonly<Record<string, string>>) =>
    Object.fromEntries(
      Object.entries(values).map(([key, value]) => {
        const text = Buffer.from(value, "latin1").toString();
        return [key, text.includes("\ufffd") ? value : text];
      }),
    );
  return [
    { title: "Size", value: formatBytes(sizeBytes) + (sizeBytes < 1_024 ? "" : ` (${formatNumber(sizeBytes)} bytes)`) },
    { title: "Content type", value: details.type ?? typeOf(name) ?? "application/octet-stream" },
    { title: "Modified", value: time(details.modifiedMs) },
    { title: "Expires", value: expiresMs === null ? "never" : time(expiresMs) },
    ...(lock ? [{ title: "Lock", value: lock }] : []),
    ...(details.encryption ? [{ title: "Encrypted", value: `with ${encryptionKey}` }] : []),
    { title: "ETag", value: html`<code>${etagOf(object)}</code>` },
    { title: "Tags", value: pairs(details.tags) },
    { title: "Metadata", value: pairs(decoded(details.metadata)) },
    { title: "Headers", value: pairs(decoded(details.headers)) },
  ];
}

const PUBLIC_READ: Readonly<Record<Reach, string>> = {
  yes: "The object is public: reading it needs no access key.",
  no: "The object is private: reading it needs an access key or a presigned URL.",
  depends: "Requests without an access key can read the object if they meet the conditions of the bucket policy.",
  unknown: "This node can't tell who may read the object: the bucket policy is damaged, or not fetched yet.",
};

function accessSection({ object, publicRead, offers }: DetailsPage): Html {
  const reach = publicRead(object.details.acl);
  const changes = (["public", "private"] as const).filter(
    (each) => publicRead(each === "public" ? "public-read" : each) !== reach,
  );
  const address = html`<p>Public URL: <a id="address" href="${pathOfFile(object)}">${pathOfFile(object)}</a></p>`;
  const buttons = changes
    .filter(offers)
    .map((each) => html`<button name="action" value="${each}">Make ${each}</button> `);
  const fixed =
    reach === "no"
      ? "The bucket's settings keep an ACL from changing that."
      : "No ACL changes that, because CASK_ACCESS_KEYS leaves the bucket open.";
  const fixedNote = changes.length === 0 && reach !== "unknown" && fixed;
  const keyNote = hasCustomerKey(object) && "Readers need its customer-provided key.";
  const mayBePublic = reach === "yes" || reach === "depends";
  const explanation = html`<p>${PUBLIC_READ[reach]} ${fixedNote} ${keyNote}</p>`;
  return html`<section class="topic"><div><h2>Access${objectBadge(reach)}</h2>${explanation}${mayBePublic && address}</div>
${buttons.length > 0 && html`<form method="post" action="${detailsPath(object)}"><p>${buttons}</p>${guardFields(shownObject("public", object))}</form>`}</section>`;
}

function lockSection({ object, offers, refused }: DetailsPage): Html {
  const { retention, legalHold } = object.details;
  // Rounded up, so that saving the form does not shorten the retention.
  const stored = retention && {
    mode: retention.mode,
    until: new Date(retention.untilMs + 999).toISOString().slice(0, 19),
  };
  const fields = refused?.fields.has("until") && !refused.isOutdated ? refused.fields : new URLSearchParams(stored);
  const hold = html`<button name="action" value="${legalHold ? "release" : "hold"}">${legalHold ? "Remove" : "Place"} legal hold</button>`;
  const until = input("Retain until (UTC)", "until", fields, html`type="datetime-local" step="1"`);
  const retain = html`${select("Retention mode", "mode", fields, RETENTION_LABELS)}${until}
<button name="action" value="retention">Save retention…</button>`;
  const explanation = html`<p>A version can't be deleted during a legal hold or its retention period. These forms change the current version.</p>`;
  return html`<section class="topic"><div><h2>Object lock</h2>${explanation}${offers("hold") && versionForm(object, shownObject("hold", object), hold)}</div>
${offers("retention") && versionForm(object, shownObject("retention", object), retain)}</section>`;
}

function tagSection({ object, refused }: DetailsPage): Html {
  const tags =
    refused?.fields.has("tag") && !refused.isOutdated
      ? tagFields(refused.fields)
      : Object.entries(object.details.tags ?? {});
  const rows = tagInputs(tags, OBJECT_TAGS_MAX_COUNT);
  return html`<section class="topic"><div><h2>Tags</h2><p>An object can have ${OBJECT_TAGS_MAX_COUNT} tags. To remove one, clear its key.</p></div>
<form method="post" action="${detailsPath(object)}" autocomplete="off">${rows}<button name="action" value="tags">Save tags</button>${guardFields(shownObject("tags", object))}</form></section>`;
}

function copySection({ object, targets, offers, refused }: DetailsPage): Html {
  const bucket = refused?.fields.get("bucket") ?? object.bucket;
  const name = refused?.fields.get("name") ?? object.name;
  const options = targets.map((each) => html`<option ${each === bucket && "selected"}>${each}</option>`);
  return html`<section class="topic"><div><h2>${offers("move") ? "Rename, move or copy" : "Copy"}</h2>
<p>No object is replaced. To keep the name, enter a folder with its slash, such as <code>2026/</code>. The new object gets the current time, and a large one takes a while.</p></div>
<form method="post" action="${detailsPath(object)}">
<label>Bucket <select name="bucket">${options}</select></label>
<label>New object key <input name="name" value="${name}" required autocomplete="off"></label>
<p>${offers("move") && html`<button class="primary" name="action" value="move">Rename or move</button> `}<button name="action" value="copy">Copy</button></p>${guardFields(shownObject("copy", object))}
</form></section>`;
}

function replicaSection({ object, replicas }: DetailsPage): Html | null {
  if (replicas === null) return null;
  const count = object.details.parts.length;
  const tables = replicas.map((found, i) => {
    const title = count > 1 ? `Part ${i + 1} of ${formatNumber(count)}. ` : "";
    if (typeof found === "string") return html`<p class="bad">${title}No replica was found: ${found}.</p>`;
    const copies = found.copies.filter(({ state, owner }) => state !== "absent" || owner);
    return html`<p>${title}There should be ${formatCount(found.wanted, "replica")}.</p>${replicaTable(copies)}`;
  });
  return html`<section><h2>Replicas</h2>${tables}</section>`;
}
