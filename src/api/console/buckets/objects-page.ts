import { formatBytes, formatCount, formatNumber } from "../../../core/format.ts";
import { type Html, html } from "../../http/html.ts";
import { pathTo } from "../../schemas/routes.ts";
import type { FoundReplicas } from "../../serving/blobs.ts";
import { time } from "../time.ts";
import { type BucketSummary, bucketBadges } from "./badges.ts";
import { type ObjectTable, objectTable, type SortOrder, type TableEntry } from "./object-table.ts";

/** The text of a short page without entries. */
export const NONE_SO_FAR = "Nothing was found so far. The search continues on the next page.";

export interface ObjectsPage extends Pick<ObjectTable, "bucket" | "entries" | "mayWrite" | "publicRead"> {
  readonly prefix: string;
  readonly order: SortOrder;
  /** The query of the next page, or null. */
  readonly next: string | null;
  readonly isDeleted: boolean;
  readonly maxUploadBytes: number;
  /** The bucket does not exist. An upload through the page would create it. */
  readonly isMissing?: boolean;
  /** The bucket's properties, or null if the viewer may not see its settings. */
  readonly summary: BucketSummary | null;
  readonly mayAdd: boolean;
  /** Whether the request may list versions. */
  readonly mayInspect: boolean;
  /** Whether it may also see deleted objects, and earlier times. */
  readonly hasHistory: boolean;
}

export interface ObjectSearch {
  readonly text: string;
  /** Whether the text may occur anywhere in an object key. Otherwise it is a prefix. */
  readonly isAnywhere: boolean;
  /** The folder to search. By default, all buckets are searched. */
  readonly within?: { readonly bucket: string; readonly folder: string; readonly isDeleted?: boolean };
}

/** The element in which scripts show their messages, and to which they move the focus. */
export const MESSAGE = html`<div id="message" role="status" tabindex="-1"></div>`;

export interface SearchPage extends ObjectSearch {
  readonly isComplete: boolean;
  /** The blob whose hash is the text. */
  readonly blob?: FoundReplicas | null;
  /** Says which part of the search has failed. */
  readonly problem?: string | undefined;
}

export async function searchPage(search: SearchPage, found: readonly ObjectTable[]): Promise<Html> {
  const { text, isAnywhere, within, isComplete, blob, problem } = search;
  const tables: Html[] = [];
  for (const each of found) tables.push(html`${!within && html`<h2>${each.bucket}</h2>`}${await objectTable(each)}`);
  const breadcrumbs = html`<a href="${pathTo("buckets")}">Buckets</a>${within && html` / ${crumbs(within.bucket, within.folder)}`}`;
  const more = "There may be more: the search has stopped early. Search in a folder, or for a longer text.";
  return html`
${heading(html`${breadcrumbs}: ${within?.isDeleted && "deleted "}keys that ${isAnywhere ? "contain" : "begin with"} “${text}”`, search)}
${!isComplete && html`<p class="notice" data-level="warn">${more}</p>`}
${problem && html`<p class="notice" data-level="warn">${problem}</p>`}
${blob && html`<section><h2>Blob</h2>${blobFacts(blob)}</section>`}
<section id="files" ${tables.length === 0 && blob && "hidden"}>${tables.length === 0 ? html`<p class="empty">Nothing was found.</p>` : tables}</section>
${MESSAGE}`;
}

export function blobPage(blob: FoundReplicas): Html {
  return html`
<h1><a href="${pathTo("buckets")}">Buckets</a> / Blob</h1>
<section>${blobFacts(blob)}</section>`;
}

function blobFacts({ key, wanted, copies }: FoundReplicas): Html {
  return html`
<p class="mono">${key}</p>
<p><a href="${pathTo("file", key)}" download="${key}">Download</a>, or see its replicas. There should be ${formatNumber(wanted)}.</p>
${replicaTable(copies)}
`;
}

export function replicaTable(copies: FoundReplicas["copies"]): Html {
  const rows = copies.map(({ uuid, base_url: url, state, size, verified }) => {
    const verifiedAt = verified ? time(verified) : "not since the node started";
    return html`<tr><th scope="row" class="wide">${uuid}<small>${url}</small></th><td data-label="Replica">${state}</td>
<td class="number" data-label="Size">${size === null ? "" : formatBytes(size)}</td><td data-label="Verified">${verifiedAt}</td></tr>`;
  });
  const header = html`<tr><th>Node</th><th>Replica</th><th class="number">Size</th><th>Verified</th></tr>`;
  return html`<table class="cards"><thead>${header}</thead><tbody>${rows}</tbody></table>`;
}

export async function objectsPage(page: ObjectsPage): Promise<Html> {
  const { bucket, prefix, entries, order, next, isDeleted, mayAdd, mayWrite, mayInspect, hasHistory, summary } = page;
  const folder = prefix.slice(0, prefix.lastIndexOf("/") + 1);
  const text = prefix.slice(folder.length);
  const linkTo = (sort: SortOrder) => query({ prefix, sort, ...(isDeleted ? { deleted: "" } : {}) });
  const canSelect = mayWrite || !isDeleted;
  const rows = isDeleted ? [...foldersOf(entries, folder), ...entries] : entries;
  const table = await objectTable({ ...page, entries: rows, folder, canSelect, sorting: { order, linkTo } });
  const empty = isDeleted ? "There are no deleted objects that can be restored." : "There are no objects here.";
  return html`
${heading(html`<a href="${pathTo("buckets")}">Buckets</a> / ${crumbs(bucket, folder)}`, { text, isAnywhere: text === "", within: { bucket, folder, isDeleted } })}
${mayInspect && bucketTabs(bucket, folder, isDeleted ? "Deleted objects" : "Objects", { hasHistory, hasSettings: summary !== null })}
${page.isMissing && missingNotice(bucket, mayAdd && (isDeleted ? "Restoring an object" : "An upload"))}
${summary && html`<p class="badges">${bucketBadges(summary)}</p>`}
${mayAdd && !isDeleted && uploadSection(page)}
<section id="files" data-bucket="${bucket}" data-folder="${encodeURIComponent(folder)}">
${entries.length === 0 ? html`<p class="empty">${next === null ? empty : NONE_SO_FAR}</p>` : [toolbar(page), table]}
${next !== null && html`<p><a href="${next}">Next page</a></p>`}
</section>
${MESSAGE}`;
}

/** Deleted objects are listed with their whole keys, to show their times. Their folders get rows too, for Restore. */
function foldersOf(entries: readonly TableEntry[], folder: string): TableEntry[] {
  const names = entries.flatMap(({ name }) => {
    const end = name.indexOf("/", folder.length);
    return end === -1 ? [] : name.slice(0, end + 1);
  });
  return [...new Set(names)].sort().map((name) => ({ name, object: null }));
}

/**
 * Only on a page with this notice may scripts create the bucket: see `actionHeaders` in `assets/requests.js`. `creator`
 * is the action that would, if the viewer has one.
 */
export function missingNotice(bucket: string, creator: string | false): Html {
  return html`<p id="no-bucket" class="notice" data-level="warn">The bucket ${bucket} does not exist. ${creator && `${creator} creates it.`}</p>`;
}

export function bucketTabs(
  bucket: string,
  prefix: string,
  current: "Objects" | "Deleted objects" | "History" | "Settings",
  { hasHistory = true, hasSettings = true },
): Html {
  const tabs = {
    Objects: query({ prefix }),
    ...(hasHistory && { "Deleted objects": query({ prefix, deleted: "" }), History: query({ prefix, as_of: "" }) }),
    ...(hasSettings && { Settings: "?settings" }),
  };
  const links = Object.entries(tabs).map(
    ([text, to]) =>
      html`<a href="${pathTo("bucket", bucket)}${to}" ${text === current && html`aria-current="page"`}>${text}</a>`,
  );
  return html`<nav class="tabs" aria-label="Bucket">${links}</nav>`;
}

function uploadSection({ maxUploadBytes }: ObjectsPage): Html {
  return html`
<section id="upload" class="script" data-max="${maxUploadBytes}">
<label class="button primary">Upload files<input type="file" class="hidden" multiple></label>
<label class="button">Upload a folder<input type="file" class="hidden" webkitdirectory></label>
<button id="new-folder">New folder</button>
<small>or drop files and folders on this page</small>
<div id="uploads"></div>
</section>`;
}

function toolbar({ entries, next, isDeleted, mayWrite }: ObjectsPage): Html {
  const objects = entries.flatMap(({ object }) => object ?? []);
  const bytes = objects.reduce((sum, { sizeBytes }) => sum + sizeBytes, 0);
  const counts = [
    entries.length > objects.length && formatCount(entries.length - objects.length, "folder"),
    objects.length > 0 && `${formatCount(objects.length, "object")} with ${formatBytes(bytes)}`,
  ];
  const button = (action: string, text: string) =>
    html`<button class="small script" name="${action}" disabled>${text} selected</button>`;
  const summary = html`<small>${counts.filter(Boolean).join(", ")}${next !== null && " on this page"}</small>`;
  return html`<div id="toolbar"><span><b id="selected" role="status"></b> ${summary}</span>
${!isDeleted && button("archive", "Download")}${mayWrite && (isDeleted ? button("restore", "Restore") : button("delete", "Delete"))}</div>`;
}

/** Renders a page heading with a search form for object keys and blob hashes. */
export function heading(title: Html, { text, isAnywhere, within }: ObjectSearch): Html {
  const label = within ? "Search in this folder" : "Object key or blob hash";
  const prefixOption = html`<option value="start" ${!isAnywhere && "selected"}>Prefix</option>`;
  return html`
<div class="heading"><h1>${title}</h1>
<form role="search" action="${within ? pathTo("bucket", within.bucket) : pathTo("buckets")}" class="line">
${within && html`<input type="hidden" name="prefix" value="${within.folder}">`}${within?.isDeleted && html`<input type="hidden" name="deleted">`}
<label><span class="hidden">${label}</span><input type="search" name="search" value="${text}" placeholder="Object key"></label>
<select name="match" aria-label="Where in the key"><option value="any">Any part</option>${prefixOption}</select>
<button>Search</button>
</form></div>`;
}

export function crumbs(bucket: string, folder: string, more?: Readonly<Record<string, string>>): Html {
  const folders = folder.split("/").slice(0, -1);
  const links = folders.map((name, i) => {
    return html` / <a href="${query({ prefix: `${folders.slice(0, i + 1).join("/")}/`, ...more })}">${name}</a>`;
  });
  return html`<a href="${pathTo("bucket", bucket)}${more && query(more)}">${bucket}</a>${links}`;
}

export function query(values: Readonly<Record<string, string>>): string {
  return `?${new URLSearchParams(values)}`;
}
