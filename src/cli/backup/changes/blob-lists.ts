/**
 * Blob lists name the standalone blobs that were saved between snapshots. Blobs never change, so the lists of all
 * runners simply add up. docs/internals/formats.md describes them.
 */

import { hash } from "node:crypto";
import { forEachOf } from "../../../core/async/concurrently.ts";
import { hasCode } from "../../../core/errors.ts";
import { keyOfHex } from "../../../core/key.ts";
import { KeyTable } from "../../../dht/storage/key-table.ts";
import { DamagedFile, EXTENSION, readLines, writeLines } from "../line-file.ts";
import type { SavedBlob } from "../lines.ts";
import { BLOBS_MARKER } from "../snapshot.ts";
import type { CatalogEntry } from "../snapshots/catalog.ts";
import type { Target } from "../targets/target.ts";
import { changeMs } from "./change-file.ts";

export const BLOB_LISTS = "blobs/";

const FORMAT = 6;
const PATH = /^blobs\/([0-9a-f]+)\/([^/]+-[0-9a-f]+)\.jsonl\.gz$/;
const CLUSTER_CHARS = 16;
const CONCURRENCY = 16;

export interface BlobList {
  /** Stands for the cluster. See `folderOf`. */
  readonly folder: string;
  /** A time and the id of its writer. Each writer's names increase. */
  readonly name: string;
}

interface BlobListHeader {
  /** The name of the writer's previous list, which reveals its loss. */
  readonly previous?: string | undefined;
}

export function folderOf({ cluster }: Pick<CatalogEntry, "cluster">): string {
  return hash("sha1", cluster).slice(0, CLUSTER_CHARS);
}

export function blobListPath({ folder, name }: BlobList): string {
  return `${BLOB_LISTS}${folder}/${name}${EXTENSION}`;
}

/** Returns the lists of all clusters, the oldest first. */
export async function listBlobLists(target: Target): Promise<BlobList[]> {
  const lists: BlobList[] = [];
  for await (const path of target.list(BLOB_LISTS)) {
    const [, folder, name] = PATH.exec(path.replaceAll("\\", "/")) ?? [];
    if (folder && name && Number.isFinite(changeMs({ name }))) lists.push({ folder, name });
  }
  return lists.sort((a, b) => (a.name < b.name ? -1 : 1));
}

/** Returns `Header.blobLists` for a snapshot that includes these lists, which must be sorted. */
export function lastOfEachWriter(lists: readonly BlobList[]): Record<string, string> {
  return Object.fromEntries(lists.map((list) => [writerOf(list), list.name]));
}

export function isIncludedIn(snapshot: CatalogEntry, list: BlobList): boolean {
  return list.name <= (snapshot.blobLists?.[writerOf(list)] ?? "");
}

/** Returns the lists of a snapshot's cluster that add to it. */
export function listsAfter(snapshot: CatalogEntry, lists: readonly BlobList[]): BlobList[] {
  const folder = folderOf(snapshot);
  return lists.filter((list) => list.folder === folder && !isIncludedIn(snapshot, list));
}

function writerOf({ name }: BlobList): string {
  return name.slice(name.lastIndexOf("-") + 1);
}

export async function writeBlobList(
  target: Target,
  list: BlobList,
  header: BlobListHeader,
  lines: AsyncIterable<SavedBlob>,
): Promise<void> {
  if (!(await target.exists(BLOBS_MARKER))) await writeLines(target, BLOBS_MARKER, { format: FORMAT }, []);
  await writeLines(target, blobListPath(list), { format: FORMAT, ...header }, lines);
}

/** Rejects as `readLines` does. */
export async function* readBlobList(
  target: Target,
  list: BlobList,
  onHeader?: (header: BlobListHeader) => void,
): AsyncGenerator<SavedBlob> {
  const path = blobListPath(list);
  for await (const line of readLines<SavedBlob, BlobListHeader>(target, path, FORMAT, onHeader)) {
    if (!/^[0-9a-f]{40}$/.test(line.blob)) throw new DamagedFile(path, "a line has no hash");
    yield line;
  }
}

export interface ListedBlobs {
  readonly blobs: KeyTable;
  /** Describes each list that is damaged, and therefore left out. */
  readonly damage: readonly string[];
  /** Earlier lists that were not among the given ones. */
  readonly predecessors: readonly BlobList[];
}

/** Returns the blobs of all intact lists. Rejects if the target fails. */
export async function readBlobLists(target: Target, lists: readonly BlobList[]): Promise<ListedBlobs> {
  const names = new Set(lists.map(({ name }) => name));
  const blobs = new KeyTable();
  const damage: string[] = [];
  const predecessors: BlobList[] = [];
  await forEachOf(lists, CONCURRENCY, async (list) => {
    const onHeader = ({ previous }: BlobListHeader) => {
      if (previous && !names.has(previous)) predecessors.push({ folder: list.folder, name: previous });
    };
    try {
      const unverified = new KeyTable();
      for await (const { blob } of readBlobList(target, list, onHeader)) unverified.insert(keyOfHex(blob));
      for (const key of unverified.keys()) blobs.insert(key);
    } catch (error) {
      if (!hasCode(error, "CORRUPT") && !hasCode(error, "NOT_FOUND")) throw error;
      damage.push(error.message);
    }
  });
  return { blobs, damage, predecessors };
}

/**
 * Describes the lists that should follow a cluster's newest snapshot, but are gone. Those that any of its snapshots
 * includes may be pruned. The newest one alone can't tell, because it records no list that the target failed to show at
 * its time.
 */
export function describeMissingLists(
  { predecessors }: ListedBlobs,
  snapshot: CatalogEntry,
  catalog: readonly CatalogEntry[],
): string[] {
  const own = catalog.filter(({ cluster }) => cluster === snapshot.cluster);
  if (own.at(-1)?.name !== snapshot.name || !snapshot.blobLists) return [];
  const missing = listsAfter(snapshot, predecessors).filter((list) => !own.some((entry) => isIncludedIn(entry, list)));
  return missing.map((list) => `${blobListPath(list)} is missing in the backup`);
}
