import { CaskError, ignoring } from "../../../core/errors.ts";
import { ALL_PARTS, partsOf, uploadOf } from "../../metadata/internal-objects.ts";
import type { ObjectDetails } from "../../metadata/object-version.ts";
import type { Replicator } from "../../metadata/replication/replicator.ts";
import { encodeDetails } from "../../metadata/store/format/codec.ts";
import type { MetadataStore } from "../../metadata/store/metadata-store.ts";

/** Sorts before the numbers of parts. So lists of parts skip a claim, but it ends with them. `IS_CLAIM` matches it. */
const CLAIM = "-";

/** Replaces the node's UUID in the claim of a conditional completion, which any decider may publish. */
const DECIDER = "";

const PAGE_COUNT = 1_000;

const EMPTY: ObjectDetails = { parts: [], sha1: "", type: null, headers: {}, metadata: {}, modifiedMs: 0 };

/**
 * Orders the completions of a multipart upload and its abort. A completion settles a *claim*, which names who may
 * publish the object, and then looks for an abort. An abort settles the end of the upload, and then looks for claims.
 * So at least one of them sees the other, and an abort without a claim needs only the quorum.
 */
export class UploadClaims {
  private readonly metastore: MetadataStore;
  private readonly replicator: Replicator;

  constructor({ metastore, replicator }: { readonly metastore: MetadataStore; readonly replicator: Replicator }) {
    this.metastore = metastore;
    this.replicator = replicator;
  }

  /** Announces a completion. Afterwards, this node knows of every abort that may have missed the claim. */
  async claim(uploadId: string, isConditional: boolean): Promise<void> {
    const { metastore, replicator } = this;
    if (replicator.isAlone) return;
    const location = partsOf(uploadId).at(CLAIM + (isConditional ? DECIDER : replicator.self));
    const store = async () => {
      const id = metastore.newId();
      const details = encodeDetails(EMPTY);
      await metastore.write("begin", { id, ...location, expiresMs: null, sizeBytes: 0, details });
      await metastore.write("publish", id);
    };
    await replicator.write({ needs: "nothing", store });
    await this.readBarrier();
  }

  /**
   * Waits out concurrent completions, so that this node has every object that the uploads become. Their aborts must be
   * settled first. Rejects with DONT_KNOW or TOO_FEW_COPIES.
   */
  async outlast(uploadIds: readonly string[]): Promise<void> {
    const { replicator } = this;
    await this.readBarrier();
    for (const id of uploadIds) {
      for (const node of this.claimsOf(id)) {
        if (node !== DECIDER) {
          const silent = await replicator.exchangeWith(node);
          if (silent.length === 0) continue;
          throw new CaskError("DONT_KNOW", `the upload may have been completed at ${silent.join(", ")}: try again`);
        }
        // This decision finishes or replaces each earlier proposal. Later deciders know that the upload has ended.
        const change = { ...partsOf(id).at(CLAIM + node), expected: "present", id: null };
        await replicator.decide(change).catch(ignoring("PRECONDITION_FAILED")); // another abort has made it
        await this.readBarrier();
      }
    }
  }

  /** Returns the ids of all uploads with a claim. */
  claimed(): Set<string> {
    const names = this.metastore.table.claimNames();
    return new Set(names.flatMap((name) => uploadOf({ bucket: ALL_PARTS.bucket, name }) ?? []));
  }

  /** Returns who has claimed an upload: at most one entry for each node, and one for the deciders. */
  private claimsOf(uploadId: string): string[] {
    const { bucket, name: prefix } = partsOf(uploadId).at(CLAIM);
    const { files } = this.metastore.table.list(bucket, { prefix, limit: PAGE_COUNT + 1 });
    return files.map(({ name }) => name.slice(prefix.length));
  }

  /** Catches up with peers. With a low write quorum it proceeds even if they are unreachable, as all writes do. */
  private async readBarrier(): Promise<void> {
    await this.replicator.write({ needs: "order", store: async () => undefined });
  }
}
