/** Chooses the state from which one standalone blob is restored. */

import { CaskError, messageOf } from "../../../core/errors.ts";
import { hexOf, type Key } from "../../../core/key.ts";
import { listBlobLists, listsAfter, readBlobLists } from "../changes/blob-lists.ts";
import { newestIntactChain } from "../changes/chain.ts";
import { changeMs } from "../changes/change-file.ts";
import { readState } from "../changes/saved-state.ts";
import { DamagedFile } from "../line-file.ts";
import { readSnapshot } from "../snapshot.ts";
import type { Target } from "../targets/target.ts";
import { type CatalogEntry, readCatalog, stateMsOf } from "./catalog.ts";
import type { Candidate } from "./choice.ts";
import { candidatesFor, changesFor, matchingName, type SnapshotQuery } from "./find-snapshot.ts";

type BlobQuery = Pick<SnapshotQuery<unknown>, "wanted" | "atMs" | "onNote">;

interface StateWithBlob {
  readonly snapshot: string;
  readonly atMs: number | undefined;
}

/**
 * Returns the newest state that has a standalone blob. Any one will do, because the hash verifies the bytes. Rejects
 * with NOT_FOUND, and with PRECONDITION_FAILED if the newest state that the query allows bans the blob.
 */
export async function findSnapshotWithBlob(target: Target, key: Key, query: BlobQuery): Promise<StateWithBlob> {
  const catalog = await readCatalog(target);
  const found = await searchForBlob(target, key, catalog, query);
  const candidates = await candidatesFor(target, catalog, query);
  // A cluster with later snapshots may have replaced the one that has saved the blob, so its bans count too.
  const sinceFound = candidates.slice(candidates.findIndex(({ name }) => name === found.snapshot));
  for (const cluster of new Set(sinceFound.map((entry) => entry.cluster))) {
    const own = candidates.filter((entry) => entry.cluster === cluster && !entry.error);
    if (!(await isBannedInNewest(target, key, own, query))) continue;
    throw new CaskError(
      "PRECONDITION_FAILED",
      `nothing was restored, because the backup has a ban of ${key}: an operator has deleted it. ` +
        "To restore it anyway, or if that ban has been lifted since, choose a state from before the ban with --at or --snapshot",
    );
  }
  return found;
}

/** Whether the newest intact state of one cluster's snapshots bans a blob. */
async function isBannedInNewest(target: Target, key: Key, own: readonly Candidate[], { onNote }: BlobQuery) {
  for (const entry of own.toReversed()) {
    try {
      const chain = await newestIntactChain(target, changesFor(entry, own), onNote);
      let isBanned = false;
      for await (const line of readState(target, { snapshot: entry.name, chain })) {
        isBanned ||= line.kind === "ban" && line.ban === hexOf(key);
      }
      return isBanned;
    } catch (error) {
      if (!(error instanceof DamagedFile)) throw error;
      onNote(`the bans of ${entry.name} are unknown, because ${error.message}`);
    }
  }
  return false;
}

async function searchForBlob(
  target: Target,
  key: Key,
  catalog: readonly CatalogEntry[],
  { wanted, atMs = Number.POSITIVE_INFINITY, onNote }: BlobQuery,
): Promise<StateWithBlob> {
  const unread = new Set((await listBlobLists(target)).filter((list) => changeMs(list) <= atMs));
  for (const entry of matchingName(catalog, wanted).toReversed()) {
    if (stateMsOf(entry) > atMs) continue;
    const lists = listsAfter(entry, [...unread]);
    for (const list of lists) unread.delete(list);
    if ((await readBlobLists(target, lists)).blobs.has(key)) return { snapshot: entry.name, atMs };
    if (entry.blobs === 0) continue;
    try {
      for await (const saved of readSnapshot(target, entry.name)) {
        if (saved.kind === "blob" && saved.blob === hexOf(key)) return { snapshot: entry.name, atMs: undefined };
      }
    } catch (error) {
      if (!(error instanceof DamagedFile)) throw error;
      onNote(messageOf(error));
    }
  }
  const which = wanted === "" && !Number.isFinite(atMs) ? "snapshot" : "such snapshot";
  throw new CaskError("NOT_FOUND", `no ${which} in ${target.name} has the blob ${key}`);
}
