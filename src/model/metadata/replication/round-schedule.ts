import type { Freshness } from "./freshness.ts";
import type { Reconfiguration, ReconfigurationOptions } from "./reconfiguration.ts";
import type { Sync } from "./sync-state.ts";

/** A node makes rounds for this time after its start and after each request of a client. */
const BUSY_MS = 10_000;

/** An idle node fetches from one peer at this interval, so that metadata converges without client traffic. */
const IDLE_FETCH_EVERY_MS = 60_000;

/** A learner fetches from one voter at this interval, because uploads are not announced to it. */
const LEARNER_FETCH_EVERY_MS = 2_500;

/** An idle node asks all peers at this interval while it is cut off, behind, or unsure of the cluster time. */
const RETRY_EVERY_MS = 5_000;

export interface RoundScheduleOptions extends ReconfigurationOptions {
  readonly freshness: Pick<Freshness, "pull" | "isCutOff">;
  readonly sync: Sync;
}

/** Decides when a node fetches from all voters, and when from a single one. */
export class RoundSchedule {
  private readonly options: RoundScheduleOptions;
  private readonly reconfiguration: Pick<Reconfiguration, "isWanted">;
  private usedMs: number;
  private askedMs = Number.NEGATIVE_INFINITY;
  private liveVoters = "";

  constructor(options: RoundScheduleOptions, reconfiguration: Pick<Reconfiguration, "isWanted">) {
    this.options = options;
    this.reconfiguration = reconfiguration;
    this.usedMs = options.clock.nowMs();
  }

  get isBusy(): boolean {
    return this.options.clock.nowMs() < this.usedMs + BUSY_MS;
  }

  noteUse(): void {
    this.usedMs = this.options.clock.nowMs();
  }

  noteAsked(atMs: number): void {
    this.askedMs = atMs;
  }

  /** A change among the voters counts as use: one that is back may know more, and a draining one resigns. */
  noticeVoters(): void {
    const { members, view } = this.options;
    const voting = [view().ownNode, ...members.nodes].filter(({ uuid, live }) => live && !members.learns(uuid));
    const liveVoters = voting.map(({ uuid, draining }) => `${uuid} ${draining}`).join();
    if (liveVoters !== this.liveVoters) this.noteUse();
    this.liveVoters = liveVoters;
  }

  isRoundDue(): boolean {
    const { metastore, exchange, freshness, members, sync, clock } = this.options;
    if (sync.state === "starting" || !members.isComplete) return true;
    const isUnsure = () => metastore.clock.newMs() === null || exchange.incoming.mayBeNewer() || freshness.isCutOff;
    if (members.isLearner) return clock.nowMs() >= this.askedMs + LEARNER_FETCH_EVERY_MS && isUnsure();
    if (this.isBusy) return true;
    const isWaiting = members.needsRound || isUnsure() || !this.reconfiguration.isWanted;
    if (isWaiting) return clock.nowMs() >= this.askedMs + RETRY_EVERY_MS;
    // A peer may have raised its quorum since the last round, and only another round raises the least quorum. If that
    // peer stopped first, this node would have to assume that it holds changes alone.
    return members.leastQuorum < members.quorum && clock.nowMs() >= this.askedMs + IDLE_FETCH_EVERY_MS;
  }

  /** For a node that makes no round. */
  isFetchDue(atMs: number): boolean {
    return atMs >= this.askedMs + (this.options.members.isLearner ? LEARNER_FETCH_EVERY_MS : IDLE_FETCH_EVERY_MS);
  }
}
