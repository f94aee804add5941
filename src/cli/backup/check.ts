import { SystemClock } from "../../core/async/clock.ts";
import { forEachOf, inOrder } from "../../core/async/concurrently.ts";
import { RateLimit } from "../../core/async/rate-limit.ts";
import { CaskError, hasCode } from "../../core/errors.ts";
import { KeyTable } from "../../dht/storage/key-table.ts";
import {
  blobListPath,
  describeMissingLists,
  listBlobLists,
  listsAfter,
  readBlobList,
  readBlobLists,
} from "./changes/blob-lists.ts";
import { type ChangeFile, changePath, listAllChanges, readChanges, verifyChanges } from "./changes/change-file.ts";
import { CONTENTS, contentAt, contentPath, readContent, tableKeyOf, UnreadableContent } from "./contents.ts";
import { hashesIn, isVersion, type Line } from "./lines.ts";
import { listSnapshots, readSnapshot } from "./snapshot.ts";
import { type CatalogEntry, readCatalog } from "./snapshots/catalog.ts";
import { paced } from "./streams/paced.ts";
import type { Target } from "./targets/target.ts";

const CONCURRENCY = 4;

export interface CheckOptions {
  readonly target: Target;
  readonly bytesPerSecond: number;
  /** Delete damaged contents, so that the next backup sends them again. */
  readonly deletesDamaged?: boolean | undefined;
  readonly onProgress?: (bytes: number) => void;
  readonly onNote?: (text: string) => void;
  readonly onProblem: (problem: string) => void;
}

export interface CheckResult {
  /** The names of the snapshots, the oldest first. */
  readonly snapshots: readonly string[];
  readonly contents: number;
  readonly bytes: number;
  readonly problems: number;
}

/**
 * Reads and hashes all contents that any snapshot or change file refers to. For each damaged or missing one, reports an
 * affected object.
 */
export async function checkBackup(options: CheckOptions): Promise<CheckResult> {
  const { target, onProgress } = options;
  const rate = new RateLimit(options.bytesPerSecond, new SystemClock());
  let problems = 0;
  const note = (problem: string) => {
    problems++;
    options.onProblem(problem);
  };
  /** Contents that were not read, or are damaged or missing. */
  const unproven = new KeyTable();
  const catalog = await readCatalog(target, options.onNote);
  const snapshots = catalog.map(({ name }) => name);
  for await (const problem of missingBlobLists(target, catalog)) note(problem);
  const addAll = (line: Line) => hashesIn(line).forEach((hash) => void unproven.insert(tableKeyOf(hash)));
  await forEachOf(await indexFilesOf(target, snapshots), CONCURRENCY, async (file) => {
    try {
      await file.verify(); // first, because the lines of a damaged file may have any form
      await eachLine(file.read(), addAll);
    } catch (error) {
      if (hasCode(error, "NOT_FOUND")) return; // a removal has deleted it
      if (!hasCode(error, "CORRUPT")) throw error;
      note(error.message);
    }
  });
  const contents = unproven.count;
  let bytes = 0;
  const check = async (hash: string, isRepeated = false): Promise<string | null> => {
    try {
      for await (const chunk of paced(readContent(target, hash), rate)) bytes += chunk.length;
      return hash;
    } catch (error) {
      const isDamaged = hasCode(error, "KEY_MISMATCH");
      if (error instanceof UnreadableContent) options.onNote?.(error.message);
      else if (!isDamaged && !hasCode(error, "NOT_FOUND")) throw error;
      if (!isDamaged || !options.deletesDamaged) return null;
      // The bytes may have been damaged on their way, and the target may have the last copy.
      if (!isRepeated) return check(hash, true);
      await target.delete(contentPath(hash));
      return null;
    }
  };
  async function* referencedContents() {
    for await (const path of target.list(CONTENTS)) {
      const hash = contentAt(path);
      if (hash && unproven.has(tableKeyOf(hash))) yield hash;
    }
  }
  for await (const hash of inOrder(referencedContents(), CONCURRENCY, (each) => check(each))) {
    if (hash) unproven.delete(tableKeyOf(hash));
    onProgress?.(bytes);
  }
  // List the snapshots again: a concurrent removal may have deleted some, with the contents that only they used.
  const remaining = unproven.count > 0 ? await indexFilesOf(target, await listSnapshots(target)) : [];
  for (const { name, read } of remaining.reverse()) {
    const report = (saved: Line) => {
      for (const hash of hashesIn(saved)) {
        if (!unproven.delete(tableKeyOf(hash))) continue;
        note(`${describeLine(saved)} in ${name}: ${contentPath(hash)} is damaged or missing`);
      }
    };
    await eachLine(read(), report).catch(() => undefined); // its damage is known
  }
  return { snapshots, contents, bytes, problems };
}

async function* missingBlobLists(target: Target, catalog: readonly CatalogEntry[]): AsyncGenerator<string> {
  const lists = await listBlobLists(target);
  const newestByCluster = new Map(catalog.map((entry) => [entry.cluster, entry]));
  for (const newest of newestByCluster.values()) {
    yield* describeMissingLists(await readBlobLists(target, listsAfter(newest, lists)), newest, catalog);
  }
}

/** A snapshot, a change file or a blob list. */
interface IndexFile {
  readonly name: string;
  /** Rejects with CORRUPT if the file can't be restored. */
  readonly verify: () => Promise<void>;
  readonly read: () => AsyncIterable<Line>;
}

/** Returns the blob lists, and then each snapshot followed by its change files. */
async function indexFilesOf(target: Target, snapshots: readonly string[]): Promise<IndexFile[]> {
  const changes = await listAllChanges(target);
  const ofChanges = (file: ChangeFile): IndexFile => ({
    name: changePath(file),
    verify: () => verifyWithParent(target, file),
    read: () => readChanges(target, file),
  });
  const plainFile = (name: string, read: IndexFile["read"]): IndexFile => ({
    name,
    read,
    verify: () => eachLine(read(), () => undefined),
  });
  const lists = (await listBlobLists(target)).map((list) =>
    plainFile(blobListPath(list), () => readBlobList(target, list)),
  );
  const states = snapshots.flatMap((name) => [
    plainFile(name, () => readSnapshot(target, name)),
    ...(changes.get(name) ?? []).map(ofChanges),
  ]);
  return [...lists, ...states];
}

async function verifyWithParent(target: Target, file: ChangeFile): Promise<void> {
  const { parent } = await verifyChanges(target, file);
  if (parent === null) return;
  const parentPath = changePath({ snapshot: file.snapshot, name: parent });
  if (await target.exists(parentPath)) return;
  if (!(await target.exists(changePath(file)))) return; // a removal has deleted both
  throw new CaskError("CORRUPT", `${parentPath} is missing, so the changes that build on it can't be restored`);
}

async function eachLine(lines: AsyncIterable<Line>, use: (line: Line) => void): Promise<void> {
  for await (const line of lines) use(line);
}

function describeLine(saved: Line): string {
  if (!isVersion(saved)) return "a blob";
  const path = `${saved.file.bucket}/${saved.file.name}`;
  return saved.kind === "current" ? path : `${path} (version ${saved.id})`;
}
