/**
 * Reads the footers of this node's replicas. They are the only way from a blob hash to its row, because no index has
 * hashes.
 */

import { CaskError } from "../../../core/errors.ts";
import type { Key } from "../../../core/key.ts";
import { endsWithFooter, type Footer, readFooter } from "../../../dht/replica/footer.ts";
import { copiesOf } from "../../../dht/replica/opened.ts";
import type { Inventory } from "../../../dht/storage/inventory.ts";
import { uploadOf } from "../../metadata/internal-objects.ts";
import { isLiveObject } from "../../metadata/object-version.ts";
import type { MetadataStore } from "../../metadata/store/metadata-store.ts";

/** Most footers fit into the short tail of a blob, and all fit into the long one. */
const TAIL_LENGTHS_BYTES = [4_096, 131_072];

type Backend = Pick<Inventory, "get">;

export interface FoundFooter {
  readonly footer: Footer;
  readonly blobBytes: number;
}

/** Returns null if the replica is absent or has no footer. `beforeRead` gets the length of each read. */
export async function readReplicaFooter(
  backend: Backend,
  key: Key,
  beforeRead?: (lengthBytes: number) => Promise<void>,
): Promise<FoundFooter | null> {
  for (const lengthBytes of TAIL_LENGTHS_BYTES) {
    await beforeRead?.(lengthBytes);
    const blob = await backend.get(key);
    if (!blob) return null;
    const chunks: Uint8Array[] = [];
    try {
      for await (const chunk of copiesOf(blob.chunks(Math.max(0, blob.sizeBytes - lengthBytes)))) chunks.push(chunk);
    } finally {
      blob.close();
    }
    const tail = Buffer.concat(chunks);
    if (!endsWithFooter(tail)) return null;
    const footer = readFooter(tail);
    if (footer) return { footer, blobBytes: blob.sizeBytes };
  }
  throw new CaskError("CORRUPT", "the footer is damaged");
}

/** Whether a replica on this node holds data of a version that is live here. Rejects if that is unknown. */
export async function isOfLiveVersion(
  { backend, metastore }: { readonly backend: Backend; readonly metastore: Pick<MetadataStore, "table" | "isDeleted"> },
  key: Key,
): Promise<boolean> {
  const found = metastore.isDeleted(key) ? null : await readReplicaFooter(backend, key);
  if (!found) return false;
  // The footer of a part names the part's own row, which ends when the upload is completed and takes over the blob.
  const uploadId = uploadOf(found.footer);
  const rowIds = uploadId === null ? [found.footer.id] : [found.footer.id, uploadId];
  return rowIds.some((id) => {
    const row = metastore.table.version(id);
    return isLiveObject(row) && row.details.parts.some((part) => part.key === key);
  });
}
