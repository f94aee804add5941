import type { Freshness, FreshnessOptions } from "./freshness.ts";
import type { Answer } from "./link.ts";
import { type Applicant, pickResigning, pickVoters } from "./voters.ts";

/** How long a draining voter waits for others to apply or to resign first. */
const HANDOVER_PATIENCE_MS = 20_000;

export interface ReconfigurationOptions extends FreshnessOptions {
  readonly freshness: Pick<Freshness, "pull">;
}

/**
 * Decides whether this node votes. Each node decides for itself: if they disagree, too many or too few vote for a
 * while.
 */
export class Reconfiguration {
  private readonly options: ReconfigurationOptions;
  /** Since when this draining node could resign, and who voted then. */
  private ready: { readonly voters: string; readonly sinceMs: number } | undefined;

  constructor(options: ReconfigurationOptions) {
    this.options = options;
  }

  get isWanted(): boolean {
    return this.wanted.includes(this.options.view().self);
  }

  /** Whether nodes are about to apply or to resign, or still count a former voter or its quorum. */
  get isChanging(): boolean {
    const { members, exchange, view } = this.options;
    // Fewer voters have a smaller majority, but writes wait for the former one until the next full round.
    if (members.needsMajority && members.toldQuorum > members.quorum) return true;
    const { voters } = members;
    const { wanted } = this;
    const isLeaving = (uuid: string) => members.learns(uuid) || !view().node(uuid) || view().node(uuid)?.draining;
    if (voters.some(isLeaving) || wanted.some((uuid) => !voters.includes(uuid) && view().node(uuid)?.live)) return true;
    const mayResign = exchange.all.every(({ answer }) => !answer || answer.header.allowsLearners);
    return mayResign && voters.some((uuid) => !wanted.includes(uuid));
  }

  /** Makes a learner a candidate. It must know who votes now, or it could found a second group of voters. */
  async fillVacancy(): Promise<void> {
    const { members, freshness } = this.options;
    if (!members.isLearner || !this.isWanted) return;
    const isInformed = (await freshness.pull("quorum")).length === 0 || (await freshness.pull("all")).length === 0;
    if (isInformed && members.isLearner && this.isWanted) members.changeSeat();
  }

  /** Must be called at the end of a full round. Returns whether this node has become a learner. */
  resignIfSurplus(): boolean {
    const { members, exchange, view } = this.options;
    if (members.isLearner || this.isWanted) {
      this.ready = undefined;
      return false;
    }
    const { draining } = view().ownNode;
    const accepts = (answer: Answer) => draining || answer.header.allowsLearners;
    if (!exchange.all.every(({ answer }) => answer && accepts(answer))) return false;
    if (members.isListed && !this.isNextToResign()) return false;
    members.changeSeat();
    return true;
  }

  /** The successors must be ready, and all voters must have stopped counting those that resigned before. */
  private isNextToResign(): boolean {
    const { members, exchange, view } = this.options;
    const { wanted } = this;
    const listed = [view().self, ...members.others];
    const agrees = (uuid: string) => {
      const { roles = {}, isComplete } = exchange.link(uuid).answer?.header ?? {};
      return isComplete && Object.keys(roles).every((each) => roles[each] === "candidate" || listed.includes(each));
    };
    const staying = members.others.filter((uuid) => !members.learns(uuid));
    if (!staying.every(agrees)) return false;
    if (view().ownNode.draining) {
      if (staying.filter((uuid) => !view().node(uuid)?.draining).length < members.writeQuorum) return false;
      if (this.hasWaitedFor(staying)) return true;
    }
    if (!wanted.every((uuid) => staying.includes(uuid))) return false;
    const resigning = pickResigning(
      this.applicants.filter(({ uuid }) => listed.includes(uuid)),
      wanted,
    );
    return resigning.includes(view().self);
  }

  private hasWaitedFor(staying: readonly string[]): boolean {
    const voters = staying.toSorted().join();
    const nowMs = this.options.clock.nowMs();
    if (this.ready?.voters !== voters) this.ready = { voters, sinceMs: nowMs };
    return nowMs >= this.ready.sinceMs + HANDOVER_PATIENCE_MS;
  }

  /** The nodes that should vote. A draining node never should: it may be switched off with all it has confirmed. */
  private get wanted(): string[] {
    const { members, view } = this.options;
    const staying = this.applicants.filter(({ uuid }) => !view().node(uuid)?.draining);
    return members.allowsLearners ? pickVoters(staying, members.writeQuorum) : staying.map(({ uuid }) => uuid);
  }

  /** Ranks present voters first, so that they keep their vote even while they are down. */
  private get applicants(): Applicant[] {
    const { members, view } = this.options;
    return [view().ownNode, ...members.everyone].map(({ uuid, zone, live }) => {
      const rank = members.learns(uuid) ? 2 + Number(!live) : Number(!members.lists(uuid));
      return { uuid, zone, rank };
    });
  }
}
