import * as v from "valibot";
import { collection, isCorrupt, json } from "../metadata/collection.ts";
import type { MetadataStore } from "../metadata/store/metadata-store.ts";

const HOLD = collection("backups/held", { isHeld: json<boolean>(v.boolean()) });

interface HoldSettings {
  readonly CASK_BACKUP?: unknown;
  readonly CASK_INDEX?: unknown;
  readonly CASK_WEBHOOKS: readonly unknown[];
}

/**
 * A cluster that was restored from the backup of another one may be a test copy with production's settings. So it is
 * *held*, and writes to no webhook and no SQL index, until an operator has backed it up. That confirms it for good.
 *
 * A node without CASK_BACKUP is never held, because a staging cluster has webhooks of its own and needs no backup.
 */
export class BackupHold {
  private readonly metastore: Pick<MetadataStore, "records">;
  private readonly applies: boolean;

  constructor(metastore: Pick<MetadataStore, "records">, settings: HoldSettings) {
    this.metastore = metastore;
    const hasReceivers = settings.CASK_WEBHOOKS.length > 0 || Boolean(settings.CASK_INDEX);
    this.applies = settings.CASK_BACKUP !== undefined && hasReceivers;
  }

  isHeld(): boolean {
    return this.applies && this.hasBegun();
  }

  /** Whether the cluster awaits its confirmation, whatever the settings of this node are. */
  hasBegun(): boolean {
    const record = this.metastore.records.get(HOLD);
    return record.state === "present" ? record.value.isHeld : isCorrupt(record);
  }

  canBegin(): boolean {
    return this.applies && this.metastore.records.get(HOLD).state === "absent";
  }

  async begin(): Promise<void> {
    if (this.canBegin()) await this.metastore.records.put(HOLD, "", { isHeld: true });
  }

  end(): Promise<void> {
    return this.metastore.records.put(HOLD, "", { isHeld: false });
  }
}
