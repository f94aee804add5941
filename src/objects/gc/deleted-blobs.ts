import { CaskError } from "../../core/errors.ts";
import type { Key } from "../../core/key.ts";
import { SYSTEM_BUCKET } from "../../metadata/object-version.ts";
import type { Replicator } from "../../metadata/replication/replicator.ts";
import type { MetadataStore } from "../../metadata/store/metadata-store.ts";
import { deletedBlobName } from "../../metadata/store/schema.ts";
import { questionAbout } from "../lookup.ts";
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
      await metastore.add(SYSTEM_BUCKET, deletedBlobName(key)).then(onRemoval);
    };
    return replicator.write({ needs: "order", store });
  }

  /** Allows uploads of a blob again, also if only a node that is away knows of its deletion. */
  allow(key: Key): Promise<number> {
    const { metastore, replicator } = this.options;
    const store = () => metastore.write("putDeleteMarker", SYSTEM_BUCKET, deletedBlobName(key), metastore.newId());
    return replicator.write({ needs: "current", store });
  }

  /** As far as this node knows. */
  has(key: Key): boolean {
    const { metastore } = this.options;
    return metastore.isDeleted(key) && metastore.table.find(SYSTEM_BUCKET, deletedBlobName(key)) !== null;
  }

  /** False if `assertAllowed` would resolve without asking another node. */
  mayHave(key: Key): boolean {
    return this.has(key) || this.options.replicator.mayBeNewer(SYSTEM_BUCKET, deletedBlobName(key));
  }

  /** Rejects with DELETED. A node that is out of date asks another one, and uses its own list if none responds. */
  async assertAllowed(key: Key): Promise<void> {
    const { replicator } = this.options;
    const name = deletedBlobName(key);
    const isOutdated = replicator.mayBeNewer(SYSTEM_BUCKET, name);
    const answer = isOutdated ? await replicator.askOthers(questionAbout(SYSTEM_BUCKET, name)) : null;
    const isDeleted = answer ? answer.files.length > 0 : this.has(key);
    if (isDeleted) throw new CaskError("DELETED", `${key} was deleted`);
  }
}
