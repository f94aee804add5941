import * as v from "valibot";
import { collection, isCorrupt, json } from "../metadata/collection.ts";
import type { MetadataStore } from "../metadata/store/metadata-store.ts";
import type { BackupSecret } from "./backup-secret.ts";

const HOLD = collection("backups/held", { isHeld: json<boolean>(v.boolean()) });

interface HoldSettings {
  readonly CASK_BACKUP?: unknown;
  readonly CASK_INDEX?: unknown;
  readonly CASK_WEBHOOKS: readonly unknown[];
}

/**
 * A cluster may be a test copy with production's settings if it was restored from the backup of another one, or if its
 * drives are started with another secret. So it is *held*, and writes to no webhook and no SQL index, until an operator
 * has backed it up. After that, no restore holds it again.
 *
 * A node without CASK_BACKUP is never held, because a staging cluster has webhooks of its own and needs no backup.
 */
export class BackupHold {
  readonly secret: BackupSecret;
  private readonly metastore: Pick<MetadataStore, "records">;
  private readonly hasBackup: boolean;
  private readonly holdsRestores: boolean;

  constructor(metastore: Pick<MetadataStore, "records">, settings: HoldSettings, secret: BackupSecret) {
    this.secret = secret;
    this.metastore = metastore;
    const hasReceivers = settings.CASK_WEBHOOKS.length > 0 || Boolean(settings.CASK_INDEX);
    this.hasBackup = settings.CASK_BACKUP !== undefined;
    this.holdsRestores = this.hasBackup && hasReceivers;
  }

  isHeld(): boolean {
    return (this.holdsRestores && this.isRestored()) || (this.hasBackup && this.secret.differs());
  }

  /** Whether `confirm` would change anything, whatever the settings of this node are. */
  awaitsConfirmation(): boolean {
    return this.isRestored() || this.secret.isOutdated();
  }

  canBegin(): boolean {
    return this.holdsRestores && this.metastore.records.get(HOLD).state === "absent";
  }

  async begin(): Promise<void> {
    if (this.canBegin()) await this.metastore.records.put(HOLD, "", { isHeld: true });
  }

  async confirm(): Promise<void> {
    if (this.isRestored()) await this.metastore.records.put(HOLD, "", { isHeld: false });
    if (this.secret.isOutdated()) await this.secret.record();
  }

  private isRestored(): boolean {
    const record = this.metastore.records.get(HOLD);
    return record.state === "present" ? record.value.isHeld : isCorrupt(record);
  }
}
