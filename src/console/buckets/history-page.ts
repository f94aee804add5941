import { formatBytes } from "../../core/format.ts";
import type { Listing } from "../../files/directory/lists.ts";
import { timesOf } from "../../files/directory/stamp.ts";
import type { ListedVersion } from "../../files/directory/versions/versions.ts";
import type { FileVersion, Lock } from "../../files/file-version.ts";
import { isMarker } from "../../files/file-version.ts";
import { type Html, html } from "../../http/html.ts";
import { pathTo } from "../../protocol/routes.ts";
import { bucketTabs, crumbs, MESSAGE } from "./files-page.ts";

type Place = Pick<FileVersion, "bucket" | "name">;

export interface FileHistory {
  /** The latest first. */
  readonly versions: readonly ListedVersion[];
  readonly hasMore: boolean;
}

export interface PastPage {
  readonly bucket: string;
  readonly folder: string;
  readonly atMs: number;
  readonly keptSinceMs: number;
  readonly listing: Listing;
  readonly mayWrite: boolean;
  readonly hasSettings: boolean;
}

export function detailsPath({ bucket, name }: Place): string {
  return `${pathTo("bucket", bucket)}?details=${encodeURIComponent(name)}`;
}

export function formatTime(ms: number): string {
  return new Date(ms).toISOString().slice(0, 19).replace("T", " ");
}

/** Returns an empty text for a version without a lock. */
export function lockText({ retention, legalHold }: Lock): string {
  const kept = retention && `${retention.mode.toLowerCase()} until ${formatTime(retention.untilMs)} UTC`;
  return [kept, legalHold && "legal hold"].filter(Boolean).join(", ");
}

/** `currentId`: the version that the name shows. */
export function historySection(
  place: Place,
  { versions, hasMore }: FileHistory,
  { mayWrite, currentId }: { readonly mayWrite: boolean; readonly currentId: string | undefined },
): Html {
  const rows = versions.map((version) => {
    const { id, state, sizeBytes, details } = version;
    const [since, isFile, lock] = [formatTime(timesOf(version)[0] as number), !isMarker(version), lockText(details)];
    const what = id === currentId ? "current" : state === "gone" ? "kept for a limited time" : "old version";
    const restore = html`<button class="small" name="version" value="${id}" aria-label="Restore the version of ${since}">Restore</button>`;
    return html`<tr><th scope="row">${since}</th>
<td class="wide">${isFile ? what : "deleted"} ${lock && html`<span class="tag warn">${lock}</span>`} ${details.isVersioned && html`<small class="mono">${id}</small>`}</td>
<td class="number" data-label="Size">${isFile && formatBytes(sizeBytes)}</td>
<td class="actions">${isFile && download(version, `the version of ${since}`)} ${isFile && mayWrite && id !== currentId && restore}</td></tr>`;
  });
  return html`<section id="history"><h2>History</h2>
<form class="whole" method="post" action="${detailsPath(place)}"><input type="hidden" name="action" value="restore">
<table class="cards"><thead><tr><th>Since (UTC)</th><th>Version</th><th class="number">Size</th><th><span class="hidden">Actions</span></th></tr></thead>
<tbody>${rows}</tbody></table></form>
${hasMore && html`<p>These are the latest ${versions.length}. <code>cask versions</code> lists all.</p>`}</section>`;
}

function download({ bucket, name, id }: FileVersion, what: string): Html {
  const path = `${pathTo("bucket", bucket)}${encodeURIComponent(name)}?version_id=${id}`;
  return html`<a href="${path}" download="${name.slice(name.lastIndexOf("/") + 1)}" aria-label="Download ${what}">Download</a>`;
}

/** A folder as it was at a time. */
export function pastPage(page: PastPage): Html {
  const { bucket, folder, atMs, keptSinceMs, listing, mayWrite, hasSettings } = page;
  const at = new Date(atMs).toISOString();
  const next = `?${new URLSearchParams({ prefix: folder, as_of: at, after: listing.last })}`;
  const old = `Versions that ended before ${formatTime(keptSinceMs)} UTC may be forgotten: files may be missing, or older.`;
  return html`
<div class="heading"><h1><a href="${pathTo("buckets")}">Files</a> / ${crumbs(bucket, folder, { as_of: at })}</h1></div>
${bucketTabs(bucket, folder, "History", hasSettings)}
<section id="past" data-bucket="${bucket}" data-folder="${encodeURIComponent(folder)}" data-at="${at}">
<form class="line" action="${pathTo("bucket", bucket)}"><input type="hidden" name="prefix" value="${folder}">
<label>This folder as it was at (UTC) <input type="datetime-local" name="as_of" step="1" value="${at.slice(0, 19)}" required></label>
<button class="primary">Show</button>${mayWrite && html`<button type="button" class="script" id="roll-back">Roll back…</button>`}
</form>
${atMs < keptSinceMs && html`<p class="notice" data-level="warn">${old}</p>`}
${listing.last === "" ? html`<p class="empty">There were no files here at that time.</p>` : pastTable(page, at)}
${listing.next !== null && html`<p><a href="${next}">Next page</a></p>`}
</section>
${MESSAGE}`;
}

function pastTable({ folder, listing }: PastPage, at: string): Html {
  const shown = (name: string) => name.slice(folder.length) || "(this folder)";
  const folders = listing.folders.map(
    (prefix) =>
      html`<tr><th scope="row" class="wide"><a href="?${String(new URLSearchParams({ prefix, as_of: at }))}">${shown(prefix)}</a></th><td></td><td></td><td></td></tr>`,
  );
  const files = listing.files.map(
    (
      file,
    ) => html`<tr><th scope="row" class="wide">${shown(file.name)}${"isUncertain" in file && " (uncertain: a clock was wrong)"}</th>
<td class="number" data-label="Size">${formatBytes(file.sizeBytes)}</td><td data-label="Modified (UTC)">${formatTime(file.details.modifiedMs)}</td>
<td class="actions"><a href="${detailsPath(file)}#history" aria-label="History of ${shown(file.name)}">History</a> ${download(file, shown(file.name))}</td></tr>`,
  );
  return html`<table class="cards"><thead><tr><th>Name</th><th class="number">Size</th><th>Modified (UTC)</th><th><span class="hidden">Actions</span></th></tr></thead>
<tbody>${folders}${files}</tbody></table>`;
}
