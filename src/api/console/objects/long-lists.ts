import { setImmediate as turn } from "node:timers/promises";
import { CaskError } from "../../../core/errors.ts";
import { formatNumber } from "../../../core/format.ts";
import type { Listing } from "../../../model/metadata/store/lists.ts";
import type { ListQuery } from "../../../model/objects/lookup.ts";
import { entryOf, type SortOrder, type TableEntry } from "../buckets/object-table.ts";

/** The number of entries to read before yielding to other requests. */
const STEP_COUNT = 500;

/**
 * Limits the entries that one page scans. No index serves other sort orders or substring searches, so these read the
 * whole folder.
 */
export const SCANNED_MAX_COUNT = 200_000;

/** A row of the table has its key several times, so a page with long keys has fewer rows. */
const PAGE_KEYS_MAX_CHARS = 500_000;

/** Reads a part of one list. */
export type ListPage = (part: Pick<ListQuery, "from" | "limit" | "budget">) => Promise<Listing>;

/** A position in a sorted listing. `rankOf` defines the rank. */
export interface ListCursor {
  readonly name: string;
  readonly rank: number;
}

export interface EntriesPage {
  readonly entries: readonly TableEntry[];
  /** The position after which the next page begins, or null at the end of the listing. */
  readonly last: ListCursor | null;
}

/** Yields up to `limit` entries, in the order of their object keys. A short page is the last. */
export async function* stepsOf(list: ListPage, limit: number, first = ""): AsyncGenerator<Listing> {
  let left = limit;
  for (let from: string | null = first; from !== null && left > 0;) {
    const step: Listing = await list({ from, limit: Math.min(STEP_COUNT, left) });
    yield step;
    if (step.isShort) return;
    left -= step.files.length + step.folders.length;
    from = step.next;
    await turn();
  }
}

/** Returns the first entries from a name on, with the folders first. */
export async function pageByName(list: ListPage, limit: number, from: string): Promise<EntriesPage> {
  const all: TableEntry[] = [];
  let last: ListCursor | null = null;
  for await (const step of stepsOf(list, limit, from)) {
    all.push(...entriesIn(step));
    last = step.next === null ? null : { name: step.last, rank: 0 };
    if (fittingCount(all) < all.length) break;
  }
  return { entries: [...all.filter(({ object }) => !object), ...all.filter(({ object }) => object)], last };
}

/** Returns the first entries after a position. Keeps no more than these in memory. */
export async function sortedPage(
  list: ListPage,
  limit: number,
  order: SortOrder,
  after: ListCursor | null,
): Promise<EntriesPage> {
  const direction = order === "-name" ? -1 : 1;
  const compare = (a: ListCursor, b: ListCursor) =>
    a.rank - b.rank || direction * (Number(a.name > b.name) - Number(a.name < b.name));
  let first: (TableEntry & ListCursor)[] = [];
  let isComplete = false;
  for await (const step of stepsOf(list, SCANNED_MAX_COUNT)) {
    const ranked = entriesIn(step).map((entry) => ({ ...entry, rank: rankOf(entry, order) }));
    const later = ranked.filter((entry) => after === null || compare(entry, after) > 0);
    first = first
      .concat(later)
      .sort(compare)
      .slice(0, limit + 1);
    isComplete = step.next === null;
  }
  if (isComplete) {
    const entries = first.slice(0, Math.min(limit, fittingCount(first)));
    return { entries, last: first.length > entries.length ? (entries.at(-1) ?? null) : null };
  }
  const count = formatNumber(SCANNED_MAX_COUNT);
  throw new CaskError("TOO_LARGE", `more than ${count} entries can't be sorted: search for a prefix first`);
}

/** Returns how many of the first entries fit into a page. */
function fittingCount(entries: readonly TableEntry[]): number {
  let chars = 0;
  for (const [count, { name }] of entries.entries()) {
    chars += name.length;
    if (chars > PAGE_KEYS_MAX_CHARS) return count;
  }
  return entries.length;
}

/** Returns an entry's sort value. Lower ranks come first, and object keys break ties. */
function rankOf({ object }: TableEntry, order: SortOrder): number {
  if (!object) return Number.MIN_SAFE_INTEGER;
  let value = 0;
  if (order.endsWith("size")) value = object.sizeBytes;
  else if (order.endsWith("time")) value = object.modifiedMs;
  return order.startsWith("-") ? -value : value;
}

function entriesIn({ folders, files }: Listing): TableEntry[] {
  return [...folders.map((name) => ({ name, object: null })), ...files.map(entryOf)];
}
