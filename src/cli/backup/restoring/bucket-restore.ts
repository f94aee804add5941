/** Restores the settings of buckets, and says where a bucket ends up with other ones than the state has. */

import { hasCode, messageOf } from "../../../core/errors.ts";
import { guessPublicPrefixes, hasPublicPrefix, withoutPublicPrefixes } from "../../../model/buckets/public-prefixes.ts";
import { accessSettingsOf, haveSameAccess, strictest } from "../../../model/buckets/restrictions.ts";
import { type BucketSettings, DEFAULTS, isPublicBucket } from "../../../model/buckets/settings.ts";
import type { SavedBucket } from "../lines.ts";
import type { AccessGuard } from "./access-guard.ts";
import type { AccessLimit } from "./access-limit.ts";
import type { CurrentSettings } from "./current-settings.ts";
import { describeDeletingSettings } from "./deleting-settings.ts";
import { ROLLBACK_OPTION } from "./restore-options.ts";
import type { RestoreRun } from "./restore-run.ts";
import type { SavedAccess } from "./saved-access.ts";

export interface BucketStates {
  readonly cluster: CurrentSettings;
  readonly limit: AccessLimit | undefined;
  /** Learns of each bucket whose access settings differ from those that the state and the limit allow. */
  readonly guard: AccessGuard;
}

export class BucketRestore {
  private readonly run: RestoreRun;
  private readonly states: BucketStates;

  constructor(run: RestoreRun, states: BucketStates) {
    this.run = run;
    this.states = states;
  }

  /** `isPartial`: only a prefix or one object is restored, so the bucket gets only the saved restrictions. */
  async restore(line: SavedBucket, { isPartial = false } = {}): Promise<void> {
    const { cluster, guard, limit } = this.states;
    const { bucket } = line;
    const saved = this.withoutDeclaredFolders(line);
    if (line.isFromMinio && !cluster.isFromMinio) await this.restoreOrigin();
    // If the two states can't be combined, the objects must keep the restrictions of each.
    let binding = limit ? [saved, limit.settingsOf(bucket)] : [saved];
    try {
      const allowed = limit?.restrict(bucket, saved) ?? saved;
      binding = [allowed];
      const former = cluster.get(bucket);
      // The restore takes nothing away from a bucket that has the state's access already. The guard protects what
      // returns to it.
      const next = this.choose(bucket, cluster.hasAccessOf(bucket, saved) ? saved : allowed, isPartial);
      if (next) await this.store(bucket, next);
      this.noteAccess(bucket, { saved, former, isPartial });
      this.noteDeletingSettings(bucket, former);
      if (isPartial) this.noteUnsavedSettings(bucket, saved);
    } catch (error) {
      if (!hasCode(error, "BAD_REQUEST")) throw error;
      this.run.addProblem(`the settings of ${bucket}: ${messageOf(error)}`);
    }
    guard.add(bucket, binding, cluster.get(bucket));
  }

  /** A rollback deletes no bucket, but takes the public access from those that the state lacks. */
  async closeAddedBuckets(saved: SavedAccess): Promise<void> {
    const { run } = this;
    const { cluster } = this.states;
    for (const bucket of cluster.bucketNames()) {
      const present = cluster.get(bucket);
      if (saved.buckets.has(bucket) || !isPublicBucket(present, bucket)) continue;
      await this.store(bucket, { ...present, ...strictest(bucket, present, DEFAULTS) });
      run.note(`the bucket ${bucket} is not in the snapshot, and ${run.isDry ? "would become" : "becomes"} private`);
    }
  }

  /**
   * Returns the saved settings without the grants that CASK_PUBLIC_FOLDERS had added, because no start would ever close
   * them. Those that the cluster's bucket has stay: its own setting has opened them, or an operator has.
   */
  private withoutDeclaredFolders({ bucket, settings, declaredFolders }: SavedBucket): BucketSettings {
    const { run } = this;
    const saved = { ...DEFAULTS, ...settings };
    const isGuess = declaredFolders === undefined;
    if (saved.policy === null || (isGuess && run.options.rollbackAccess)) return saved;
    const { policy: present } = this.states.cluster.get(bucket);
    const declared = declaredFolders ?? guessPublicPrefixes(bucket, saved.policy);
    const lacked = declared.filter((folder) => !hasPublicPrefix(present, folder));
    if (lacked.length === 0) return saved;
    const names = lacked.map(({ prefix }) => `${bucket}/${prefix}`).join(", ");
    const reason = isGuess
      ? `CASK_PUBLIC_FOLDERS may have added it; that setting or ${ROLLBACK_OPTION} brings it back`
      : "CASK_PUBLIC_FOLDERS had added it; a start with that setting brings it back";
    run.note(`left out the public access to ${names}, because ${reason}`);
    return { ...saved, ...withoutPublicPrefixes(bucket, saved.policy, lacked) };
  }

  /** Returns the settings to store, or null. Throws BAD_REQUEST if two bucket policies can't be combined. */
  private choose(bucket: string, wanted: BucketSettings, isPartial: boolean): BucketSettings | null {
    const { run } = this;
    const { cluster } = this.states;
    const { replace = false, rollbackAccess } = run.options;
    const onNote = (text: string) => run.note(text);
    const how = { replace, rollbackAccess, isPartial, onNote, nowMs: run.clock.wallMs() };
    const chosen = cluster.choose(bucket, wanted, how);
    const present = cluster.get(bucket);
    if (!rollbackAccess || isPartial || haveSameAccess(chosen ?? present, wanted)) return chosen;
    return { ...(chosen ?? present), ...accessSettingsOf(wanted) };
  }

  private async store(bucket: string, settings: BucketSettings): Promise<void> {
    const { options, sender } = this.run;
    await (options.onPlanned ? options.onPlanned(`the settings of ${bucket}`) : sender.sendLine({ bucket, settings }));
    this.states.cluster.set(bucket, settings);
  }

  private noteAccess(bucket: string, { saved, former, isPartial }: AccessChange): void {
    const { run } = this;
    const present = this.states.cluster.get(bucket);
    const hasChanged = !haveSameAccess(former, present);
    if (hasChanged && isPublicBucket(present, bucket)) {
      const detail = isPublicBucket(former, bucket) ? " by other rules than before" : "";
      run.note(`the bucket ${bucket} ${run.isDry ? "would become" : "becomes"} public${detail}`);
    }
    if (haveSameAccess(present, saved)) return;
    let difference = hasChanged
      ? "gets stricter access settings than the snapshot has"
      : "has other access settings than the snapshot";
    if (isPublicBucket(saved, bucket) && !isPublicBucket(present, bucket))
      difference = "is private, although it is public in the snapshot";
    const advice = `${ROLLBACK_OPTION}${isPartial ? " for the whole bucket" : ""} restores the saved access settings`;
    run.note(`${bucket} ${difference}; ${advice}`);
  }

  /**
   * Such a setting may be what caused the loss, and would then also delete what the restore of an older state brings
   * back.
   */
  private noteDeletingSettings(bucket: string, former: BucketSettings): void {
    const brought = describeDeletingSettings(this.states.cluster.get(bucket), former);
    if (brought.length === 0) return;
    this.run.note(
      `${bucket} gets its saved ${brought.join(" and ")}, which can delete restored objects too. ` +
        "If that caused the loss, remove it before you restore an older state",
    );
  }

  /** The restore of a prefix removes no setting, because the rest of the bucket may need it. */
  private noteUnsavedSettings(bucket: string, saved: BucketSettings): void {
    const unsaved = describeDeletingSettings(this.states.cluster.get(bucket), saved);
    if (unsaved.length === 0) return;
    this.run.note(
      `${bucket} keeps its ${unsaved.join(" and ")}, which the snapshot lacks, and which can delete restored objects; ` +
        "--replace for the whole bucket restores the saved settings",
    );
  }

  /**
   * Restores the record that the data came from MinIO. That record changes the S3 API for all buckets, so a partial
   * restore does not bring it into a cluster that is in use.
   */
  private async restoreOrigin(): Promise<void> {
    const { run } = this;
    const { cluster } = this.states;
    const isCarried = !run.options.place || !cluster.hasObjects;
    const effect = isCarried
      ? "CASK_MINIO_COMPAT defaults to true"
      : "its applications may need CASK_MINIO_COMPAT=true";
    run.note(`the data was taken over from MinIO, so ${effect}`);
    if (isCarried && !run.isDry) await run.sender.sendLine({ isFromMinio: true });
    cluster.isFromMinio = isCarried;
  }
}

interface AccessChange {
  readonly saved: BucketSettings;
  /** What the bucket had before this restore. */
  readonly former: BucketSettings;
  readonly isPartial: boolean;
}
