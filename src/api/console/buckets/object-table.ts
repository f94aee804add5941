import { setImmediate as turn } from "node:timers/promises";
import { lookup } from "mime-types";
import { formatBytes } from "../../../core/format.ts";
import type { ObjectDetails, ObjectVersion } from "../../../model/metadata/object-version.ts";
import type { Reach } from "../../access/effective-access.ts";
import { type Html, html } from "../../http/html.ts";
import { pathTo } from "../../schemas/routes.ts";
import { objectBadge } from "../access-table.ts";
import { time } from "../time.ts";

/**
 * The number of rows in each `tbody`. Browsers lay out only the groups that are visible. style.css has their height.
 */
const GROUP_ROWS = 50;

/** The sort orders. A leading dash means descending. */
export const ORDERS = ["name", "-name", "size", "-size", "time", "-time"] as const;
export type SortOrder = (typeof ORDERS)[number];

export interface TableEntry {
  readonly name: string;
  /** The object's attributes, or null for a folder. */
  readonly object: ListedObject | null;
}

interface ListedObject extends Pick<ObjectVersion, "sizeBytes">, Pick<ObjectDetails, "type" | "acl"> {
  /** When the object was last changed. For a deleted object, that is its deletion. */
  readonly modifiedMs: number;
  /** Lets the page delete and restore exactly this version. */
  readonly versionId?: string;
}

export function entryOf(version: ObjectVersion): TableEntry {
  const { id, name, sizeBytes, details } = version;
  const { modifiedMs, type, acl } = details;
  return { name, object: { sizeBytes, modifiedMs, type, acl, versionId: id } };
}

export interface ObjectTable {
  readonly bucket: string;
  readonly entries: readonly TableEntry[];
  readonly mayWrite: boolean;
  /** Whether the viewer may see object details and deleted objects. */
  readonly mayInspect?: boolean;
  readonly publicRead?: ((entry: TableEntry) => Reach) | undefined;
  /** The prefix that is left out of the displayed keys. */
  readonly folder?: string;
  /** True for objects that were deleted and can be restored. */
  readonly isDeleted?: boolean;
  readonly canSelect?: boolean;
  readonly sorting?: { readonly order: SortOrder; readonly linkTo: (order: SortOrder) => string };
}

export async function objectTable(table: ObjectTable): Promise<Html> {
  const { bucket, entries, canSelect } = table;
  const groups: Html[] = [];
  for (let i = 0; i < entries.length; i += GROUP_ROWS) {
    groups.push(html`<tbody>${entries.slice(i, i + GROUP_ROWS).map((entry) => row(entry, table))}</tbody>`);
    await turn();
  }
  const all = html`<input type="checkbox" id="all" aria-label="Select all" autocomplete="off">`;
  const columns = html`${column("Name", "name", table)}${column("Size", "-size", table)}${column(table.isDeleted ? "Deleted" : "Modified", "-time", table)}`;
  const header = html`<tr><td>${canSelect && all}</td>${columns}<th scope="col"><span class="hidden">Actions</span></th></tr>`;
  return html`<table class="list" data-bucket="${bucket}">
<thead>${header}</thead>
${groups}</table>`;
}

/** Renders a column header. `first` is the sort order that the first click selects. */
function column(title: string, first: SortOrder, { sorting }: ObjectTable): Html {
  if (!sorting) return html`<th scope="col">${title}</th>`;
  const { order, linkTo } = sorting;
  const reversed = (first.startsWith("-") ? first.slice(1) : `-${first}`) as SortOrder;
  const link = html`<a href="${linkTo(order === first ? reversed : first)}">${title}</a>`;
  if (order !== first && order !== reversed) return html`<th scope="col">${link}</th>`;
  return html`<th scope="col" aria-sort="${order.startsWith("-") ? "descending" : "ascending"}">${link}</th>`;
}

function row({ name, object }: TableEntry, table: ObjectTable): Html {
  const { bucket, folder = "", mayWrite, mayInspect, publicRead, isDeleted, canSelect } = table;
  // HTML changes line ends, and browsers change a path if a part of it is "." or "..".
  const encoded = encodeURIComponent(name);
  const shown = name.slice(folder.length) || "(this folder)";
  const button = (action: string, text: string) =>
    html`<button name="${action}" aria-label="${text} ${shown}">${text}</button>`;
  const box = html`<td>${canSelect && html`<input type="checkbox" aria-label="Select ${shown}" autocomplete="off">`}</td>`;
  const change = mayWrite && (isDeleted ? button("restore", "Restore") : button("delete", "Delete"));
  if (!object && isDeleted) {
    const nameCell = html`<th scope="row"><a href="?prefix=${encoded}&amp;deleted">${shown}</a></th>`;
    const restore =
      mayWrite && html`<button name="restore-folder" aria-label="Restore the folder ${shown}">Restore</button>`;
    return html`<tr class="folder" data-name="${encoded}"><td></td>${nameCell}<td></td><td></td><td>${restore}</td></tr>`;
  }
  const reach = publicRead?.({ name, object });
  if (!object) {
    const nameCell = html`<th scope="row"><a href="?prefix=${encoded}">${shown}</a>${folderBadge(reach)}</th>`;
    const sizeButton = html`<button name="size" aria-label="Show size of ${shown}">Show size</button>`;
    const archiveLink = html`<a href="?archive&amp;prefix=${encoded}" aria-label="Download ${shown}">Download</a>`;
    const cells = html`${box}${nameCell}<td>${sizeButton}</td><td></td><td>${menu(shown, [archiveLink, change])}</td>`;
    return html`<tr class="folder" data-name="${encoded}">${cells}</tr>`;
  }
  const path = `${pathTo("bucket", bucket)}${encoded}`;
  const link = html`<a href="${path}" data-preview="${object.type ?? lookup(name)}">${shown}</a>`;
  const details = html`<a href="${pathTo("bucket", bucket)}?details=${encoded}" aria-label="Details of ${shown}">Details</a>`;
  const fileName = name.slice(name.lastIndexOf("/") + 1);
  const download = html`<a href="${path}" download="${fileName}" aria-label="Download ${shown}">Download</a>`;
  const reading = html`${mayInspect && details}${button("share", "Share")}${download}`;
  const nameCell = html`<th scope="row">${isDeleted ? shown : link}${objectBadge(reach)}</th>`;
  const attributeCells = html`<td>${formatBytes(object.sizeBytes)}</td><td>${time(object.modifiedMs, isDeleted ? "seconds" : "minutes")}</td>`;
  const version = mayWrite && object.versionId !== undefined && html` data-version="${object.versionId}"`;
  const actionCell = html`<td>${isDeleted ? change : menu(shown, [reading, change])}</td>`;
  return html`<tr data-name="${encoded}"${version}>${box}${nameCell}${attributeCells}${actionCell}</tr>`;
}

function folderBadge(reach: Reach | undefined): Html | false {
  return reach === "depends" ? html` <span class="tag warn">partly public</span>` : objectBadge(reach);
}

/** It opens without scripts. Because all menus have the same name, browsers keep only one of them open. */
function menu(subject: string, items: readonly (Html | false)[]): Html {
  return html`<details class="menu" name="menu"><summary aria-label="Actions for ${subject}"></summary><div>${items}</div></details>`;
}
