import { CaskError } from "../../core/errors.ts";
import type { Key } from "../../core/key.ts";
import { corruptRecord, locationOf } from "../../metadata/collection.ts";
import { DELETED_BLOBS } from "../../metadata/store/gc.ts";
import { questionAbout } from "../../peer/metadata-protocol.ts";
import type { Uses } from "../services.ts";
import type { History } from "../versions/history.ts";

export interface DeletedBlobsOptions extends Uses<"metastore" | "replicator" | "onRemoval"> {
  readonly history: Pick<History, "assertNotLocked">;
}

/** Content-addressed blobs that an operator has deleted. Each has a record, which blocks new uploads of it. */
export class DeletedBlobs {
  private readonly options: DeletedBlobsOptions;

  constructor(options: DeletedBlobsOptions) {
    this.options = options;
  }

  /** Deletes a blob on all nodes and for ever. Resolves with the number of nodes that know it. */
  add(blobHash: Key): Promise<number> {
    const { metastore, replicator, onRemoval } = this.options;
    const store = async () => {
      await this.options.history.assertNotLocked(blobHash);
      await metastore.records.put(DELETED_BLOBS, blobHash, {}).then(onRemoval);
    };
    return replicator.write({ needs: "order", store });
  }

  /** Allows uploads of a blob again, also if only a node that is away knows of its deletion. */
  allow(blobHash: Key): Promise<number> {
    const { metastore, replicator } = this.options;
    const store = () => metastore.records.delete(DELETED_BLOBS, blobHash);
    return replicator.write({ needs: "current", store });
  }

  /** Reads only the local metadata, which may be stale. */
  has(blobHash: Key): boolean {
    const { metastore } = this.options;
    return metastore.isDeleted(blobHash) && metastore.records.get(DELETED_BLOBS, blobHash).state === "present";
  }

  /** False if `assertAllowed` would resolve without asking a peer. */
  mayHave(blobHash: Key): boolean {
    const { metastore, replicator } = this.options;
    const { bucket, name } = locationOf(DELETED_BLOBS, blobHash);
    return this.has(blobHash) || metastore.records.corrupt.length > 0 || replicator.mayBeNewer(bucket, name);
  }

  /** Rejects with DELETED. A node that is behind asks a peer, and falls back to its own metadata if none responds. */
  async assertAllowed(blobHash: Key): Promise<void> {
    const { metastore, replicator } = this.options;
    const { bucket, name } = locationOf(DELETED_BLOBS, blobHash);
    if (metastore.records.corrupt.some((entry) => entry.name === name)) throw corruptRecord(name);
    const isOutdated = replicator.mayBeNewer(bucket, name);
    const answer = isOutdated ? await replicator.askPeers(questionAbout({ bucket, name })) : null;
    const isDeleted = answer ? answer.files.length > 0 : this.has(blobHash);
    if (isDeleted) throw new CaskError("DELETED", `${blobHash} was deleted`);
  }
}
