import { CaskError, hasCode, messageOf } from "../../../core/errors.ts";
import type { Key } from "../../../core/key.ts";
import type { Get } from "../../../dht/blobs/get.ts";
import { readTail } from "../../../dht/blobs/tail.ts";
import { endsWithFooter, readFooter } from "../../../dht/replica/footer.ts";
import { corruptRecord, locationOf } from "../../metadata/collection.ts";
import { isInternal } from "../../metadata/object-version.ts";
import { type ObjectLocation, questionAbout } from "../../metadata/protocol/metadata-protocol.ts";
import type { Known } from "../../metadata/replication/replicator.ts";
import { findReferences } from "../../metadata/store/blob-references.ts";
import { BANS } from "../../metadata/store/gc.ts";
import type { Uses } from "../services.ts";
import { ACCEPTED_LOSSES } from "./loss-records.ts";

export interface BansOptions extends Uses<"metastore" | "replicator" | "onRemoval"> {
  readonly get: Pick<Get, "size" | "openRange">;
}

/** What the cluster had of a blob when an operator deleted it. `unknown`: no replica could be read. */
export type FormerBlobState = "stored" | "absent" | "banned" | "unknown";

/** The standalone blobs that an operator has deleted for good. Each has a record, which refuses new uploads of it. */
export class Bans {
  private readonly options: BansOptions;

  constructor(options: BansOptions) {
    this.options = options;
  }

  /**
   * Deletes a blob on all nodes and for ever. Resolves with the number of nodes that know it, and with what the blob
   * was. Rejects with FORBIDDEN if it is the data of an object, and with DONT_KNOW if it may be.
   */
  async add(blobHash: Key, signal?: AbortSignal): Promise<{ readonly nodes: number; readonly was: FormerBlobState }> {
    const { metastore, replicator, onRemoval } = this.options;
    let was: FormerBlobState = "banned";
    const store = async ({ silent }: Known) => {
      if (!this.has(blobHash)) was = await this.refuseObjectData(blobHash, silent, signal);
      await metastore.records.put(BANS, blobHash, {}).then(onRemoval);
    };
    const nodes = await replicator.write({ needs: "order", store });
    return { nodes, was };
  }

  /**
   * A footer marks the data of an object in any state, even if its metadata is lost. If no replica can be read, the
   * metadata decides, because a replica may still come back from a disk or from quarantine.
   */
  private async refuseObjectData(
    blobHash: Key,
    silent: readonly string[],
    signal?: AbortSignal,
  ): Promise<FormerBlobState> {
    const { get, metastore, replicator } = this.options;
    const tail = await readTail(get, blobHash, signal).catch((error: unknown) => ({ error }));
    if ("bytes" in tail) {
      if (endsWithFooter(tail.bytes)) throw belongsToObject(blobHash, readFooter(tail.bytes));
      return "stored";
    }
    const knowsAllObjects = silent.length === 0 && replicator.provides("completeCopy");
    const object = (await findReferences(metastore, [blobHash], signal)).get(blobHash);
    if (object) throw belongsToObject(blobHash, object);
    if (hasCode(tail.error, "NOT_FOUND")) return "absent";
    if (knowsAllObjects) return "unknown";
    const reason = messageOf(tail.error);
    throw new CaskError("DONT_KNOW", `nothing was deleted, because it may be the data of an object: ${reason}`);
  }

  /** Bans the blobs that a backup names. Rejects with BAD_REQUEST, and bans none, if one is the data of an object. */
  async restore(blobHashes: readonly Key[], signal?: AbortSignal): Promise<void> {
    const { metastore, replicator, onRemoval } = this.options;
    const store = async () => {
      const [owned] = (await findReferences(metastore, blobHashes, signal)).keys();
      if (owned) throw new CaskError("BAD_REQUEST", `${owned} is the data of an object in this cluster`);
      await metastore.records.atomically((batch) => {
        for (const blobHash of blobHashes) batch.put(BANS, blobHash, {});
      });
      onRemoval();
    };
    await replicator.write({ needs: "current", store });
  }

  /** Allows uploads of a blob again, also if only a node that is away knows of its deletion. */
  allow(blobHash: Key): Promise<number> {
    const { metastore, replicator } = this.options;
    const store = () =>
      metastore.records.atomically((batch) => {
        // Without its ban, the blob would look lost to a snapshot or a quarantine that still has it.
        if (this.has(blobHash)) batch.put(ACCEPTED_LOSSES, blobHash, {});
        batch.delete(BANS, blobHash);
      });
    return replicator.write({ needs: "current", store });
  }

  /** Reads only the local metadata, which may be stale. */
  has(blobHash: Key): boolean {
    const { metastore } = this.options;
    return metastore.isDeleted(blobHash) && metastore.records.get(BANS, blobHash).state === "present";
  }

  /** False if `assertAllowed` would resolve without asking a peer. */
  mayHave(blobHash: Key): boolean {
    const { metastore, replicator } = this.options;
    const { bucket, name } = locationOf(BANS, blobHash);
    return this.has(blobHash) || metastore.records.corrupt.length > 0 || replicator.mayBeNewer(bucket, name);
  }

  /** Rejects with DELETED. A node that is behind asks a peer, and falls back to its own metadata if none responds. */
  async assertAllowed(blobHash: Key): Promise<void> {
    const { metastore, replicator } = this.options;
    const { bucket, name } = locationOf(BANS, blobHash);
    if (metastore.records.corrupt.some((entry) => entry.name === name)) throw corruptRecord(name);
    const isOutdated = replicator.mayBeNewer(bucket, name);
    const answer = isOutdated ? await replicator.askPeers(questionAbout({ bucket, name })) : null;
    // A node that has just started may not know yet which peers are alive.
    if (isOutdated && !answer && replicator.provides("barrierReads")) await replicator.pull("quorum");
    const isDeleted = answer ? answer.files.length > 0 : this.has(blobHash);
    if (isDeleted) throw new CaskError("DELETED", `${blobHash} was deleted`);
  }
}

function belongsToObject(blobHash: Key, object: ObjectLocation | null): CaskError {
  const owner = object && !isInternal(object) ? `the object ${object.bucket}/${object.name}` : "an object or an upload";
  return new CaskError(
    "FORBIDDEN",
    `${blobHash} was not deleted, because it belongs to ${owner}. Delete an object with "cask rm BUCKET/KEY", and a ` +
      'version or a multipart upload with an S3 client. "cask purge" then frees the space',
  );
}
