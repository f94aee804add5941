import { hash } from "node:crypto";
import type { Buckets } from "../../buckets/buckets.ts";
import { checkBucket } from "../../core/bucket-name.ts";
import { CaskError } from "../../core/errors.ts";
import { checkName } from "../../metadata/object-key.ts";
import type { FileVersion } from "../../metadata/object-version.ts";
import type { Agreement, Known } from "../../metadata/replication/replicator.ts";
import { stemOf } from "../../metadata/store/codec.ts";
import { PROPOSAL_ID } from "../../metadata/store/decisions.ts";
import type { Directory } from "../../metadata/store/metadata-store.ts";
import type { NewVersion } from "../../metadata/store/schema.ts";
import type { Placement } from "../../metadata/store/versions/placing.ts";

export interface RestoredVersionsOptions {
  readonly directory: Directory;
  readonly buckets: Buckets;
  readonly agreement: Pick<Agreement, "read" | "write">;
}

export interface Reservation {
  readonly id: string;
  /** See `FileDetails.nonce`. A second attempt takes that of the first, so it leaves no second blob. */
  readonly nonce: string;
}

/** Gives the versions of a backup their former ids and places. */
export class RestoredVersions {
  private readonly options: RestoredVersionsOptions;

  constructor(options: RestoredVersionsOptions) {
    this.options = options;
  }

  /** Returns null if the name has the version. Rejects with PRECONDITION_FAILED if it has another null version. */
  reserve(saved: Pick<FileVersion, "bucket" | "name" | "id"> & Placement): Promise<Reservation | null> {
    const { directory, buckets, agreement } = this.options;
    const { bucket, name, isVersioned } = saved;
    checkBucket(bucket);
    checkName(name);
    const query = () => {
      if (!buckets.hasVersioning(bucket)) throw new CaskError("BAD_REQUEST", `${bucket} has no versioning`);
      for (let { id } = saved; ; id = (stemOf(id) + hash("sha1", id)).slice(0, id.length)) {
        const row = directory.table.version(id);
        if (id === PROPOSAL_ID || (row && (row.state === "gone" || row.bucket !== bucket || row.name !== name)))
          continue;
        if (row?.state === "live") return null;
        if (!isVersioned && directory.table.hasNullVersion(bucket, name)) throw superseded();
        return { id, nonce: row?.details.nonce ?? directory.newId() };
      }
    };
    return agreement.read(query, { names: { bucket, name, hasHistory: () => true }, what: "the versions" });
  }

  /** `rowOf` returns a row with a reserved id, whose bytes are stored. Resolves with how many nodes have it. */
  publish(placement: Placement, rowOf: (known: Known) => Promise<NewVersion>): Promise<number> {
    const { directory, agreement } = this.options;
    const store = async (known: Known) => {
      if (!(await directory.write("place", await rowOf(known), placement))) throw superseded();
    };
    return agreement.write({ needs: "order", store });
  }

  /** Returns the row of an upload in parts that has got its content. */
  finished(id: string): FileVersion {
    const row = this.options.directory.table.version(id);
    if (row) return row;
    throw new CaskError("NOT_FOUND", "the upload has ended");
  }
}

function superseded(): CaskError {
  return new CaskError("PRECONDITION_FAILED", "another version of the name has taken its place");
}
