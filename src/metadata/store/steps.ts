/** Splits long listings into steps of a few milliseconds, so that other requests run in between. */
import { setImmediate as turn } from "node:timers/promises";
import type { Version } from "../object-version.ts";
import { blobsOf } from "./codec.ts";
import type { Listing, ListOptions } from "./lists.ts";
import type { MetadataStore } from "./metadata-store.ts";

type Timed = Pick<MetadataStore, "beginSlice">;

/** A page of `allPages` is full with so many objects, or so many parts. */
const PAGE_COUNT = 200;
const PAGE_PARTS_COUNT = 5_000;

/** Joins steps until the page is full. */
export async function inSteps<Entry>(
  metastore: Timed,
  step: (rest: ListOptions) => Listing<Entry>,
  query: ListOptions,
): Promise<Listing<Entry>> {
  let listing = step({ ...query, mustPause: metastore.beginSlice() });
  while (listing.next !== null && countOf(listing) < query.limit) {
    await turn();
    const rest = { ...query, from: listing.next, limit: query.limit - countOf(listing) };
    const { files, folders, next, last } = step({ ...rest, mustPause: metastore.beginSlice() });
    listing = {
      files: [...listing.files, ...files],
      folders: [...listing.folders, ...folders],
      next,
      last: last || listing.last,
    };
  }
  return listing;
}

/** Yields a whole listing, for background work. `step` also gets the last entry of the previous step. */
export async function* allPages<Entry extends Version>(
  metastore: Timed,
  step: (rest: ListOptions, last: Entry | undefined) => Listing<Entry>,
): AsyncGenerator<readonly Entry[]> {
  const page: Entry[] = [];
  let last: Entry | undefined;
  let from: string | null = "";
  while (from !== null) {
    const { files, next } = step({ from, limit: PAGE_COUNT - page.length, mustPause: metastore.beginSlice() }, last);
    from = next;
    last = files.at(-1);
    page.push(...files);
    const partsCount = page.reduce((sum, entry) => sum + (blobsOf(entry)?.length ?? 0), 0);
    if (next === null || page.length === PAGE_COUNT || partsCount >= PAGE_PARTS_COUNT) yield page.splice(0);
    await turn();
  }
}

export async function sumInSteps(steps: Iterable<number>): Promise<number> {
  let sum = 0;
  for (const count of steps) sum += await turn(count);
  return sum;
}

function countOf({ files, folders }: Listing<unknown>): number {
  return files.length + folders.length;
}
