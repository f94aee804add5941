import { withTimeout } from "../../../core/async/deadlines.ts";
import type { StepResult } from "../../../core/async/worker.ts";
import type { Vector } from "../protocol/replication-protocol.ts";
import { catchingUp } from "../store/sqlite-file.ts";
import { MARK } from "../store/version-vectors.ts";
import { Chores, type ChoresOptions } from "./chores.ts";
import { confirmedBy, type Link } from "./link.ts";
import type { RoundStart } from "./members.ts";
import { Reconfiguration } from "./reconfiguration.ts";
import { RoundSchedule, type RoundScheduleOptions } from "./round-schedule.ts";

/** Rounds renew the leases. */
export const ROUND_EVERY_MS = 600;

/**
 * A member's metadata is complete after this many full rounds. With fewer, it could miss a row that moves from a node
 * not yet asked to one already asked.
 */
const COMPLETING_ROUNDS_COUNT = 3;

/** Series are retired when the version vector has this many more entries than there are nodes. */
const SPARE_SERIES_COUNT = 20;

export interface RoundsOptions extends RoundScheduleOptions, Pick<ChoresOptions, "settling"> {
  /** How many surplus series the version vector may have before they are retired. The default is SPARE_SERIES_COUNT. */
  readonly spareSeriesCount?: number | undefined;
}

/** Fetches from all nodes while there is a reason. A round is *full* when all have answered, or have handed over. */
export class Rounds {
  readonly reconfiguration: Reconfiguration;
  private readonly options: RoundsOptions;
  private readonly schedule: RoundSchedule;
  private readonly chores: Chores;
  /** `Members.seat` when the round began. */
  private seat = 0;
  private idleCount = 0;
  /** The round in progress, which lasts until all nodes have answered. */
  private round: (RoundStart & { readonly turn: number }) | undefined;
  private completingCount = 0;
  private retiredCount = 0;

  constructor(options: RoundsOptions) {
    this.options = options;
    this.reconfiguration = new Reconfiguration(options);
    this.schedule = new RoundSchedule(options, this.reconfiguration);
    this.chores = new Chores(options);
  }

  get isBusy(): boolean {
    return this.schedule.isBusy;
  }

  /** Called for each request of a client. */
  noteUse(): void {
    this.schedule.noteUse();
  }

  async step(): Promise<StepResult> {
    const { metastore, exchange, members, view, clock } = this.options;
    const begunMs = clock.nowMs();
    exchange.incoming.keepOnly((uuid) => Boolean(view().node(uuid)));
    if (metastore.backlog.isHalfApplied) {
      // A stopping node doesn't wait for the end. An error of the disk shows as one of this worker.
      await withTimeout(clock, ROUND_EVERY_MS, exchange.incoming.finishBacklog(), catchingUp);
    }
    this.chores.run();
    if (members.isLearner) await this.reconfiguration.fillVacancy();

    this.schedule.noticeVoters();
    if (this.schedule.isRoundDue()) {
      const isFull = await this.makeRound();
      if (isFull && !members.isComplete) return "busy";
    } else if (this.schedule.isFetchDue(begunMs)) {
      this.fetchFromNextPeer(begunMs);
    }
    return { afterMs: Math.max(0, begunMs + ROUND_EVERY_MS - clock.nowMs()) };
  }

  private fetchFromNextPeer(atMs: number): void {
    const { exchange, members } = this.options;
    const live = members.nodes.filter((node) => node.live).map(({ uuid }) => exchange.link(uuid));
    this.schedule.noteAsked(atMs);
    live[this.idleCount++ % live.length]?.fetch.run().catch(() => undefined); // gossip detects dead nodes
  }

  private async makeRound(): Promise<boolean> {
    const { metastore, exchange, members, settled, clock } = this.options;
    this.schedule.noteAsked(clock.nowMs());
    if (this.seat !== members.seat) {
      this.seat = members.seat;
      this.round = undefined;
      this.completingCount = 0;
    }
    this.round ??= { ...members.beginRound(), turn: exchange.turn + 1 };
    const { round } = this;
    const turn = exchange.turn + 1;
    const hasAnswered = () => exchange.all.every(({ answer }) => (answer?.turn ?? 0) >= turn);
    await exchange.fetchUntil(hasAnswered, ROUND_EVERY_MS);
    if (this.seat !== members.seat || !this.isFull(round.turn)) return false;
    this.round = undefined;
    if (this.reconfiguration.resignIfSurplus()) return true;
    const vector = metastore.table.versionVector();
    if (!members.isLearner) await members.endRound(round);
    const stable = this.stable();
    await settled.add(stable);
    await this.retireSeries(vector, stable);
    if (members.isComplete || this.seat !== members.seat || !(round.isListed || members.isLearner)) return true;
    const isUnused = metastore.table.greatestId() === null && Object.keys(metastore.table.purged()).length === 0;
    if (++this.completingCount < COMPLETING_ROUNDS_COUNT && !isUnused) return true;
    await members.markComplete();
    this.completingCount = 0;
    return true;
  }

  /** Only the node with the lowest UUID retires series, and only if all nodes run a version that understands it. */
  private async retireSeries(vector: Vector, stable: Vector): Promise<void> {
    const { metastore, exchange, members, settled, view, spareSeriesCount = SPARE_SERIES_COUNT } = this.options;
    settled.shorten();
    const stableSeries = Object.entries(stable).filter(([series, number]) => number === vector[series]);
    if (members.isLearner || stableSeries.length <= members.everyone.length + 1 + spareSeriesCount) return;
    if (exchange.all.some(({ uuid, answer }) => uuid <= view().self || !answer)) return;
    const mark = `${MARK}${members.incarnation}-${++this.retiredCount}`;
    await metastore.write("retire", mark, Object.fromEntries(stableSeries)).catch(() => undefined); // the disk may be full
  }

  private isFull(turn: number): boolean {
    const { exchange, members } = this.options;
    const counts = ({ answer }: Link) => answer?.knowsSame && answer.turn >= turn && answer.header.isSaved;
    const answered = exchange.all.filter(counts);
    const missing = exchange.all.filter((link) => !counts(link) && !this.hasHandedOver(link, answered));
    return members.areKnown && missing.length === 0;
  }

  /**
   * Whether a round can do without a former voter that has stopped.
   *
   * A voter that resigns may hold changes that it has confirmed, so each of the others counts it until it has answered
   * one more round. But its drain does not wait for a node that is down (`pendingResignation`), and afterwards it may
   * be switched off for good. The node that was down would then never make a full round again, and no other voter could
   * resign.
   *
   * That node gets the same changes from a successor instead. A complete voter has stopped counting the former one only
   * if it has its changes, even if it is new (`Members.resignedIn`), and this node has stored its answer in this round.
   */
  private hasHandedOver({ uuid }: Link, answered: readonly Link[]): boolean {
    const { members, view } = this.options;
    if (view().node(uuid)?.live) return false;
    return answered.some(({ answer }) => answer?.isComplete && members.isDroppedIn(answer.header, uuid));
  }

  /**
   * Returns the changes that all nodes had when they last answered. This node has stored those answers, so it also
   * has all that any node did without knowing these changes.
   */
  stable(): Vector {
    const { metastore, exchange, members } = this.options;
    const answers = exchange.everyone.map(({ answer }) => confirmedBy(answer));
    if (!members.isComplete || [...members.others, ...members.learners].some((uuid) => !this.options.view().node(uuid)))
      return {};
    const own = Object.entries(metastore.table.versionVector());
    return Object.fromEntries(
      own.map(([series, number]) => [series, Math.min(number, ...answers.map((vector) => vector[series] ?? 0))]),
    );
  }
}
