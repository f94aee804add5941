import type { PruningState } from "../../../api/schemas/continuous-backup.ts";
import type { BackupSetting } from "../../../config/backup-setting.ts";
import { messageOf } from "../../../core/errors.ts";
import { formatCount } from "../../../core/format.ts";
import { DAY_MS } from "../../../core/limits.ts";
import { type RemovalOptions, removeOld } from "../pruning/keep.ts";
import { MIN_AGE_MS } from "../pruning/retention.ts";
import { snapshotMs } from "../snapshot.ts";
import type { CatalogEntry } from "../snapshots/catalog.ts";
import { lastLoss } from "../snapshots/losses.ts";
import { withAdviceIfFull } from "../targets/full-target.ts";
import type { RoundContext } from "./change-writer.ts";
import { Chore } from "./chore.ts";

const HOUR_MS = 3_600_000;
const WARN_AFTER_MS = 2 * DAY_MS;
const REASON_MAX_CHARS = 500;
const UNFINISHED = "the last attempt has not finished";

export interface PrunerOptions extends Pick<BackupSetting, "keep" | "isDefaultKeep"> {
  /** Returns the advice to accept a loss. */
  readonly acceptAdvice: () => string;
}

/** Prunes once a day, and knows for how long that has not succeeded. */
export class Pruner {
  readonly chore = new Chore();
  private readonly options: PrunerOptions;
  private state: PruningState | undefined;
  /** The newest snapshot at the last attempt, and when that began. */
  private attempt: { readonly after: string; readonly startedMs: number } | undefined;

  constructor(options: PrunerOptions) {
    this.options = options;
  }

  /** Goes on from what an earlier process has reported. */
  resume(state: PruningState | undefined): void {
    this.state ??= state;
  }

  /** Returns what the next process needs to know, should this one end now. */
  report(): PruningState | undefined {
    const { state, attempt, chore } = this;
    if (!chore.running || !attempt) return state;
    return { succeededMs: state?.succeededMs ?? attempt.startedMs, obstacle: state?.obstacle ?? UNFINISHED };
  }

  /** A server that was switched off for days gets no warning before it has tried. */
  warning(nowMs: number): string | null {
    const isStuck = this.attempt && nowMs - this.attempt.startedMs >= WARN_AFTER_MS;
    const state = isStuck ? this.report() : this.state;
    // A time in the future comes from a clock that was ahead, and must not hide a failure.
    if (!state?.obstacle || Math.abs(nowMs - state.succeededMs) < WARN_AFTER_MS) return null;
    return `pruning has not succeeded for two days or more, so the target grows: ${state.obstacle}`;
  }

  /** `own`: the cluster's snapshots, the oldest first. */
  async startIfDue(round: RoundContext, own: readonly CatalogEntry[], options: RemovalOptions): Promise<void> {
    const { clock } = round;
    const newest = own.at(-1);
    if (!newest || this.chore.running) return;
    const firstDueMs = MIN_AGE_MS + own.reduce((ms, { name }) => Math.min(ms, snapshotMs(name)), Infinity);
    if (snapshotMs(newest.name) < firstDueMs) {
      this.state = { succeededMs: clock.wallMs(), obstacle: null }; // nothing is old enough yet
      return;
    }
    // A new snapshot may have removed the obstacle, as one that accepts a loss does.
    const mayBeFree = this.state?.obstacle && newest.name !== this.attempt?.after;
    if (!mayBeFree && !this.chore.isDue(clock)) return;
    this.attempt = { after: newest.name, startedMs: clock.wallMs() };
    await this.chore.start(clock, async () => {
      const obstacle = await this.prune(round, own, { ...options, after: newest.name });
      // Without a record of any success, the wait began when the oldest snapshot could first have been pruned.
      const succeededMs = obstacle === null ? clock.wallMs() : (this.state?.succeededMs ?? firstDueMs);
      this.state = { succeededMs, obstacle };
    });
  }

  /** Returns why old states stay, or null. */
  private async prune(
    round: RoundContext,
    own: readonly CatalogEntry[],
    options: RemovalOptions,
  ): Promise<string | null> {
    const { target, shared, clock, signal, onNote } = round;
    try {
      const { keep, isDefaultKeep: onlyContinuous } = this.options;
      const removed = await removeOld(target, keep, { ...options, onlyContinuous, shared, clock, signal, onNote });
      onNote(
        `removed ${formatCount(removed.snapshots, "old snapshot")} and ${formatCount(removed.contents, "content")}`,
      );
      this.chore.postpone(clock, options.keepsUnnamed ? HOUR_MS : DAY_MS);
    } catch (error) {
      const reason = messageOf(withAdviceIfFull(error, "keep="));
      onNote(`old snapshots stay: ${reason}`);
      this.chore.postpone(clock, HOUR_MS);
      return reason.slice(0, REASON_MAX_CHARS);
    }
    const loss = lastLoss(own);
    if (!loss) return null;
    return `all states up to ${loss.name} stay, because that snapshot showed a loss. If you need nothing more from them, ${this.options.acceptAdvice()}`;
  }
}
