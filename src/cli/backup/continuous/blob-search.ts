import type { Key } from "../../../core/key.ts";
import { KeyTable } from "../../../dht/storage/key-table.ts";
import { listBlobLists, listsAfter } from "../changes/blob-lists.ts";
import { listBlobs, requestMetadata } from "../cluster-lists.ts";
import { reportMissingBlobs, savedBlobs } from "../missing-blobs.ts";
import type { CatalogEntry } from "../snapshots/catalog.ts";
import type { RoundContext } from "./change-writer.ts";

export interface BlobSearch {
  /** The hashes of all replicas. */
  readonly listed: KeyTable;
  /** Those that the backup may lack. Some may belong to objects, which a download reveals. */
  readonly unsaved: KeyTable;
  /** Why the cluster may have further blobs, or null. */
  readonly doubt: string | null;
}

export interface SearchScope {
  /** The hashes that an earlier search has dealt with. With them, a search does not read the metadata. */
  readonly handled: KeyTable | undefined;
  /** Whether all members respond, so that a saved blob which none of them lists may be lost. */
  readonly hasAllMembers: boolean;
}

/**
 * Lists all replicas to find the standalone blobs that the backup lacks. It also reports the saved ones that the
 * cluster lacks: they have no metadata, so nothing else reveals that disks were put back from before their upload.
 */
export async function searchUnsavedBlobs(
  { cask, target, signal }: RoundContext,
  snapshot: CatalogEntry,
  { handled, hasAllMembers }: SearchScope,
): Promise<BlobSearch> {
  const { keys: listed, doubt } = await listBlobs(cask, { isStrict: true });
  const unsaved = new KeyTable();
  for (const key of listed.keys()) if (!handled?.has(key)) unsaved.insert(key);
  const revealsLosses = hasAllMembers && doubt === null;
  if (handled && !revealsLosses) return { listed, unsaved, doubt };

  for await (const line of handled ? [] : requestMetadata(cask)) {
    signal?.throwIfAborted();
    if (line.kind === "current") for (const { key } of line.file.details.parts) unsaved.delete(key);
  }
  const blobLists = listsAfter(snapshot, await listBlobLists(target));
  const isWanted = (key: Key) => unsaved.has(key) || !listed.has(key);
  const saved = await savedBlobs(target, { snapshots: [snapshot], blobLists }, isWanted);
  const missing = new KeyTable();
  for (const key of saved.keys()) {
    if (listed.has(key)) unsaved.delete(key);
    else missing.insert(key);
  }
  if (revealsLosses) await reportMissingBlobs(cask, missing.keys());
  return { listed, unsaved, doubt };
}
