import { typeOf } from "../../core/content-type.ts";
import { formatBytes, formatCount, formatNumber } from "../../core/format.ts";
import { hasCustomerKey } from "../../encryption/hashes.ts";
import { type Html, html } from "../../http/html.ts";
import { OBJECT_TAGS_MAX_COUNT } from "../../http/transfer/tag-rules.ts";
import { etagOf, type ObjectVersion } from "../../metadata/object-version.ts";
import { pathOfFile, pathTo } from "../../protocol/routes.ts";
import type { FoundReplicas } from "../../serving/blobs.ts";
import { time } from "../time.ts";
import { crumbs, replicaTable } from "./files-page.ts";
import { detailsPath, type FileHistory, historySection, lockText } from "./history-page.ts";

export const FILE_ACTIONS = ["public", "private", "copy", "move", "restore", "tags"] as const;
export type FileAction = (typeof FILE_ACTIONS)[number];

const DONE: Readonly<Record<FileAction, string>> = {
  public: "Made the file public.",
  private: "Made the file private.",
  copy: "This is the new copy.",
  tags: "Saved the tags.",
  move: "Moved the file here.",
  restore: "Restored that version. The file that it replaced is in the history.",
};

export interface DetailsPage {
  readonly file: ObjectVersion;
  readonly history: FileHistory;
  readonly isPublic: boolean;
  /** The access keys let everybody read the bucket. */
  readonly isOpen: boolean;
  readonly mayWrite: boolean;
  /** Buckets in which the request may add files. */
  readonly targets: readonly string[];
  /** Of the first parts; a text says why they are unknown. Null if the request may not see nodes. */
  readonly replicas: ReadonlyArray<FoundReplicas | string> | null;
  readonly done?: FileAction | undefined;
  /** A form that failed, with what was entered. */
  readonly refused?: { readonly fields: URLSearchParams; readonly problem: string };
}

/** For a name that shows no file any more. */
export function deletedPage(
  place: Pick<ObjectVersion, "bucket" | "name">,
  { history, mayWrite, refused }: Pick<DetailsPage, "history" | "mayWrite"> & Partial<Pick<DetailsPage, "refused">>,
): Html {
  const folder = place.name.slice(0, place.name.lastIndexOf("/") + 1);
  return html`
<div class="heading"><h1><a href="${pathTo("buckets")}">Files</a> / ${crumbs(place.bucket, folder)} / ${place.name.slice(folder.length)}</h1></div>
<p class="notice" data-level="warn">The file was deleted, or has expired.</p>
${refused && html`<p class="notice" data-level="bad" role="alert">That failed: ${refused.problem}.</p>`}
${historySection(place, history, { mayWrite, currentId: undefined })}`;
}

export function detailsPage(page: DetailsPage): Html {
  const { file, done, refused } = page;
  const { bucket, name } = file;
  const folder = name.slice(0, name.lastIndexOf("/") + 1);
  const own = name.slice(folder.length);
  return html`
<div class="heading"><h1><a href="${pathTo("buckets")}">Files</a> / ${crumbs(bucket, folder)} / <a href="${detailsPath(file)}">${own || "(this folder)"}</a></h1>
<p><button id="share" class="script">Share</button> <a class="button" href="${pathTo("bucket", bucket)}${encodeURIComponent(name)}" download="${own}">Download</a></p></div>
${done && html`<p class="notice" data-level="good" role="status">${DONE[done]}</p>`}
${refused && html`<p class="notice" data-level="bad" role="alert">That failed: ${refused.problem}.</p>`}
<section id="preview" data-bucket="${bucket}" data-name="${encodeURIComponent(name)}" data-type="${file.details.type ?? typeOf(name)}"><h2>Preview</h2></section>
<section><table class="facts-table">${facts(file).map(([title, value]) => html`<tr><th scope="row">${title}</th><td>${value}</td></tr>`)}</table></section>
${accessSection(page)}
${page.mayWrite && tagSection(page)}
${page.targets.length > 0 && copySection(page)}
${historySection(file, page.history, { mayWrite: page.mayWrite, currentId: file.id })}
${replicaSection(page)}`;
}

function facts(file: ObjectVersion): [title: string, value: Html | string][] {
  const { name, sizeBytes, expiresMs, details } = file;
  const pairs = (values: Readonly<Record<string, string>> = {}) => {
    const lines = Object.entries(values).map(([key, value]) => html`<div>${key}: ${value}</div>`);
    return lines.length > 0 ? html`${lines}` : "none";
  };
  const lock = lockText(details);
  // Headers are bytes, which Node.js shows as characters of Latin-1.
  const decoded = (values: Readonly<Record<string, string>>) =>
    Object.fromEntries(
      Object.entries(values).map(([key, value]) => {
        const text = Buffer.from(value, "latin1").toString();
        return [key, text.includes("\ufffd") ? value : text];
      }),
    );
  return [
    ["Size", formatBytes(sizeBytes) + (sizeBytes < 1_024 ? "" : ` (${formatNumber(sizeBytes)} bytes)`)],
    ["Type", details.type ?? typeOf(name) ?? "application/octet-stream"],
    ["Modified", time(details.modifiedMs)],
    ["Expires", expiresMs === null ? "never" : time(expiresMs)],
    ...(lock ? [["Lock", lock] satisfies [string, Html]] : []),
    ...(details.encryption
      ? [
          [
            "Encrypted",
            hasCustomerKey(file) ? "with the key of a client" : `with the key ${details.encryption.key}`,
          ] satisfies [string, string],
        ]
      : []),
    ["ETag", html`<code>${etagOf(file)}</code>`],
    ["Tags", pairs(details.tags)],
    ["Metadata", pairs(decoded(details.metadata))],
    ["Headers", pairs(decoded(details.headers))],
  ];
}

function accessSection({ file, isPublic, isOpen, mayWrite }: DetailsPage): Html {
  const why = file.details.acl === undefined ? " That follows from the settings of the bucket." : "";
  const state = isPublic
    ? `The file is public: everybody may read it by its name.${why}`
    : "The file is private: reading needs an access key or a shared link.";
  const open = html`Everybody who reaches a node may read the file. Public or private has no effect until <code>CASK_ACCESS_KEYS</code> closes the bucket.`;
  const address = html`<p>Public address: <a id="address" href="${pathOfFile(file)}">${pathOfFile(file)}</a></p>`;
  const next = isPublic ? "private" : "public";
  const form = html`<form method="post" action="${detailsPath(file)}"><button name="action" value="${next}">Make ${next}</button></form>`;
  return html`<section class="topic"><div><h2>Access ${isPublic && html`<span class="tag warn">public</span>`}</h2><p>${isOpen ? open : state}</p>${(isOpen || isPublic) && address}</div>${mayWrite && form}</section>`;
}

/** Returns the rows of the form that have a key. */
export function tagFields(fields: URLSearchParams): [key: string, value: string][] {
  const values = fields.getAll("value");
  return fields.getAll("tag").flatMap((key, i) => (key === "" ? [] : [[key, values[i] ?? ""]]));
}

function tagSection({ file, refused }: DetailsPage): Html {
  const tags = refused?.fields.has("tag") ? tagFields(refused.fields) : Object.entries(file.details.tags ?? {});
  const rows = [...tags, ["", ""]].slice(0, OBJECT_TAGS_MAX_COUNT).map(
    (
      [key, value],
      i,
    ) => html`<div class="pair"><input name="tag" value="${key}" placeholder="Key" aria-label="Key of tag ${i + 1}">
<input name="value" value="${value}" placeholder="Value" aria-label="Value of tag ${i + 1}"></div>`,
  );
  return html`<section class="topic"><div><h2>Tags</h2><p>A file can have ${OBJECT_TAGS_MAX_COUNT} tags. To remove one, clear its key.</p></div>
<form method="post" action="${detailsPath(file)}" autocomplete="off">${rows}<button name="action" value="tags">Save tags</button></form></section>`;
}

function copySection({ file, targets, mayWrite, refused }: DetailsPage): Html {
  const [bucket, name] = [refused?.fields.get("bucket") ?? file.bucket, refused?.fields.get("name") ?? file.name];
  const options = targets.map((each) => html`<option ${each === bucket && "selected"}>${each}</option>`);
  return html`<section class="topic"><div><h2>${mayWrite ? "Rename, move or copy" : "Copy"}</h2>
<p>No file is replaced. The new file gets the current time, and a large one takes a while.</p></div>
<form method="post" action="${detailsPath(file)}">
<label>Bucket <select name="bucket">${options}</select></label>
<label>New name, with its folders <input name="name" value="${name}" required autocomplete="off"></label>
<p>${mayWrite && html`<button class="primary" name="action" value="move">Rename or move</button> `}<button name="action" value="copy">Copy</button></p>
</form></section>`;
}

function replicaSection({ file, replicas }: DetailsPage): Html | null {
  if (replicas === null) return null;
  const count = file.details.parts.length;
  const tables = replicas.map((found, i) => {
    const title = count > 1 ? `Part ${i + 1} of ${formatNumber(count)}. ` : "";
    if (typeof found === "string") return html`<p class="bad">${title}No replica was found: ${found}.</p>`;
    const copies = found.copies.filter(({ state, owner }) => state !== "absent" || owner);
    return html`<p>${title}There should be ${formatCount(found.wanted, "replica")}.</p>${replicaTable(copies)}`;
  });
  return html`<section><h2>Replicas</h2>${tables}</section>`;
}
