import { KeyedMutex } from "../../core/async/keyed-mutex.ts";
import { text } from "../../core/json.ts";
import { collection, isCorrupt } from "../metadata/collection.ts";
import type { ObjectVersion } from "../metadata/object-version.ts";
import type { MetadataStore } from "../metadata/store/metadata-store.ts";
import { timeOfId } from "../metadata/store/order.ts";
import type { RecordBatch } from "../metadata/store/records.ts";
import type { DeletedBuckets } from "./deleted-buckets.ts";

/**
 * `versionId` is that of any version in the bucket. It voids a record that has outlived its bucket, because an older
 * release deleted the bucket, or because another node wrote the record at the same moment.
 */
const IMPLICIT = collection("implicit-buckets/", { versionId: text });

/**
 * The buckets that uploads have created. Each has a record, so that it lasts until somebody deletes it. If it vanished
 * with its last object, nothing would close its history to the next owner of the name.
 */
export class ImplicitBuckets {
  private readonly metastore: MetadataStore;
  private readonly deleted: DeletedBuckets;
  private readonly read;
  private readonly mutex = new KeyedMutex();

  constructor(metastore: MetadataStore, deleted: DeletedBuckets) {
    this.metastore = metastore;
    this.deleted = deleted;
    this.read = metastore.records.cached((bucket) => metastore.records.get(IMPLICIT, bucket));
  }

  *names(): Generator<string> {
    for (const bucket of this.metastore.records.allKeys(IMPLICIT)) if (this.has(bucket)) yield bucket;
  }

  has(bucket: string): boolean {
    return this.createdMs(bucket) !== undefined || isCorrupt(this.read(bucket));
  }

  /** Returns undefined unless the bucket has a valid record. */
  createdMs(bucket: string): number | undefined {
    const record = this.read(bucket);
    if (record.state !== "present") return undefined;
    const id = record.value.versionId;
    return this.deleted.isOrphaned({ bucket, id }) ? undefined : timeOfId(id);
  }

  /** Records the bucket of a version on this node, unless that is done already. */
  async add({ bucket, id }: Pick<ObjectVersion, "bucket" | "id">): Promise<void> {
    const isDue = () => this.createdMs(bucket) === undefined && !this.deleted.isOrphaned({ bucket, id });
    if (!isDue()) return;
    await this.mutex.run(bucket, async () => {
      if (isDue()) await this.metastore.records.put(IMPLICIT, bucket, { versionId: id });
    });
  }

  remove(batch: RecordBatch, bucket: string): void {
    if (this.has(bucket)) batch.delete(IMPLICIT, bucket);
  }
}
