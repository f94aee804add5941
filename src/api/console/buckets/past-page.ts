import { formatBytes, formatCount } from "../../../core/format.ts";
import type { ChangedObject, EarlierObject } from "../../../model/metadata/store/versions/point-in-time.ts";
import { type Html, html } from "../../http/html.ts";
import { pathTo } from "../../schemas/routes.ts";
import { time } from "../time.ts";
import { detailsPath, download } from "./history-page.ts";
import { bucketTabs, crumbs, MESSAGE, missingNotice, NONE_SO_FAR, query } from "./objects-page.ts";

/** Changes that followed each other without a pause. */
export interface ChangeBurst {
  /** The time of the first change. */
  readonly atMs: number;
  readonly names: Set<string>;
}

export interface PastEntry {
  readonly name: string;
  /** The object's version. A folder has none. */
  readonly object?: EarlierObject;
  readonly change?: ChangedObject["change"] | "changed";
}

export interface PastPage {
  readonly bucket: string;
  readonly folder: string;
  readonly atMs: number;
  /** No time was chosen. */
  readonly isPresent: boolean;
  readonly keptSinceMs: number;
  readonly entries: readonly PastEntry[];
  /** The next page begins after this object key. */
  readonly after: string | undefined;
  /** The recent bursts of changes, the latest first. */
  readonly moments: readonly ChangeBurst[];
  /** Why marks or moments are missing. */
  readonly problem: string | undefined;
  readonly mayWrite: boolean;
  readonly hasSettings: boolean;
  /** The bucket does not exist. A rollback would create it. */
  readonly isMissing: boolean;
}

const MARKS = {
  deleted: html`<span class="tag bad">deleted since</span>`,
  replaced: html`<span class="tag warn">replaced since</span>`,
  changed: html`<span class="tag warn">changed since</span>`,
  added: html`<span class="tag good">added since</span>`,
  acl: html`<span class="tag bad">made public since</span>`,
  unknown: html`<span class="tag">unknown then</span>`,
};

/** A folder as it was at a time, and what has changed since. */
export function pastPage(page: PastPage): Html {
  const { bucket, folder, atMs, isPresent, keptSinceMs, moments, problem, hasSettings } = page;
  const at = new Date(atMs).toISOString();
  const chosen = { as_of: isPresent ? "" : at };
  const isBeforeHistory = !isPresent && atMs < keptSinceMs;
  return html`
<div class="heading"><h1><a href="${pathTo("buckets")}">Buckets</a> / ${crumbs(bucket, folder, chosen)}</h1></div>
${bucketTabs(bucket, folder, "History", { hasSettings })}
${page.isMissing && missingNotice(bucket, page.mayWrite && "A rollback")}
${moments.length > 0 && momentSection(page)}
<section id="past" data-bucket="${bucket}" data-folder="${encodeURIComponent(folder)}" data-at="${at}">
${timeForm(page)}
${isBeforeHistory && forgottenWarning(keptSinceMs)}
${problem && warning(problem)}
${listing(page, chosen)}
</section>
${MESSAGE}`;
}

function timeForm({ bucket, folder, atMs, isPresent, mayWrite }: PastPage): Html {
  const toTheSecond = new Date(atMs).toISOString().slice(0, 19);
  const timeField = html`<input type="datetime-local" name="as_of" step="1" value="${toTheSecond}" required autocomplete="off">`;
  const mayRollBack = mayWrite && !isPresent;
  const rollBackButton = html`<button type="button" class="script" id="roll-back">Roll back…</button>`;
  return html`<form class="line" action="${pathTo("bucket", bucket)}"><input type="hidden" name="prefix" value="${folder}">
<label><span>This folder as it was at (<span id="zone">UTC</span>)</span> ${timeField}</label>
<button class="primary">Show</button>${mayRollBack && rollBackButton}
</form>`;
}

function forgottenWarning(keptSinceMs: number): Html {
  return warning(
    html`History before ${time(keptSinceMs)} may have been purged, so objects may be missing or outdated.`,
  );
}

function warning(text: Html | string): Html {
  return html`<p class="notice" data-level="warn">${text}</p>`;
}

function listing({ folder, entries, after }: PastPage, chosen: Record<string, string>): Html {
  const hasNextPage = after !== undefined;
  // Objects that were added later are listed too, so a folder that was empty may have entries.
  const wasEmpty = !hasNextPage && entries.every(({ change }) => change === "added");
  const noneSoFar = hasNextPage && html`<p class="empty">${NONE_SO_FAR}</p>`;
  return html`<div id="files">${wasEmpty && html`<p class="empty">There were no objects here at that time.</p>`}
${entries.length > 0 ? entryTable(entries, folder, chosen) : noneSoFar}
${hasNextPage && html`<p><a href="${query({ prefix: folder, ...chosen, after })}">Next page</a></p>`}</div>`;
}

function entryTable(entries: readonly PastEntry[], folder: string, chosen: Record<string, string>): Html {
  const header = html`<tr><th>Name</th><th class="number">Size</th><th>Modified</th><th><span class="hidden">Actions</span></th></tr>`;
  return html`<table class="cards"><thead>${header}</thead>
<tbody>${entries.map((entry) => row(entry, folder, chosen))}</tbody></table>`;
}

function momentSection({ moments, folder, isPresent, atMs: shownMs }: PastPage): Html {
  const items = moments.map(({ atMs, names }) => {
    const [first = ""] = names;
    const to = query({ prefix: folder, as_of: new Date(atMs - 1).toISOString() });
    return html`<li><a href="${to}" ${shownMs === atMs - 1 && html`aria-current="true"`}>Before ${time(atMs)}</a>
<small>${relativeName(first, folder)}${names.size > 1 && ` and ${formatCount(names.size - 1, "other object")}`}</small></li>`;
  });
  return html`<section id="moments"><details ${isPresent && "open"}><summary>The latest changes</summary><ul>${items}</ul></details></section>`;
}

function row({ name, object, change }: PastEntry, folder: string, chosen: Record<string, string>): Html {
  const own = relativeName(name, folder);
  const mark = change && html` ${MARKS[change]}`;
  if (!object)
    return html`<tr><th scope="row" class="wide"><a href="${query({ prefix: name, ...chosen })}">${own}</a>${mark}</th><td></td><td></td><td></td></tr>`;
  return html`<tr><th scope="row" class="wide">${own}${object.isUncertain && " (uncertain: a clock was wrong)"}${mark}</th>
<td class="number" data-label="Size">${formatBytes(object.sizeBytes)}</td><td data-label="Modified">${time(object.details.modifiedMs)}</td>
<td class="actions"><a href="${detailsPath(object)}#history" aria-label="History of ${own}">History</a> ${download(object, own)}</td></tr>`;
}

function relativeName(name: string, folder: string): string {
  return name.slice(folder.length) || "(this folder)";
}
