/** Finds standalone blobs in all saved states. Any state that has one will do, because the hash verifies the bytes. */

import { CaskError, messageOf } from "../../../core/errors.ts";
import { isKey, type Key } from "../../../core/key.ts";
import { KeyTable } from "../../../dht/storage/key-table.ts";
import { type BlobList, listBlobLists, listsAfter, readBlobLists } from "../changes/blob-lists.ts";
import { newestIntactChain } from "../changes/chain.ts";
import { changeMs } from "../changes/change-file.ts";
import { readState } from "../changes/saved-state.ts";
import { DamagedFile } from "../line-file.ts";
import { readSnapshot } from "../snapshot.ts";
import type { Target } from "../targets/target.ts";
import { readCatalog } from "./catalog.ts";
import type { Candidate } from "./choice.ts";
import { candidatesFor, changesFor, type SnapshotQuery } from "./find-snapshot.ts";

type BlobQuery = Pick<SnapshotQuery<unknown>, "wanted" | "atMs" | "onNote">;

interface StateWithBlob {
  readonly snapshot: string;
  readonly atMs: number | undefined;
}

export interface SearchedBlob {
  readonly key: Key;
  /** The newest state that has the blob. It is undefined if none has. */
  readonly state: StateWithBlob | undefined;
  /** Whether the newest state that the query allows bans the blob. */
  readonly isBanned: boolean;
}

/** Rejects with NOT_FOUND, and with PRECONDITION_FAILED if the blob is banned. */
export async function findSnapshotWithBlob(target: Target, key: Key, query: BlobQuery): Promise<StateWithBlob> {
  const keys = new KeyTable();
  keys.insert(key);
  for await (const { state, isBanned } of findBlobs(target, keys, query)) {
    if (!state) break;
    if (!isBanned) return state;
    throw new CaskError(
      "PRECONDITION_FAILED",
      `nothing was restored, because the backup has a ban of ${key}: an operator has deleted it. ` +
        "To restore it anyway, or if that ban has been lifted since, choose a state from before the ban with --at or --snapshot",
    );
  }
  const which = query.wanted === "" && !Number.isFinite(query.atMs) ? "snapshot" : "such snapshot";
  throw new CaskError("NOT_FOUND", `no ${which} in ${target.name} has the blob ${key}`);
}

/**
 * Yields each of the `unfound` blobs once, and removes from that table those that it finds. It reads the newest files
 * first, and no more than it needs. No download is open while it yields, so the caller may take its time.
 */
export async function* findBlobs(target: Target, unfound: KeyTable, query: BlobQuery): AsyncGenerator<SearchedBlob> {
  const { wanted, atMs = Number.POSITIVE_INFINITY, onNote } = query;
  const candidates = await candidatesFor(target, await readCatalog(target), query);
  const unread = new Set((await listBlobLists(target)).filter((list) => changeMs(list) <= atMs));
  const seenClusters = new Set<string>();
  const bans = new KeyTable();
  function* take(found: KeyTable, state: StateWithBlob): Generator<SearchedBlob> {
    for (const key of found.keys()) if (unfound.delete(key)) yield { key, state, isBanned: bans.has(key) };
  }

  for (const entry of candidates.toReversed()) {
    if (unfound.count === 0) return;
    // A cluster with later snapshots may have replaced the one that has saved a blob, so the bans add up.
    if (!seenClusters.has(entry.cluster)) {
      seenClusters.add(entry.cluster);
      const own = candidates.filter(({ cluster, error }) => cluster === entry.cluster && !error);
      for (const key of (await newestBans(target, own, onNote)).keys()) bans.insert(key);
    }
    // Lists whose snapshot was deleted follow none, so they are read with the oldest one.
    const takesAllLists = wanted === "" && entry === candidates[0];
    const lists = takesAllLists ? [...unread] : listsAfter(entry, [...unread]);
    for (const list of lists) unread.delete(list);
    yield* take(await blobsOfLists(target, lists, onNote), { snapshot: entry.name, atMs });
    yield* take(await wantedInSnapshot(target, entry, unfound, onNote), { snapshot: entry.name, atMs: undefined });
  }
  for (const key of unfound.keys()) yield { key, state: undefined, isBanned: bans.has(key) };
}

/** Returns the bans in the newest intact state of one cluster's snapshots. */
async function newestBans(target: Target, own: readonly Candidate[], onNote: BlobQuery["onNote"]): Promise<KeyTable> {
  for (const entry of own.toReversed()) {
    try {
      const chain = await newestIntactChain(target, changesFor(entry, own), onNote);
      const bans = new KeyTable();
      for await (const line of readState(target, { snapshot: entry.name, chain })) {
        const key = line.kind === "ban" ? keyIfValid(line.ban) : undefined;
        if (key) bans.insert(key);
      }
      return bans;
    } catch (error) {
      if (!(error instanceof DamagedFile)) throw error;
      onNote(`the bans of ${entry.name} are unknown, because ${error.message}`);
    }
  }
  return new KeyTable();
}

async function blobsOfLists(target: Target, lists: readonly BlobList[], onNote: BlobQuery["onNote"]) {
  const { blobs, damage } = await readBlobLists(target, lists);
  for (const problem of damage) onNote(problem);
  return blobs;
}

/** Of a damaged snapshot, it returns the blobs that precede the damage. */
async function wantedInSnapshot(target: Target, entry: Candidate, wanted: KeyTable, onNote: BlobQuery["onNote"]) {
  const found = new KeyTable();
  if (entry.blobs === 0 || wanted.count === 0) return found;
  try {
    for await (const saved of readSnapshot(target, entry.name)) {
      const key = saved.kind === "blob" ? keyIfValid(saved.blob) : undefined;
      if (key && wanted.has(key)) found.insert(key);
      if (found.count === wanted.count) break;
    }
  } catch (error) {
    if (!(error instanceof DamagedFile)) throw error;
    onNote(messageOf(error));
  }
  return found;
}

/** Only the end of a damaged snapshot reveals its damage, so a hash may be malformed. */
function keyIfValid(sha1: string): Key | undefined {
  const key = `sha1:${sha1}`;
  return isKey(key) ? key : undefined;
}
