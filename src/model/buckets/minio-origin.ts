import { collection, isCorrupt } from "../metadata/collection.ts";
import type { MetadataStore } from "../metadata/store/metadata-store.ts";

const ORIGIN = collection("taken-over-from-minio", {});

/** Whether the cluster's data comes from a MinIO volume, so that its applications expect MinIO's behaviour. */
export class MinioOrigin {
  /**
   * Whether this node's drive has the state file of a takeover. Unlike the record, it survives a loss of the metadata.
   */
  isOnDrive = false;
  private readonly metastore: MetadataStore;
  private readonly cached: () => { readonly isSet: boolean };

  constructor(metastore: MetadataStore) {
    this.metastore = metastore;
    this.cached = metastore.records.cached(() => {
      const record = metastore.records.get(ORIGIN);
      return { isSet: record.state === "present" || isCorrupt(record) };
    });
  }

  get isSet(): boolean {
    return this.isOnDrive || this.cached().isSet;
  }

  /**
   * Whether the origin is known. This is false on a new node that has fetched nothing yet. The record precedes the
   * buckets, so it arrives first.
   */
  get isKnown(): boolean {
    return this.metastore.records.get(ORIGIN).state !== "unknown" || this.metastore.table.greatestId() !== null;
  }

  async set(): Promise<void> {
    if (this.metastore.records.get(ORIGIN).state !== "present") await this.metastore.records.put(ORIGIN, "", {});
  }
}
