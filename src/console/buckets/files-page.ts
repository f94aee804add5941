import { type BucketSettings, isPublicBucket, publicParts } from "../../buckets/settings.ts";
import { formatBytes, formatCount, formatNumber, formatSeconds } from "../../core/format.ts";
import { type Html, html } from "../../http/html.ts";
import type { BucketTotals } from "../../metadata/store/lists.ts";
import { pathTo } from "../../protocol/routes.ts";
import type { FoundReplicas } from "../../serving/blobs.ts";
import { time } from "../time.ts";
import { type FileTable, fileTable, type Order } from "./file-table.ts";

export interface FilesPage extends Pick<FileTable, "bucket" | "entries" | "mayWrite" | "isPublic"> {
  readonly prefix: string;
  readonly order: Order;
  /** The query of the next page, or null. */
  readonly next: string | null;
  readonly isDeleted: boolean;
  readonly maxUploadBytes: number;
  /** Null for a key that is for a part of the bucket. */
  readonly settings: BucketSettings | null;
  readonly mayAdd: boolean;
  /** Whether the request may see deleted files. */
  readonly mayInspect: boolean;
}

export interface BucketsPage {
  /** `settings`: null if the request may not see them. `prefixes`: it may see only these, and no totals. */
  readonly buckets: ReadonlyArray<
    BucketTotals & { readonly settings: BucketSettings | null; readonly prefixes?: readonly string[] }
  >;
  readonly mayCreate: boolean;
  readonly s3Address?: string | null;
  /** The browser has used another port than the one on which the node listens. */
  readonly isPortMapped?: boolean;
}

export interface Search {
  readonly text: string;
  /** False: names begin with the text. */
  readonly isAnywhere: boolean;
  /** By default, all buckets. */
  readonly within?: { readonly bucket: string; readonly folder: string };
}

/** For scripts, which also move the focus here. */
export const MESSAGE = html`<div id="message" role="status" tabindex="-1"></div>`;

export function bucketsPage({ buckets, mayCreate, s3Address, isPortMapped }: BucketsPage): Html {
  const rows = buckets.map(
    ({
      bucket,
      files,
      bytes,
      old,
      settings,
      prefixes,
    }) => html`<tr><th scope="row"><a href="${pathTo("bucket", bucket)}">${bucket}</a></th>
<td class="wide">${settings && remarksOn(settings, bucket)}${settings && old && html`<span class="tag">${formatBytes(old.bytes)} in old versions</span> `}${prefixes?.map((prefix) => html`<a class="tag" href="${pathTo("bucket", bucket)}${query({ prefix })}">${prefix}</a> `)}</td>
<td class="number" data-label="Files">${!prefixes && formatNumber(files)}</td><td class="number" data-label="Size">${!prefixes && formatBytes(bytes)}</td>
<td class="actions">${settings && html`<a href="${pathTo("bucket", bucket)}?settings" aria-label="Settings of ${bucket}">Settings</a>`}</td></tr>`,
  );
  const table = html`<table class="cards buckets"><thead><tr><th>Bucket</th><th>Rules</th><th class="number">Files</th><th class="number">Size</th><th><span class="hidden">Actions</span></th></tr></thead>
<tbody>${rows}</tbody></table>`;
  const create = html`<form class="line" method="post" action="${pathTo("buckets")}">
<label>New bucket: 3 to 63 lower-case letters, digits, dots and dashes <input name="bucket" required pattern="[a-z0-9][a-z0-9.\\-]{1,61}[a-z0-9]" placeholder="documents"></label>
<button class="primary">Create</button>
</form>`;
  const empty = html`<p class="empty">There are no files yet.${mayCreate ? " Create a bucket, and upload the first ones." : null}</p>`;
  const blobs = html`<p><small>To store bytes under their hash instead of a name, <a href="${pathTo("upload")}">upload a blob</a>.</small></p>`;
  return html`
${heading(html`Files`, { text: "", isAnywhere: true })}
<section>
${rows.length > 0 ? table : empty}
${mayCreate ? create : null}
</section>
${s3Address && html`<p>Clients of S3 use the address <code>${s3Address}</code>, with any region.${isPortMapped && " If a container or a proxy maps that port too, use the mapped one."}</p>`}
${mayCreate ? blobs : null}`;
}

function remarksOn(settings: BucketSettings, bucket: string): Html[] {
  const { ttlSeconds, quotaBytes, maxBytes, cors, versioning, objectLock, lifecycle } = settings;
  const { files, lists } = publicParts(settings);
  return [
    files.includes("") ? "public" : files.length > 0 && "partly public",
    lists.length > 0 && "public list",
    files.length + lists.length === 0 && isPublicBucket(settings, bucket) && "public by its policy",
    ttlSeconds !== null && `files expire after ${formatSeconds(ttlSeconds)}`,
    quotaBytes !== null && `quota of ${formatBytes(quotaBytes)}`,
    maxBytes !== null && `keeps ${formatBytes(maxBytes)}`,
    objectLock ? "object lock" : versioning === "Enabled" && "versioning",
    lifecycle && formatCount(lifecycle.rules.length, "lifecycle rule"),
    cors.length > 0 && "CORS",
  ].flatMap((text) => (text ? html`<span class="tag">${text}</span> ` : []));
}

export async function searchPage(
  search: Search & { readonly isComplete: boolean },
  found: readonly FileTable[],
): Promise<Html> {
  const { text, isAnywhere, within, isComplete } = search;
  const tables: Html[] = [];
  for (const each of found) tables.push(html`${!within && html`<h2>${each.bucket}</h2>`}${await fileTable(each)}`);
  const place = html`<a href="${pathTo("buckets")}">Files</a>${within && html` in ${crumbs(within.bucket, within.folder)}`}`;
  const more = "There may be more: the search has stopped early. Search in a folder, or for a longer text.";
  return html`
${heading(html`${place} that ${isAnywhere ? "contain" : "begin with"} “${text}”`, search)}
${!isComplete && html`<p class="notice" data-level="warn">${more}</p>`}
<section id="files">${tables.length === 0 ? html`<p class="empty">Nothing was found.</p>` : tables}</section>
${MESSAGE}`;
}

export function blobPage({ key, wanted, copies }: FoundReplicas): Html {
  return html`
<h1><a href="${pathTo("buckets")}">Files</a> / Blob</h1>
<section>
<p class="mono">${key}</p>
<p><a href="${pathTo("file", key)}" download="${key}">Download</a>, or see its replicas. There should be ${formatNumber(wanted)}.</p>
${replicaTable(copies)}
</section>`;
}

export function replicaTable(copies: FoundReplicas["copies"]): Html {
  const rows = copies.map(
    ({
      uuid,
      base_url: url,
      state,
      size,
      verified,
    }) => html`<tr><th scope="row" class="wide">${uuid}<small>${url}</small></th><td data-label="Replica">${state}</td>
<td class="number" data-label="Size">${size === null ? "" : formatBytes(size)}</td><td data-label="Verified">${verified ? time(verified) : "not since the node started"}</td></tr>`,
  );
  return html`<table class="cards"><thead><tr><th>Node</th><th>Replica</th><th class="number">Size</th><th>Verified</th></tr></thead><tbody>${rows}</tbody></table>`;
}

export async function filesPage(page: FilesPage): Promise<Html> {
  const { bucket, prefix, entries, order, next, isDeleted, mayAdd, mayWrite, mayInspect, settings } = page;
  const folder = prefix.slice(0, prefix.lastIndexOf("/") + 1);
  const text = prefix.slice(folder.length);
  const linkTo = (sort: Order) => query({ prefix, sort, ...(isDeleted ? { deleted: "" } : {}) });
  const canSelect = mayWrite || !isDeleted;
  const table = await fileTable({ ...page, folder, canSelect, sorting: { order, linkTo } });
  const empty = isDeleted ? "There are no deleted files that can be restored." : "There are no files here.";
  return html`
${heading(html`<a href="${pathTo("buckets")}">Files</a> / ${crumbs(bucket, folder)}`, { text, isAnywhere: text === "", within: { bucket, folder } })}
${mayInspect && bucketTabs(bucket, folder, isDeleted ? "Deleted files" : "Files", settings !== null)}
${mayAdd && !isDeleted && uploadSection(page)}
<section id="files" data-bucket="${bucket}" data-folder="${encodeURIComponent(folder)}">
${entries.length === 0 ? html`<p class="empty">${empty}</p>` : [toolbar(page), table]}
${next !== null && html`<p><a href="${next}">Next page</a></p>`}
</section>
${MESSAGE}`;
}

export function bucketTabs(
  bucket: string,
  prefix: string,
  current: "Files" | "Deleted files" | "History" | "Settings",
  hasSettings = true,
): Html {
  const tabs = {
    Files: query({ prefix }),
    "Deleted files": query({ prefix, deleted: "" }),
    History: query({ prefix, as_of: "" }),
    ...(hasSettings && { Settings: "?settings" }),
  };
  const links = Object.entries(tabs).map(
    ([text, to]) =>
      html`<a href="${pathTo("bucket", bucket)}${to}" ${text === current && html`aria-current="page"`}>${text}</a>`,
  );
  return html`<nav class="tabs" aria-label="Bucket">${links}</nav>`;
}

function uploadSection({ bucket, maxUploadBytes, settings }: FilesPage): Html {
  return html`
<section id="upload" class="script" data-max="${maxUploadBytes}">
<label class="button primary">Upload files<input type="file" class="hidden" multiple></label>
<label class="button">Upload a folder<input type="file" class="hidden" webkitdirectory></label>
<button id="new-folder">New folder</button>
<small>or drop files and folders on this page</small>
<span class="rules">${settings && remarksOn(settings, bucket)}</span>
<div id="uploads"></div>
</section>`;
}

function toolbar({ entries, next, isDeleted, mayWrite }: FilesPage): Html {
  const files = entries.flatMap(({ file }) => file ?? []);
  const bytes = files.reduce((sum, { sizeBytes }) => sum + sizeBytes, 0);
  const counts = [
    entries.length > files.length && formatCount(entries.length - files.length, "folder"),
    files.length > 0 && `${formatCount(files.length, "file")} with ${formatBytes(bytes)}`,
  ];
  const button = (action: string, text: string) =>
    html`<button class="small script" name="${action}" disabled>${text} selected</button>`;
  return html`<div id="toolbar"><span><b id="selected" role="status"></b> <small>${counts.filter(Boolean).join(", ")}${next !== null && " on this page"}</small></span>
${!isDeleted && button("archive", "Download")}${mayWrite && (isDeleted ? button("restore", "Restore") : button("delete", "Delete"))}</div>`;
}

/** With a search for names, or for the key of a blob. */
function heading(title: Html, { text, isAnywhere, within }: Search): Html {
  const label = within ? "Search in this folder" : "Name, or key of a blob";
  return html`
<div class="heading"><h1>${title}</h1>
<form role="search" action="${within ? pathTo("bucket", within.bucket) : pathTo("buckets")}" class="line">
${within && html`<input type="hidden" name="prefix" value="${within.folder}">`}
<label><span class="hidden">${label}</span><input type="search" name="search" value="${text}" placeholder="${within ? "Name" : "Name or key"}"></label>
<select name="match" aria-label="Where in the name"><option value="any">Any part</option><option value="start" ${!isAnywhere && "selected"}>Beginning</option></select>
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
