import { mkdir, readdir, stat } from "node:fs/promises";
import { basename, join } from "node:path";
import { Readable } from "node:stream";
import { pathTo } from "../../api/schemas/routes.ts";
import type { Cask, DownloadOptions, FileEntry } from "../../client/cask-on-node.ts";
import { forEachOf } from "../../core/async/concurrently.ts";
import { CaskError, hasCode, ignoring, messageOf } from "../../core/errors.ts";
import { formatBytes, formatCount } from "../../core/format.ts";
import { quoted } from "../../core/printable.ts";
import type { Terminal } from "./terminal.ts";
import { localTime, timeIn } from "./times.ts";
import { counted, placeIn, putFiles, sourceOf, writeWhole } from "./transfers.ts";

const FILES_CONCURRENCY = 4;

type Item = Pick<FileEntry, "name" | "size" | "uncertain">;

export async function makeBuckets(cask: Cask, terminal: Terminal, names: readonly string[]): Promise<void> {
  for (const bucket of names.map((name) => name.replace(/\/$/, ""))) {
    const path = `${pathTo("bucket", encodeURIComponent(bucket))}?create`;
    const result = await cask.requests.json<{ created: boolean }>(path, { method: "POST" });
    await terminal.result(result, result.created ? `made the bucket ${bucket}` : `the bucket ${bucket} already exists`);
  }
}

/** Stores files, and folders with all that is in them. Says so if that made a bucket: its name may be mistyped. */
export async function put(cask: Cask, terminal: Terminal, paths: readonly string[], to: string): Promise<void> {
  const { bucket, name } = placeIn(to);
  const kinds = await Promise.all(paths.map((path) => stat(path).catch(() => null)));
  const folders = paths.filter((path, i) => path !== "-" && kinds[i]?.isDirectory());
  if (folders.length > 0 && !to.endsWith("/")) {
    throw new CaskError("BAD_REQUEST", `${folders[0]} is a folder: add a slash to store it in ${to}/`);
  }
  const files = paths.filter((path) => !folders.includes(path));
  const names = paths.map((path) => basename(path));
  const twice = folders.find((path) => names.filter((each) => each === basename(path)).length > 1);
  if (twice) throw new CaskError("BAD_REQUEST", `two paths are named ${basename(twice)}: store them one by one`);
  const known = cask.requests.json<{ buckets: string[] }>(pathTo("buckets"), { isRepeatable: false });
  const isNew = await known.then(({ buckets }) => !buckets.includes(bucket)).catch(() => false); // not all may ask
  await putFiles(cask, terminal, files, to);
  let count = files.length;
  for (const folder of folders) {
    const own = /^\.{0,2}$/.test(basename(folder)) ? "" : `${basename(folder)}/`;
    count += await putFolder(cask, terminal, folder, `${bucket}/${name}${own}`);
  }
  if (isNew && count > 0) terminal.note(`made the new bucket ${bucket}`);
}

function putFolder(cask: Cask, terminal: Terminal, folder: string, to: string): Promise<number> {
  const { bucket, name: prefix } = placeIn(to);
  return runWithProgress(
    terminal,
    { done: "stored", place: to, items: filesIn(terminal, folder) },
    async (item, onProgress) => {
      const { content } = await sourceOf(join(folder, item.name));
      return cask.bucket(bucket).put(prefix + item.name, content, { onProgress });
    },
  );
}

/** Follows links to files, but not to folders, which may contain themselves. */
async function* filesIn(terminal: Terminal, root: string, below = ""): AsyncGenerator<Item> {
  const entries = await readdir(join(root, below), { withFileTypes: true }).catch((error: unknown) => {
    throw new CaskError("BAD_REQUEST", `cannot read ${join(root, below)}: ${messageOf(error)}`, error);
  });
  for (const entry of entries) {
    const name = below + entry.name;
    if (entry.isDirectory()) {
      yield* filesIn(terminal, root, `${name}/`);
      continue;
    }
    const path = join(root, name);
    const stats = await stat(path).catch((error: unknown) => leaveOut(terminal, path, messageOf(error)));
    if (stats?.isFile()) yield { name, size: stats.size };
    else if (stats) leaveOut(terminal, path, "it is neither a file nor a link to one");
  }
}

/** Fetches `bucket/folder/` into a folder of this name in `to`. */
export async function getFolder(
  cask: Cask,
  terminal: Terminal,
  from: string,
  to = ".",
  { at }: Pick<DownloadOptions, "at"> = {},
): Promise<void> {
  const { bucket, name: prefix } = placeIn(from);
  if (to === "-") throw new CaskError("BAD_REQUEST", `${from} is a folder: name a folder to store it in, not -`);
  const own = from.split("/").at(-2) as string;
  const batch = { done: "fetched", place: from, items: some(cask.bucket(bucket).list({ prefix, at }), from) };
  await runWithProgress(terminal, batch, async ({ name, size, uncertain }, advance) => {
    if (uncertain) return leaveOut(terminal, `${bucket}/${name}`, "a clock was wrong: choose its version by the id");
    const isFolder = name.endsWith("/") && size === 0; // clients of S3 store an empty folder that way
    const relative = `${own}/${name.slice(prefix.length)}`.slice(0, isFolder ? -1 : undefined);
    if (relative.split("/").some((part) => /^\.{0,2}$/.test(part))) {
      return leaveOut(terminal, `${bucket}/${name}`, "its name is not a safe path; fetch it on its own");
    }
    const file = join(to, relative);
    const response = await cask.bucket(bucket).get(name, { at });
    if (!response?.body) return leaveOut(terminal, `${bucket}/${name}`, "it was deleted meanwhile");
    const { body } = response;
    try {
      await (isFolder ? mkdir(file, { recursive: true }) : writeWhole(counted(Readable.fromWeb(body), advance), file));
      return { file, size };
    } catch (error) {
      if (error instanceof CaskError) throw error;
      if (!body.locked) await body.cancel();
      throw new CaskError("BAD_REQUEST", `cannot write ${file}: ${messageOf(error)}`, error);
    }
  });
}

/** Deletes the objects below a prefix. Keys that appear after the confirmation prompt are left alone. */
export async function removeFolder(cask: Cask, terminal: Terminal, given: string, isSure: boolean): Promise<void> {
  const place = given.endsWith("/") ? given : `${given}/`;
  const { bucket, name: prefix } = placeIn(place);
  const items = await allOf(some(cask.bucket(bucket).list({ prefix }), place));
  if (!isSure && !(await terminal.confirm(`delete ${amountOf(items)} in ${place}?`))) {
    throw new CaskError("BAD_REQUEST", "nothing was deleted");
  }
  // A key that may not read the history gets no advice, because it could not follow it.
  const clusterTime = async () =>
    (await cask.bucket(bucket).times(prefix).catch(ignoring("FORBIDDEN", "UNAUTHORIZED")))?.now;
  const begun = await clusterTime();
  await runWithProgress(terminal, { done: "deleted", place, items }, async ({ name }) => {
    await cask.bucket(bucket).delete(name);
    return { deleted: `${bucket}/${name}` };
  });
  const ended = await clusterTime();
  // Without the times, it would also bring back what was deleted on purpose before or afterwards.
  if (begun && ended)
    terminal.note(
      `cask undelete ${quoted(place)} --since ${localTime(begun)} --until ${localTime(ended)} restores them`,
    );
}

export interface Period {
  readonly since?: string;
  readonly until?: string;
}

export async function undeleteFolder(cask: Cask, terminal: Terminal, place: string, period: Period): Promise<void> {
  const { bucket, name: prefix } = placeIn(place);
  const hasPeriod = (period.since ?? period.until) !== undefined;
  const wanted = hasPeriod ? await namesDeletedIn(cask, place, period) : undefined;
  const what = `deleted objects that can be restored${hasPeriod ? " from that time" : ""}`;
  const items = some(deletedFiles(cask, terminal, { bucket, prefix, wanted }), place, what);
  await runWithProgress(terminal, { done: "restored", place, items }, async ({ name }) => {
    try {
      const restored = await cask.bucket(bucket).undelete(name);
      return restored ?? leaveOut(terminal, `${bucket}/${name}`, "its data is no longer kept (CASK_FILES_KEEP)");
    } catch (error) {
      if (!hasCode(error, "PRECONDITION_FAILED")) throw error;
      return leaveOut(terminal, `${bucket}/${name}`, "the key has an object again");
    }
  });
}

/** Returns the object keys whose last change is a deletion within the period. */
async function namesDeletedIn(cask: Cask, place: string, period: Period): Promise<Set<string>> {
  const { bucket, name: prefix } = placeIn(place);
  const { now } = await cask.bucket(bucket).times(prefix);
  const timeOf = (text?: string) => (text === undefined ? undefined : timeIn(text, now.getTime()));
  const first = timeOf(period.since);
  const last = timeOf(period.until);
  const names = new Set<string>();
  for await (const { name, deleted, state, since } of cask.bucket(bucket).versions({ prefix })) {
    const at = new Date(since);
    if (deleted && state === "current" && at >= (first ?? at) && at <= (last ?? at)) names.add(name);
  }
  return names;
}

async function* deletedFiles(
  { requests }: Cask,
  terminal: Terminal,
  { bucket, prefix, wanted }: { bucket: string; prefix: string; wanted: ReadonlySet<string> | undefined },
): AsyncGenerator<Item> {
  const onSearched = terminal.searchProgress("deleted objects");
  for (let after: string | null = ""; after !== null;) {
    const query: URLSearchParams = new URLSearchParams({ deleted: "", prefix, after });
    const path = `${pathTo("bucket", encodeURIComponent(bucket))}?${query}`;
    const page = await requests.json<{ files: Item[]; next: string | null }>(path);
    yield* page.files.filter(({ name }) => wanted?.has(name) ?? true);
    after = page.next;
    if (after !== null) onSearched(after);
  }
}

/** Rejects with NOT_FOUND if there are no items. */
async function* some(items: AsyncIterable<Item>, place: string, what = "objects"): AsyncGenerator<Item> {
  if (place.startsWith("/")) throw new CaskError("BAD_REQUEST", `${place} names no bucket: use <bucket>/<prefix>/`);
  let hasAny = false;
  for await (const { name, size, uncertain } of items) {
    hasAny = true;
    yield { name, size, ...(uncertain && { uncertain }) };
  }
  if (!hasAny) throw new CaskError("NOT_FOUND", `${place} has no ${what}`);
}

interface Batch<Each> {
  /** The verb for the result. */
  readonly done: string;
  readonly place: string;
  readonly items: AsyncIterable<Each> | Iterable<Each>;
  readonly atOnceCount?: number;
}

/**
 * Works on a few items at a time, with one bar for all, and returns how many were done. After a failure
 * it begins no more. `work` returns what `--json` prints, or null for an item that it left out.
 */
export async function runWithProgress<Each extends Item>(
  terminal: Terminal,
  { done: verb, place, items, atOnceCount = FILES_CONCURRENCY }: Batch<Each>,
  work: (item: Each, advance: (bytes: number) => void) => Promise<object | null>,
): Promise<number> {
  const all = await allOf(items);
  const done: Item[] = [];
  const errors: unknown[] = [];
  let doneBytes = 0;
  await terminal.progress(place, sizeOf(all), (advanceAll) => {
    const one = async (item: Each) => {
      let ownBytes = 0;
      const advance = (bytes: number) => {
        doneBytes += bytes - ownBytes;
        ownBytes = bytes;
        advanceAll(doneBytes);
      };
      const result = await work(item, advance);
      advance(item.size);
      if (result) done.push(item);
      if (result && terminal.isJson) await terminal.result(result, "");
    };
    // The summary says what was done, also after a failure.
    return forEachOf(all, atOnceCount, one).catch((error: unknown) => void errors.push(error));
  });
  if (!terminal.isJson) await terminal.result({}, `${place}  ${verb} ${amountOf(done)}`);
  if (errors.length > 0) throw errors[0];
  return done.length;
}

function allOf<Each>(items: Batch<Each>["items"]): Promise<Each[]> {
  return Readable.from(items).toArray();
}

export function leaveOut(terminal: Terminal, name: string, why: string): null {
  terminal.note(`left out ${name}: ${why}`);
  process.exitCode = 1;
  return null;
}

function sizeOf(items: readonly Item[]): number {
  return items.reduce((sum, { size }) => sum + size, 0);
}

function amountOf(items: readonly Item[]): string {
  return `${formatCount(items.length, "object")} with ${formatBytes(sizeOf(items))}`;
}
