import { hash } from "node:crypto";
import { checkBucket } from "../../../core/bucket-name.ts";
import { CaskError } from "../../../core/errors.ts";
import { checkObjectKey } from "../../metadata/object-key.ts";
import type { ObjectVersion } from "../../metadata/object-version.ts";
import type { Known } from "../../metadata/replication/replicator.ts";
import { PROPOSAL_ID } from "../../metadata/store/decisions.ts";
import { decodePublication, encodeOrder } from "../../metadata/store/format/codec.ts";
import type { NewVersion } from "../../metadata/store/format/stored-row.ts";
import { stemOf } from "../../metadata/store/order.ts";
import type { Placement } from "../../metadata/store/versions/placing.ts";
import type { Uses } from "../services.ts";

export type RestoredVersionsOptions = Uses<"metastore" | "buckets" | "replicator">;

export interface Reservation {
  readonly id: string;
  /**
   * Tells the restored version from a deleted one with the same id. A second attempt reuses the nonce of the first, so
   * it leaves no second blob. It is undefined for a new id, which no second attempt uses.
   */
  readonly nonce: string | undefined;
  /** Replaces the saved placement. */
  readonly placement?: Placement | undefined;
  /** Set if the bucket has no versioning, which only an import allows. */
  readonly isUnversioned?: boolean;
}

/** Decides whether a version may take its position. See the methods of `RestoredVersions`. */
export interface VersionPlacer extends Pick<RestoredVersions, "reserve"> {
  publish(placement: Placement, rowOf: (known: Known) => Promise<NewVersion>): Promise<unknown>;
}

/** Gives the versions of a backup their former ids and positions. */
export class RestoredVersions {
  private readonly options: RestoredVersionsOptions;

  constructor(options: RestoredVersionsOptions) {
    this.options = options;
  }

  /** Picks an id, or returns null if the version exists. Rejects with PRECONDITION_FAILED for a second null version. */
  reserve(saved: Pick<ObjectVersion, "bucket" | "name" | "id"> & Placement): Promise<Reservation | null> {
    const { metastore, buckets, replicator } = this.options;
    const { bucket, name, isVersioned } = saved;
    checkBucket(bucket);
    checkObjectKey(name);
    const query = () => {
      if (!buckets.hasVersioning(bucket)) throw new CaskError("BAD_REQUEST", `${bucket} has no versioning`);
      for (let { id } = saved; ; id = (stemOf(id) + hash("sha1", id)).slice(0, id.length)) {
        const row = metastore.table.version(id);
        if (id === PROPOSAL_ID || (row && (row.state === "gone" || row.bucket !== bucket || row.name !== name)))
          continue;
        if (row?.state === "live") return null;
        if (!isVersioned && metastore.table.hasNullVersion(bucket, name)) throw superseded();
        const placement = id === saved.id ? undefined : withExplicitOrder(saved);
        const nonce = row?.details.nonce ?? metastore.table.newNonce(id, metastore.newId());
        return { id, nonce, placement };
      }
    };
    return replicator.read(query, { scope: { bucket, name, hasHistory: () => true }, what: "the versions" });
  }

  /** `rowOf` returns a row with a reserved id, whose bytes are stored. Resolves with how many nodes have it. */
  publish(placement: Placement, rowOf: (known: Known) => Promise<NewVersion>): Promise<number> {
    const { metastore, replicator } = this.options;
    const store = async (known: Known) => {
      if (!(await metastore.write("place", await rowOf(known), placement))) throw superseded();
    };
    return replicator.write({ needs: "order", store });
  }

  /** Returns the row of a multipart upload whose parts have been joined. */
  finished(id: string): ObjectVersion {
    const row = this.options.metastore.table.version(id);
    if (row?.kind === "object") return row;
    throw new CaskError("NOT_FOUND", "the upload has ended");
  }
}

/**
 * Unless a version has an order of its own, its id is part of its order. Copies onto itself and conditional writes name
 * that order to stand right after it. So a version that comes back under another id takes its former order along, or it
 * could end up above them.
 */
function withExplicitOrder({ id, ...saved }: Pick<ObjectVersion, "id"> & Placement): Placement {
  const { shownMs, isVersioned, timesMs, foreignId } = saved;
  return { shownMs, isVersioned, timesMs, foreignId, order: encodeOrder(decodePublication(id, saved).order) };
}

function superseded(): CaskError {
  return new CaskError("PRECONDITION_FAILED", "another version of the object has taken its place");
}
