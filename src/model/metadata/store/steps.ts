/** Splits long listings into steps of a few milliseconds, so that other requests run in between. */

import { setImmediate as turn } from "node:timers/promises";
import type { Pacer } from "../../../core/async/steps.ts";
import type { MetadataRow, Version } from "../object-version.ts";
import { blobsOf } from "./format/codec.ts";
import type { Listing, ListOptions, ListStep, UploadCursor } from "./lists.ts";
import type { MetadataStore } from "./metadata-store.ts";

type Timed = Pick<MetadataStore, "pacer">;

/** A page of `allPages` is full with so many objects, or so many parts. */
const PAGE_COUNT = 200;
const PAGE_PARTS_COUNT = 5_000;

/** Joins steps until the page is full or the query's budget is spent. Rejects if its signal is aborted. */
export async function inSteps<Entry>(
  metastore: Timed,
  step: (rest: ListOptions) => ListStep<Entry>,
  query: ListOptions,
): Promise<Listing<Entry>> {
  query.signal?.throwIfAborted();
  const pacer = metastore.pacer(query.signal);
  const { mustPause } = pacer;
  let listing = await finish(pacer, step({ ...query, mustPause }));
  while (listing.next !== null && !listing.isShort && countOf(listing) < query.limit) {
    await pacer.pause();
    const rest = { ...query, from: listing.next, limit: query.limit - countOf(listing), mustPause };
    const more = await finish(pacer, step(rest));
    listing = {
      ...more,
      files: [...listing.files, ...more.files],
      folders: [...listing.folders, ...more.folders],
      last: more.last || listing.last,
    };
  }
  return listing;
}

async function finish<Entry>(pacer: Pacer, begun: ListStep<Entry>): Promise<Listing<Entry>> {
  let step = begun;
  while (step.resume) {
    await pacer.pause();
    step = step.resume();
  }
  return step;
}

/** Yields a whole listing, for background work. `step` also gets the last entry of the previous step. */
export async function* allPages<Entry extends Version>(
  metastore: Timed,
  step: (rest: ListOptions, last: Entry | undefined) => ListStep<Entry>,
): AsyncGenerator<readonly Entry[]> {
  const pacer = metastore.pacer();
  const page: Entry[] = [];
  let last: Entry | undefined;
  let from: string | null = "";
  // In a function of its own, so that the suspended generator keeps no rows. A worker may have one for each bucket.
  const readFrom = async (start: string) => {
    const rest: ListOptions = { from: start, limit: PAGE_COUNT - page.length, mustPause: pacer.mustPause };
    const { files, next } = await finish(pacer, step(rest, last));
    last = files.at(-1);
    page.push(...files);
    return next;
  };
  while (from !== null) {
    from = await readFrom(from);
    const partsCount = page.reduce((sum, entry) => sum + (blobsOf(entry)?.length ?? 0), 0);
    if (from === null || page.length === PAGE_COUNT || partsCount >= PAGE_PARTS_COUNT) yield page.splice(0);
    await pacer.pause();
  }
}

/** Yields the pending versions of a bucket after a cursor, sorted by object key and id. */
export async function* allUploads(
  { table }: Pick<MetadataStore, "table">,
  pacer: Pacer,
  bucket: string,
  cursor?: UploadCursor,
): AsyncGenerator<MetadataRow> {
  for (let rows = table.uploads(bucket, cursor); rows.length > 0; rows = table.uploads(bucket, rows.at(-1))) {
    yield* pacer.each(rows);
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
