import { type BackupSetting, targetLabel } from "../../../config/backup-setting.ts";
import type { MetadataStore } from "../../../model/metadata/store/metadata-store.ts";
import { keyOf, PROGRESS } from "./progress.ts";

/**
 * Tells whether the backup is *held*, because its target belongs to another cluster. This one may then be a test copy
 * with production's settings, so it must not write to production's webhooks and SQL index either.
 */
export class BackupHold {
  private readonly key: string | undefined;
  private readonly metastore: MetadataStore;
  /**
   * A restore begins with an empty cluster, which is therefore held until it has seen the target. One that is in use
   * when it gets CASK_BACKUP must go on sending events, even if the target can't be reached.
   */
  private readonly isHeldAtFirst: boolean;

  constructor(setting: BackupSetting | undefined, metastore: MetadataStore) {
    this.key = setting && keyOf(targetLabel(setting.target, setting.endpoint));
    this.metastore = metastore;
    this.isHeldAtFirst = setting !== undefined && metastore.table.usedBuckets().next().done === true;
  }

  isHeld(): boolean {
    if (this.key === undefined) return false;
    const record = this.metastore.records.get(PROGRESS, this.key);
    return record.state === "present" ? record.value.progress.isHeld === true : this.isHeldAtFirst;
  }
}
