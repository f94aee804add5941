import { importedId } from "../../metadata/foreign-ids.ts";
import { checkObjectKey } from "../../metadata/object-key.ts";
import type { Lock, ObjectAttributes, Version } from "../../metadata/object-version.ts";
import type { ObjectLocation } from "../../metadata/protocol/metadata-protocol.ts";
import type { Known } from "../../metadata/replication/replicator.ts";
import type { NewVersion } from "../../metadata/store/format/stored-row.ts";
import { CHANGED_IN_CASK, type ImportedRow, type Refusal } from "../../metadata/store/versions/imported.ts";
import type { Placement } from "../../metadata/store/versions/placing.ts";
import type { Uses } from "../services.ts";
import type { Reservation, VersionPlacer } from "../versions/restored-versions.ts";
import type { Sidecars } from "../versions/sidecars.ts";
import { type ImportedBuckets, START_AFRESH } from "./imported-buckets.ts";
import { refused } from "./ledger.ts";
import { accessDigestOf } from "./settings.ts";

export const OTHER_ACCESS =
  "clients have changed the bucket in cask, where it could be more readable than in the source";

interface Options extends Uses<"metastore" | "buckets" | "replicator" | "keyring"> {
  readonly claims: Pick<ImportedBuckets, "claimOf" | "isSwitched" | "assertNotSwitched">;
  readonly sidecars?: Pick<Sidecars, "add" | "remove">;
}

export interface ImportedObjects {
  /** The imported versions of each object, or null if a client has written it. */
  readonly objects: readonly (readonly Version[] | null)[];
  /** A missing version that is no newer than this may have been deleted in cask. */
  readonly forgottenUntilMs: number;
  readonly isSwitched: boolean;
}

/** Takes the place of `RestoredVersions` in an import. A refusal is PRECONDITION_FAILED. */
export class ImportedVersions {
  private readonly options: Options;

  constructor(options: Options) {
    this.options = options;
  }

  lookUp(bucket: string, names: readonly string[]): Promise<ImportedObjects> {
    const { metastore, replicator, claims, keyring } = this.options;
    return replicator.read(async () => {
      const { since, completeMs } = claims.claimOf(bucket);
      const objects: (Version[] | null)[] = [];
      for await (const name of metastore.pacer().each(names)) {
        const versions = metastore.table.importedVersions({ bucket, name }, since);
        objects.push(versions?.map((version) => keyring.reveal(version)) ?? null);
      }
      const isSwitched = await claims.isSwitched(bucket);
      // This comes last, because garbage collection goes on during the lookups.
      if (!metastore.table.hasForgottenDeletions(bucket, since)) return { objects, forgottenUntilMs: -1, isSwitched };
      // Lifecycle rules delete between two runs, which must not prevent the second one.
      if (!isSwitched && completeMs !== undefined) return { objects, forgottenUntilMs: completeMs, isSwitched };
      throw refused(
        `clients have changed the bucket in cask, and an import could undo their deletions. ${START_AFRESH}`,
      );
    });
  }

  /**
   * Returns what stores one version. A switched bucket takes it only with `access`, the digest of the access settings
   * in the source, and only while its own are the same. The command sends that for keys that cask never had.
   */
  placer(access?: string): VersionPlacer {
    return {
      reserve: (version) => this.reserve(version),
      publish: (placement, rowOf) => this.publish(placement, rowOf, access),
    };
  }

  /** Returns null if the version exists. A null version gets a new id, because the source may replace it. */
  private async reserve(version: ObjectLocation & Placement): Promise<Reservation | null> {
    const { metastore, buckets, replicator, claims } = this.options;
    const { bucket, name, isVersioned, foreignId = "null" } = version;
    checkObjectKey(name);
    if (metastore.room.isFull) await metastore.room.refresh();
    metastore.room.assertTakesObjects();
    return replicator.read(() => {
      const { since } = claims.claimOf(bucket);
      const isUnversioned = isVersioned === undefined;
      if (isUnversioned === buckets.hasVersioning(bucket))
        throw refused("its bucket has a different versioning state in cask");
      if (!isVersioned) return { id: metastore.newId(), nonce: undefined, isUnversioned };
      const id = importedId(version, foreignId);
      const row = metastore.table.version(id);
      if (row?.state === "live") return null;
      if (metastore.table.wasDeletedInCask(id, since)) throw refused(CHANGED_IN_CASK);
      const nonce = row?.state === "open" ? row.details.nonce : metastore.table.newNonce(id, metastore.newId());
      return { id, nonce };
    });
  }

  private async publish(
    placement: Placement,
    rowOf: (known: Known) => Promise<NewVersion>,
    access: string | undefined,
  ): Promise<void> {
    const { metastore, buckets, claims, sidecars } = this.options;
    let id = "";
    await this.write(async (known) => {
      const row = await rowOf(known);
      id = row.id;
      if (access === undefined) await claims.assertNotSwitched(row.bucket);
      else if (access !== accessDigestOf(buckets.settings(row.bucket))) return OTHER_ACCESS;
      return metastore.write("placeImported", row, placement, claims.claimOf(row.bucket).since);
    });
    const version = placement.isVersioned === undefined ? null : metastore.table.version(id);
    if (version?.kind === "deleteMarker") await sidecars?.add(version);
  }

  amend(bucket: string, id: string, attributes: ObjectAttributes & Lock): Promise<void> {
    return this.write(async () =>
      this.options.metastore.write("amendImported", await this.changeableRow(bucket, id), attributes),
    );
  }

  async remove(bucket: string, id: string): Promise<void> {
    await this.write(async () => this.options.metastore.write("removeImported", await this.changeableRow(bucket, id)));
    await this.options.sidecars?.remove(id);
  }

  /** Whether a version with this id was imported. It may be deleted by now. */
  hasId({ bucket, name }: ObjectLocation, versionId: string): Promise<boolean> {
    const { metastore, replicator } = this.options;
    const query = () => metastore.table.version(importedId({ bucket, name }, versionId)) !== null;
    return replicator.read(query, { scope: { bucket, name, hasHistory: () => true }, what: "the versions" });
  }

  private async changeableRow(bucket: string, id: string): Promise<ImportedRow> {
    const { metastore, claims } = this.options;
    await claims.assertNotSwitched(bucket);
    return { bucket, id, since: claims.claimOf(bucket).since, certainMs: metastore.clock.certainMs() ?? 0 };
  }

  /**
   * Runs a change once this node has all acknowledged writes of clients. A client's write can still arrive between the
   * check for a switch and the transaction. It then counts as the later one, and the transaction protects its object.
   */
  private async write(change: (known: Known) => Promise<Refusal>): Promise<void> {
    const store = async (known: Known) => {
      const refusal = await change(known);
      if (refusal !== null) throw refused(refusal);
    };
    await this.options.replicator.write({ needs: "current", store });
  }
}
