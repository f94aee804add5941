import { CaskError, hasCode, messageOf } from "../../../core/errors.ts";
import type { Key } from "../../../core/key.ts";
import { formatPlace, isPrefix, type ObjectPlace } from "../../../core/place.ts";
import type { Get } from "../../../dht/blobs/get.ts";
import { checkObjectKey } from "../../metadata/object-key.ts";
import type { RecordBatch } from "../../metadata/store/records.ts";
import { LAST_PLACE_PURGE } from "../../metadata/store/versions/horizons.ts";
import { PURGED_PLACES } from "../../metadata/store/versions/purged-places.ts";
import type { Uses } from "../services.ts";
import type { Bans } from "../standalone/bans.ts";

export interface PlacePurgesOptions extends Uses<"metastore" | "replicator" | "onRemoval"> {
  readonly get: Pick<Get, "size">;
  readonly bans: Pick<Bans, "has">;
}

/** Records that an operator has purged one place. On each node, `PlaceSweep` and `Erasure` then carry that out. */
export class PlacePurges {
  private readonly options: PlacePurgesOptions;

  constructor(options: PlacePurgesOptions) {
    this.options = options;
  }

  /** Purges what is deleted by now in a place. Resolves with what was there, and how many nodes know it. */
  async purgeObjects(place: ObjectPlace) {
    const { replicator } = this.options;
    // A prefix such as "./" is no valid key itself, but has valid keys below it.
    if (place.name !== "") checkObjectKey(isPrefix(place) ? `${place.name.slice(0, -1)}_` : place.name);
    const { versions, spared } = await replicator.read(() => this.inspect(place));
    const store = () => this.record((batch) => batch.put(PURGED_PLACES, formatPlace(place), spared ? { spared } : {}));
    const nodes = await replicator.write({ needs: "current", store });
    return { nodes, versions, ...(spared !== undefined && { overwritten: true as const }) };
  }

  /** A repeated purge finds no overwritten version any more, so the record remembers that there was one. */
  private inspect(place: ObjectPlace) {
    const { table, records } = this.options.metastore;
    const versions = table.countInPlace(place);
    const currentId = isPrefix(place) ? undefined : table.find(place.bucket, place.name)?.id;
    const former = records.get(PURGED_PLACES, formatPlace(place));
    const wasSpared = former.state === "present" && former.value.spared === currentId;
    return { versions, spared: versions.deleted > 0 || wasSpared ? currentId : undefined };
  }

  /**
   * Erases what a deleted blob has left in segments and in quarantine. Rejects with PRECONDITION_FAILED if the blob is
   * still stored, and with DONT_KNOW if it may be.
   */
  async purgeBlob(blobHash: Key, signal?: AbortSignal) {
    const { replicator, bans } = this.options;
    const banned = await replicator.read(() => bans.has(blobHash));
    if (!banned) await this.assertAbsent(blobHash, signal);
    return { nodes: await replicator.write({ needs: "current", store: () => this.record() }), banned };
  }

  private async assertAbsent(blobHash: Key, signal?: AbortSignal): Promise<void> {
    const advice = `Delete it first with "cask rm ${blobHash}"`;
    try {
      await this.options.get.size(blobHash, signal);
    } catch (error) {
      if (hasCode(error, "NOT_FOUND")) return;
      const reason = messageOf(error);
      throw new CaskError("DONT_KNOW", `nothing was purged, because the blob may be stored: ${reason}. ${advice}`);
    }
    throw new CaskError("PRECONDITION_FAILED", `nothing was purged, because the blob is still stored. ${advice}`);
  }

  private async record(addPlace?: (batch: RecordBatch) => void): Promise<void> {
    const { metastore, onRemoval } = this.options;
    metastore.clock.assertExact();
    await metastore.records.atomically((batch) => {
      addPlace?.(batch);
      batch.put(LAST_PLACE_PURGE, "", {});
    });
    onRemoval();
  }
}
