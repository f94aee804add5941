import type {
  ContinuousBackupStatus,
  PruningState,
  RoundResult,
  Unsent,
} from "../../../api/schemas/continuous-backup.ts";
import { type BackupSetting, targetLabel } from "../../../config/backup-setting.ts";
import { Succession } from "../../../core/async/succession.ts";
import { messageOf } from "../../../core/errors.ts";
import type { MetadataServices } from "../../../model/metadata/replication/replicator.ts";
import { hasSeenKey, isOverdueForDaily, keyOf, PROGRESS, type Progress, statusOf } from "./progress.ts";

/** The runner renews its record at least once in each interval, within these limits. */
const RENEW_MIN_MS = 3_000;
const RENEW_MAX_MS = 60_000;
/** The next node takes over from a runner that is silent or failing for this many renewals. */
const STALLED_RENEWALS_COUNT = 3;
/** The pause after a failed round doubles up to this many intervals, because each attempt may waste bandwidth. */
const PAUSE_MAX_INTERVALS_COUNT = 4;
const ERROR_MAX_CHARS = 1_000;

/** Carries out rounds, one at a time. */
export interface Runner {
  readonly unsent?: Unsent | undefined;
  round(isNewTarget: boolean, pruning?: PruningState): Promise<RoundResult>;
  /** Interrupts a running round, and forgets the earlier ones. */
  stop(): Promise<void>;
}

export interface SchedulerOptions extends Omit<MetadataServices, "random"> {
  readonly setting: BackupSetting;
  /** Whether this node has CASK_BACKUP_PASSWORD. */
  readonly hasPassword: boolean;
  /** This node's address, for the status. */
  readonly url: string;
  readonly runner: Runner;
  /** Called once this node has the newest metadata. If it rejects, the round fails without touching the target. */
  readonly beforeRound: () => Promise<void>;
}

/**
 * Decides whether this node runs the continuous backup, starts its rounds, and records their results.
 *
 * Two runners at once do no harm: they only write independent chains of change files.
 */
export class BackupScheduler {
  private readonly options: SchedulerOptions;
  private readonly target: string;
  private readonly startedMs: number;
  private readonly renewMs: number;
  /** What this node knows while it is the runner. On a full disk, it is ahead of the record. */
  private own: Progress | undefined;
  private round: Promise<void> | undefined;
  /** Whether the last attempt to fetch the record from the peers has failed. */
  private isOutOfTouch = false;
  private nextRoundMs = 0;
  private pauseIntervalsCount = 1;
  private nextRenewalMs = 0;
  private readonly succession: Succession;

  constructor(options: SchedulerOptions) {
    const { setting, clock } = options;
    this.options = options;
    this.target = targetLabel(setting.target, setting.endpoint);
    this.startedMs = clock.wallMs();
    this.renewMs = Math.min(Math.max(setting.everyMs, RENEW_MIN_MS), RENEW_MAX_MS);
    this.succession = new Succession(clock, STALLED_RENEWALS_COUNT * this.renewMs);
  }

  status(): ContinuousBackupStatus {
    const { runner, metastore, hasPassword } = this.options;
    const progress = this.own ? { ...this.own, unsent: runner.unsent } : this.stored();
    // Until a round has recorded it, this node's setting tells, unless rounds fail: the password may not fit the
    // target.
    const isEncrypted = progress.isEncrypted ?? (progress.isFailing ? undefined : hasPassword);
    return statusOf({ ...progress, isEncrypted }, metastore.clock.wallMs());
  }

  /** Whether the last round, on whichever node, has succeeded with the target's key file. */
  hasSeenKey(): boolean {
    return hasSeenKey(this.own ?? this.stored());
  }

  /** Must be called several times in each interval. It never waits for the target. */
  async step(): Promise<void> {
    const { clock } = this.options;
    // A failed attempt makes the node report itself as cut off, so it is repeated even if it is now another node's
    // turn.
    if (this.isOutOfTouch) await this.fetchRecord();
    if (!this.isOwnTurn()) return this.stop();
    if (!this.own && !(await this.takeOver())) return;
    if (!this.round && clock.nowMs() >= this.nextRoundMs) {
      this.round = this.runRound().finally(() => {
        this.round = undefined;
      });
    } else if (clock.nowMs() >= this.nextRenewalMs) {
      await this.record({});
    }
  }

  async stop(): Promise<void> {
    if (!this.own) return;
    this.own = undefined;
    await this.options.runner.stop();
    await this.round;
  }

  private stored(): Progress {
    const { metastore, setting } = this.options;
    const record = metastore.records.get(PROGRESS, keyOf(this.target));
    if (record.state === "present") return record.value.progress;
    return {
      target: this.target,
      everyMs: setting.everyMs,
      sinceMs: this.startedMs,
      runner: null,
      renewedMs: 0,
      isFailing: false,
      isNewTarget: record.state === "absent",
      savedUntilMs: null,
      blobsSavedUntilMs: null,
      error: null,
    };
  }

  private isOwnTurn(): boolean {
    const { self, nodes } = this.options.view();
    const { runner, isFailing, renewedMs } = this.stored();
    const peers = nodes.flatMap(({ uuid, live }) => (live && uuid !== self ? uuid : []));
    const signOfLife = isFailing ? undefined : renewedMs;
    return this.succession.isOwnTurn({ self, peers, holder: runner?.uuid ?? "", signOfLife });
  }

  /** Returns false if this node may lack the newest record. It could then mistake an unmounted target for a new one. */
  private async takeOver(): Promise<boolean> {
    const { replicator, view, setting, url, log } = this.options;
    await this.fetchRecord();
    if (this.isOutOfTouch || !replicator.provides("completeCopy") || !this.isOwnTurn()) return false;
    log.info({}, `this node runs the backup to ${this.target}`);
    this.own = this.stored();
    this.nextRoundMs = 0;
    const runner = { uuid: view().self, url };
    await this.record({ runner, everyMs: setting.everyMs, isFailing: false, hasSeenKey: false });
    return true;
  }

  private async fetchRecord(): Promise<void> {
    const silent = await this.options.replicator.pull("quorum");
    this.isOutOfTouch = silent.length > 0;
  }

  private async runRound(): Promise<void> {
    const { runner, setting, hasPassword, metastore, clock } = this.options;
    const before = this.own;
    if (!before) return;
    this.nextRoundMs = clock.nowMs() + setting.everyMs;
    try {
      await this.options.beforeRound();
      if (!this.own) return; // stopped meanwhile
      const result = await runner.round(before.isNewTarget, before.pruning);
      const { savedUntilMs, blobsSavedUntilMs, snapshotMs, problem, hasLoss, pruning } = result;
      this.pauseIntervalsCount = 1;
      await this.recordRound(problem, {
        isFailing: false,
        isNewTarget: false,
        isEncrypted: hasPassword,
        hasSeenKey: hasPassword,
        hasLoss,
        pruning,
        savedUntilMs: savedUntilMs ?? before.savedUntilMs,
        blobsSavedUntilMs: blobsSavedUntilMs ?? before.blobsSavedUntilMs,
        isSnapshotOverdue: isOverdueForDaily(before, snapshotMs, metastore.clock.wallMs()),
      });
    } catch (error) {
      // Even a round that took long to fail is followed by a pause, so that retries never keep the node busy.
      this.nextRoundMs = clock.nowMs() + Math.min(this.pauseIntervalsCount * setting.everyMs, RENEW_MAX_MS);
      this.pauseIntervalsCount = Math.min(2 * this.pauseIntervalsCount, PAUSE_MAX_INTERVALS_COUNT);
      await this.recordRound(messageOf(error), { isFailing: true, hasSeenKey: false });
    }
  }

  /** Records the end of a round, unless another node has taken over meanwhile. Logs only what has changed. */
  private async recordRound(problem: string | null, change: Partial<Progress>): Promise<void> {
    const { log } = this.options;
    if (!this.own || !this.isOwnTurn()) return;
    const error = problem?.slice(0, ERROR_MAX_CHARS) ?? null;
    if (error !== null && error !== this.own.error)
      log.warn({}, `the backup to ${this.target} has a problem: ${error}`);
    if (error === null && this.own.error !== null) log.info({}, `the backup to ${this.target} works again`);
    await this.record({ ...change, error });
  }

  /** Needs no quorum and never rejects, because a backup matters most while nodes are down or disks are full. */
  private async record(change: Partial<Progress>): Promise<void> {
    const { runner, metastore, replicator, clock, log } = this.options;
    if (!this.own) return;
    const progress = { ...this.own, ...change, unsent: runner.unsent, renewedMs: metastore.clock.wallMs() };
    this.own = progress;
    // The margin lets the end of the next round serve as the renewal.
    this.nextRenewalMs = clock.nowMs() + 1.5 * this.renewMs;
    const store = () => metastore.records.put(PROGRESS, keyOf(this.target), { progress });
    await replicator.write({ needs: "nothing", quorum: 1, store }).catch((error: unknown) => {
      log.warn({ err: error }, `could not record the progress of the backup, which continues: ${messageOf(error)}`);
    });
  }
}
