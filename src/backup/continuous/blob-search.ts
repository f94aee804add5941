import { KeyTable } from "../../storage/key-table.ts";
import { listBlobLists, listsAfter } from "../changes/blob-lists.ts";
import { listBlobs, requestMetadata } from "../cluster-lists.ts";
import { savedBlobs } from "../missing-blobs.ts";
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

/**
 * Lists all replicas to find the standalone blobs that the backup lacks. With the hashes that an earlier search has
 * `handled`, it reads neither the metadata nor the target.
 */
export async function searchUnsavedBlobs(
  { cask, target, signal }: RoundContext,
  snapshot: CatalogEntry,
  handled: KeyTable | undefined,
): Promise<BlobSearch> {
  const { keys: listed, doubt } = await listBlobs(cask, { isStrict: true });
  const unsaved = new KeyTable();
  for (const key of listed.keys()) if (!handled?.has(key)) unsaved.insert(key);
  if (handled) return { listed, unsaved, doubt };

  for await (const line of requestMetadata(cask)) {
    signal?.throwIfAborted();
    if ("file" in line) for (const { key } of line.file.details.parts) unsaved.delete(key);
  }
  if (unsaved.count > 0) {
    const blobLists = listsAfter(snapshot, await listBlobLists(target));
    const saved = await savedBlobs(target, { snapshots: [snapshot], blobLists }, (key) => unsaved.has(key));
    for (const key of saved.keys()) unsaved.delete(key);
  }
  return { listed, unsaved, doubt };
}
