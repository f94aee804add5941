/** Counts what an erasure removes, so that the operator sees whether the place has more than they mean. */

import { type Key, keyOfBytes } from "../../../core/key.ts";
import type { Place } from "../../../core/place.ts";
import { KeyTable } from "../../../dht/storage/key-table.ts";
import { listsAfter, readBlobLists } from "../changes/blob-lists.ts";
import { newestIntactChain } from "../changes/chain.ts";
import { readState } from "../changes/saved-state.ts";
import { hasData, type Line } from "../lines.ts";
import type { IndexFiles } from "../pruning/index-files.ts";
import { hasGeneratedName } from "../snapshots/catalog.ts";
import { changesFor } from "../snapshots/find-snapshot.ts";
import type { Target } from "../targets/target.ts";
import { isErased } from "./erased-lines.ts";

/** A blob counts as one key with one version. Delete markers don't count. */
export interface Scope {
  readonly keys: number;
  /** The number of versions in all states together. */
  readonly saved_versions: number;
  /** How many of these the newest state of a cluster has. */
  readonly in_newest_state: number;
  /** The number of clusters in the target, whether they have the place or not. */
  readonly clusters: number;
}

/** Counts each key and version once, however many files have it. */
export class DistinctVersions {
  readonly keys = new KeyTable();
  readonly versions = new KeyTable();

  add(line: Line): void {
    if (line.kind === "blob") {
      this.keys.insert(hashOf(line.blob));
      this.versions.insert(hashOf(line.blob));
    } else if (hasData(line)) {
      this.keys.insert(hashOf(line.file.name));
      this.versions.insert(hashOf(`${line.id}/${line.file.name}`));
    }
  }
}

function hashOf(text: string): Key {
  return keyOfBytes(Buffer.from(text));
}

/** Counts the versions of a place that the newest states of the target's clusters have, and names those clusters. */
export async function countInNewestStates(
  { catalog, changes, blobLists }: IndexFiles,
  {
    target,
    place,
    signal,
  }: { readonly target: Target; readonly place: Place; readonly signal?: AbortSignal | undefined },
): Promise<{ readonly count: number; readonly holders: readonly string[] }> {
  const candidates = catalog
    .filter(hasGeneratedName)
    .map((entry) => ({ ...entry, changes: changes.get(entry.name) ?? [], laterLists: [] }));
  const newestByCluster = new Map(candidates.map((entry) => [entry.cluster, entry]));
  const found = new DistinctVersions();
  const holders = new Set<string>();
  for (const entry of newestByCluster.values()) {
    const chain = await newestIntactChain(target, changesFor(entry, candidates));
    const { blobs } = await readBlobLists(target, "blob" in place ? listsAfter(entry, blobLists) : []);
    for await (const line of readState(target, { snapshot: entry.name, chain, blobs })) {
      signal?.throwIfAborted();
      if (!isErased(line, place)) continue;
      found.add(line);
      if (line.kind === "blob" || hasData(line)) holders.add(entry.cluster);
    }
  }
  return { count: found.versions.count, holders: [...holders] };
}
