/**
 * Finds the files that name contents, for pruning.
 *
 * Pruning deletes each content that none of these files names, so a file that it overlooks loses its data. A target can
 * hide a file in several ways: its listings may lag behind its writes, a single listing may come back empty, and a read
 * may get a false 404. None of this shows in the response. So the listings are checked against everything else that is
 * known about the target, and any contradiction stops the pruning.
 */

import { CaskError } from "../../../core/errors.ts";
import { BLOB_LISTS, type BlobList, listBlobLists } from "../changes/blob-lists.ts";
import { CHANGES, type ChangeFile, listAllChanges } from "../changes/change-file.ts";
import { SNAPSHOTS, snapshotPath } from "../snapshot.ts";
import { type CatalogEntry, readCatalog } from "../snapshots/catalog.ts";
import { type Target, unlistedFile } from "../targets/target.ts";

const LISTINGS_COUNT = 2;

export interface IndexFiles {
  readonly catalog: readonly CatalogEntry[];
  readonly changes: ReadonlyMap<string, ChangeFile[]>;
  readonly blobLists: readonly BlobList[];
}

export interface KnownFiles {
  /** The snapshot that was just made. */
  readonly after?: string | undefined;
  /** See `readCatalog`. */
  readonly knownSnapshots?: readonly CatalogEntry[] | undefined;
  /** The paths of the last files that this process has written. */
  readonly written?: Iterable<string> | undefined;
}

/** Rejects with STORAGE_FAILED if a listing is incomplete, and with the error of any snapshot that can't be read. */
export async function findIndexFiles(target: Target, known: KnownFiles): Promise<IndexFiles> {
  const { after, knownSnapshots = [], written = [] } = known;
  const paths = await listRepeatedly(target);
  const listed = withListing(target, paths);
  if (after !== undefined && !paths.has(snapshotPath(after))) throw unlistedFile(target, snapshotPath(after));

  const catalog = await readCatalog(listed, undefined, knownSnapshots);
  for (const { name, error } of catalog) {
    if (error) throw new CaskError(error.code, `can't read ${snapshotPath(name)}: ${error.message}`, error);
  }
  const changes = await listAllChanges(listed);
  const mentionedSnapshots = [
    ...knownSnapshots.map(({ name }) => name),
    ...catalog.flatMap(({ previous }) => previous ?? []),
    ...changes.keys(),
  ];
  for (const path of new Set([...mentionedSnapshots.map(snapshotPath), ...written])) {
    if (!paths.has(path) && (await target.exists(path))) throw unlistedFile(target, path);
  }
  return { catalog, changes, blobLists: await listBlobLists(listed) };
}

/** Returns the paths that any of several listings shows. */
async function listRepeatedly(target: Target): Promise<Set<string>> {
  const paths = new Set<string>();
  for (let count = 0; count < LISTINGS_COUNT; count++) {
    for (const folder of [SNAPSHOTS, CHANGES, BLOB_LISTS]) {
      for await (const path of target.list(folder)) paths.add(path.replaceAll("\\", "/"));
    }
  }
  return paths;
}

/** Returns a view of the target that lists exactly these paths. */
function withListing(target: Target, paths: ReadonlySet<string>): Target {
  async function* list(folder: string) {
    for (const path of paths) if (path.startsWith(folder)) yield path;
  }
  return Object.create(target, { list: { value: list }, get: { value: target.get.bind(target) } }) as Target;
}
