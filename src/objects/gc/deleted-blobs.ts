import { CaskError } from "../../core/errors.ts";
import type { Key } from "../../core/key.ts";
import { corruptRecord, locationOf } from "../../metadata/collection.ts";
import type { Replicator } from "../../metadata/replication/replicator.ts";
import { DELETED_BLOBS } from "../../metadata/store/gc.ts";
import type { MetadataStore } from "../../metadata/store/metadata-store.ts";
import { questionAbout } from "../../peer/metadata-protocol.ts";
import type { History } from "../versions/history.ts";

export interface DeletedBlobsOptions {
  readonly metastore: MetadataStore;
  readonly replicator: Replicator;
  readonly history: Pick<History, "assertNotLocked">;
  /** Called when bytes must be removed now. */
  readonly onRemoval: () => void;
}

/** Blobs that were stored by their hash, and that an operator has deleted. Each has a row in the directory. */
export class DeletedBlobs {
  private readonly options: DeletedBlobsOptions;

  constructor(options: DeletedBlobsOptions) {
    this.options = options;
  }

  /** Deletes a blob on all nodes and for ever. Resolves with the number of nodes that know it. */
  add(key: Key): Promise<number> {
    const { metastore, replicator, onRemoval } = this.options;
    const store = async () => {
      await this.options.history.assertNotLocked(key);
      await metastore.records.put(DELETED_BLOBS, key, {}).then(onRemoval);
    };
    return replicator.write({ needs: "order", store });
  }

  /** Allows uploads of a blob again, also if only a node that is away knows of its deletion. */
  allow(key: Key): Promise<number> {
    const { metastore, replicator } = this.options;
    const store = () => metastore.records.delete(DELETED_BLOBS, key);
    return replicator.write({ needs: "current", store });
  }

  /** As far as this node knows. */
  has(key: Key): boolean {
    const { metastore } = this.options;
    return metastore.isDeleted(key) && metastore.records.get(DELETED_BLOBS, key).state === "present";
  }

  /** False if `assertAllowed` would resolve without asking another node. */
  mayHave(key: Key): boolean {
    const [{ metastore, replicator }, { bucket, name }] = [this.options, locationOf(DELETED_BLOBS, key)];
    return this.has(key) || metastore.records.corrupt.length > 0 || replicator.mayBeNewer(bucket, name);
  }

  /** Rejects with DELETED. A node that is out of date asks another one, and uses its own list if none responds. */
  async assertAllowed(key: Key): Promise<void> {
    const [{ metastore, replicator }, { bucket, name }] = [this.options, locationOf(DELETED_BLOBS, key)];
    if (metastore.records.corrupt.some((entry) => entry.name === name)) throw corruptRecord(name);
    const isOutdated = replicator.mayBeNewer(bucket, name);
    const answer = isOutdated ? await replicator.askPeers(questionAbout({ bucket, name })) : null;
    const isDeleted = answer ? answer.files.length > 0 : this.has(key);
    if (isDeleted) throw new CaskError("DELETED", `${key} was deleted`);
  }
}
