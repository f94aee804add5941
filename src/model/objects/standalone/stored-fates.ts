import type { BlobFates } from "../../../dht/replica/blob-fates.ts";
import type { MetadataStore } from "../../metadata/store/metadata-store.ts";
import { ACCEPTED_LOSSES } from "./loss-records.ts";

/** Reads the fates of blobs from this node's metadata. Most clusters have none, which costs a request no query. */
export function storedFates(metastore: MetadataStore): BlobFates {
  const { records } = metastore;
  const firstAccepted = records.cached(() => records.keys(ACCEPTED_LOSSES, 1));
  return {
    deletionOf: (key) => metastore.deletionOf(key),
    tombstoneOf: (key) => (metastore.hasCleanedUp ? metastore.table.tombstoneOf(key) : null),
    isLossAccepted: (key) => firstAccepted().length > 0 && records.get(ACCEPTED_LOSSES, key).state === "present",
    isEndangered: (key) => metastore.hasCleanedUp && metastore.table.isEndangered(key),
    noteUse: (key, use) => metastore.write("noteBlobUse", key, use),
  };
}
