import { isKey, type Key } from "../../../core/key.ts";
import type { BlobFates } from "../../../dht/replica/blob-fates.ts";
import { collection } from "../../metadata/collection.ts";
import type { RecordBatch } from "../../metadata/store/records.ts";
import type { Uses } from "../services.ts";

/** Standalone blobs that should exist, but of which no replica was found. */
const MISSING = collection("missing-blobs/", {});

/** Standalone blobs that an operator has given up, although a quarantine or a snapshot may still name them. */
export const ACCEPTED_LOSSES = collection("accepted-losses/", {});

const PAGE_COUNT = 200;

export interface LossRecordsOptions extends Uses<"metastore" | "replicator"> {
  readonly fates: Pick<BlobFates, "isLossAccepted">;
}

/**
 * Shares what one node or one backup has found out about standalone blobs with all nodes. Intact blobs have no record.
 */
export class LossRecords {
  private readonly options: LossRecordsOptions;
  private readonly firstMissing: () => readonly string[];

  constructor(options: LossRecordsOptions) {
    this.options = options;
    const { records } = options.metastore;
    this.firstMissing = records.cached(() => records.keys(MISSING, 1));
  }

  get hasMissing(): boolean {
    return this.firstMissing().length > 0;
  }

  async missing(): Promise<Set<Key>> {
    const pacer = this.options.metastore.pacer();
    const keys: string[] = [];
    for (;;) {
      const page = this.options.metastore.records.keys(MISSING, PAGE_COUNT, keys.at(-1));
      keys.push(...page);
      if (page.length < PAGE_COUNT) return new Set(keys.filter(isKey));
      await pacer.pause();
    }
  }

  noteMissing(keys: readonly Key[]): Promise<void> {
    return this.write(keys, (batch, key) => batch.put(MISSING, key, {}));
  }

  forgetMissing(keys: readonly Key[]): Promise<void> {
    return this.write(keys, (batch, key) => batch.delete(MISSING, key));
  }

  accept(keys: readonly Key[]): Promise<void> {
    return this.write(keys, (batch, key) => {
      batch.put(ACCEPTED_LOSSES, key, {});
      batch.delete(MISSING, key); // makes room at once for further losses that the same backup reports
    });
  }

  forgetAccepted(keys: readonly Key[]): Promise<void> {
    const accepted = keys.filter((key) => this.options.fates.isLossAccepted(key));
    return this.write(accepted, (batch, key) => batch.delete(ACCEPTED_LOSSES, key));
  }

  private async write(keys: readonly Key[], change: (batch: RecordBatch, key: Key) => void): Promise<void> {
    if (keys.length === 0) return;
    const { metastore, replicator } = this.options;
    const store = () =>
      metastore.records.atomically((batch) => {
        for (const key of keys) change(batch, key);
      });
    await replicator.write({ needs: "nothing", quorum: 1, store });
  }
}
