import { SharedRun } from "../../../core/async/shared-run.ts";
import { canPullWithout, type PullScope } from "../quorums.ts";
import type { Delegation } from "./delegation.ts";
import { type Exchange, type ExchangeOptions, OLD_COPY_WAIT_MS } from "./exchange.ts";
import type { Link } from "./link.ts";

/** Time for a member to send its changes before it counts as silent. */
export const PATIENCE_MS = 2_000;

/** The shorter timeout of a node that has just failed to reach a quorum. */
const CUT_OFF_PATIENCE_MS = 100;

/** The normal timeout applies again this long after the last failure. */
const CUT_OFF_MS = 60_000;

export interface FreshnessOptions extends ExchangeOptions {
  readonly exchange: Exchange;
  readonly delegation: Delegation;
}

/** Whether a node has answered in the way that the caller needs. */
type HasAnswered = (link: Link) => boolean;

/**
 * The read barrier. It makes this node *current*: the node then has every change that was *settled* beforehand, that
 * is, confirmed widely enough to be acknowledged. A fetch that began before the barrier may have missed such a change,
 * so only later ones count: `SharedRun` and the *turn* of an answer see to that.
 *
 * The promise ends where no node can know better: if all holders of a change have lost it (see `lacking`), or if this
 * node, or a peer whose answer it counts, is an old copy that does not know it. Such a node passes for complete until
 * it meets a peer that has one of its later changes (see `Doubt`).
 */
export class Freshness {
  /** When the last successful `pull("keys")` as a voter began. It stays valid if the node resigns. */
  iamPulledMs = Number.NEGATIVE_INFINITY;
  private readonly options: FreshnessOptions;
  private readonly fetching = new SharedRun(() => this.fetchFromEnough());
  private failedMs = Number.NEGATIVE_INFINITY;
  private hasWaitedForAll = false;

  constructor(options: FreshnessOptions) {
    this.options = options;
  }

  /**
   * True if reads need no request to peers, because no change can be settled without this node. Either the others are
   * too few for a quorum, or each has given it a lease. `Link` says why a lease is safe. It comes only with an answer
   * that has brought all of that peer's changes, including any that this node had lost.
   */
  get isCurrent(): boolean {
    const { members, exchange } = this.options;
    if (!members.isComplete || !members.areKnown || members.isLearner) return false;
    const { others } = members;
    if (others.length < members.leastQuorum) return !this.awaitsFirstAnswers && !exchange.doubt.isOpen;
    const isLeased = (uuid: string) => exchange.link(uuid).isLeased;
    return !exchange.hasLeft && others.every(isLeased) && members.nodes.every(({ uuid }) => isLeased(uuid));
  }

  /**
   * A node that can read alone still asks its peers once after starting: only they can tell that its data is old. It
   * waits for no longer than OLD_COPY_WAIT_MS, or it could never start beside a dead peer.
   */
  private get awaitsFirstAnswers(): boolean {
    const { members, exchange } = this.options;
    if (this.hasWaitedForAll || members.isLearner || members.others.length >= members.leastQuorum) return false;
    return exchange.all.some(({ answer }) => !answer);
  }

  /** True if the last attempt failed, and too few members have answered since. */
  get isCutOff(): boolean {
    if (this.options.clock.nowMs() > this.failedMs + CUT_OFF_MS) return false;
    const hasAnswered = (link: Link) => link.hasAnsweredLately || link.answeredMs > this.failedMs;
    if (this.lacking("quorum", hasAnswered).length > 0) return true;
    this.failedMs = Number.NEGATIVE_INFINITY;
    return false;
  }

  get patienceMs(): number {
    return this.isCutOff ? CUT_OFF_PATIENCE_MS : PATIENCE_MS;
  }

  /** Resolves with the silent nodes that may have newer changes. An empty result means that this node is current. */
  async readBarrier(): Promise<readonly string[]> {
    return this.isCurrent ? [] : this.fetching.run();
  }

  /**
   * Must follow a `readBarrier` on which an answer rests, and resolves like one. A peer that may be an old copy can
   * lack the same writes as this node, so the two are no read quorum. A plain upload does without this: it replaces
   * whatever was there, and the doubt may stem from a mere power cut.
   */
  async withoutDoubters(): Promise<readonly string[]> {
    const isSure = ({ isInDoubt }: Link) => !isInDoubt;
    return this.options.exchange.all.every(isSure) ? [] : this.pull("quorum", isSure);
  }

  private async fetchFromEnough(): Promise<readonly string[]> {
    if (this.awaitsFirstAnswers) {
      await this.options.exchange.fetchUntil(() => !this.awaitsFirstAnswers, OLD_COPY_WAIT_MS);
      this.hasWaitedForAll = true;
    }
    let silent = await this.pull("quorum");
    if (silent.length > 0 && (await this.outlastsRemoved(silent.length))) silent = await this.pull("quorum");
    this.failedMs = silent.length > 0 ? this.options.clock.nowMs() : Number.NEGATIVE_INFINITY;
    return silent;
  }

  /** If only removed members are silent, the next full round drops them. Returns whether it did so in time. */
  private async outlastsRemoved(silentCount: number): Promise<boolean> {
    const { members, view, clock } = this.options;
    const removedCount = () => members.others.filter((uuid) => !view().node(uuid)).length;
    if (members.delegates || silentCount !== removedCount()) return false;
    const endMs = clock.nowMs() + this.patienceMs;
    while (removedCount() > 0 && clock.nowMs() < endMs) await clock.sleep(CUT_OFF_PATIENCE_MS);
    return removedCount() === 0;
  }

  /** Fetches from all nodes until enough have answered, ignoring leases. On failure, resolves with the silent ones. */
  async pull(scope: PullScope, counts: HasAnswered = () => true): Promise<readonly string[]> {
    const { members, delegation } = this.options;
    const patienceMs = scope === "quorum" || scope === "deciding" ? this.patienceMs : PATIENCE_MS;
    if (scope === "all" || !members.delegates) {
      const { seat } = members;
      const begunMs = this.options.clock.nowMs();
      const silent = await this.count(scope, counts, patienceMs);
      const isValid = seat === members.seat && !members.delegates;
      if (isValid && scope === "keys" && silent.length === 0) this.iamPulledMs = begunMs;
      if (isValid || scope === "all") return silent;
    }
    if (await delegation.readBarrier(patienceMs)) return [];
    return [`most of the voters (${members.nodes.map(({ baseUrl }) => baseUrl).join(", ")})`];
  }

  private async count(scope: PullScope, counts: HasAnswered, patienceMs: number): Promise<readonly string[]> {
    const { exchange, clock, members } = this.options;
    let silent = this.lacking(scope, () => false);
    if (silent.length === 0) return silent;
    const isDone = (turn: number) => {
      silent = this.lacking(scope, (link) => (link.answer?.turn ?? 0) >= turn && counts(link));
      return silent.length === 0;
    };
    const begunMs = clock.nowMs();
    const nodesCount = members.nodes.length;
    if (await exchange.fetchUntil(isDone, patienceMs, this.linksFor(scope), exchange.lenientClock)) return [];
    // If this process was suspended, the timeout fired before it could read the answers that had arrived.
    const wasSuspended = clock.nowMs() > begunMs + patienceMs + PATIENCE_MS / 2;
    if (wasSuspended || members.nodes.length > nodesCount)
      await exchange.fetchUntil(isDone, patienceMs, this.linksFor(scope));
    return silent;
  }

  /**
   * Returns the nodes whose answer is still needed for the scope. An empty result means success, for one of two
   * reasons.
   *
   * **Enough have answered.** Each settled change is on at least `leastQuorum` members. If fewer than that are unheard,
   * one of its holders has answered, and this node has stored that answer. That assumes that a complete member
   * still has what it has confirmed, which an unnoticed old copy does not.
   *
   * **Everybody has answered.** Too many answers may then still come from incomplete nodes, as after the loss of
   * several disks. But each has sent all that it has, so a change that is missing now exists nowhere, and waiting would
   * not bring it back. That also holds for this node if it may be an old copy: the doubt lasts only until the peer that
   * has raised it answers, and that answer brings the changes that this node had lost.
   */
  lacking(scope: PullScope, hasAnswered: HasAnswered): string[] {
    const { members, exchange, view } = this.options;
    if (!members.areKnown) return ["the members that this node has not contacted yet"];
    const ofMembers = scope === "all" ? [] : members.others.map((uuid) => exchange.link(uuid));
    if (this.haveEnoughAnswered(scope, ofMembers, hasAnswered)) return [];

    // A removed member is in no view, and a candidate is no member, but "everybody" includes both.
    const everybody = new Set([...ofMembers, ...this.linksFor(scope)]);
    const unanswered = [...everybody].filter((link) => !hasAnswered(link));
    const hasEverybodyAnswered = unanswered.length === 0;
    if (hasEverybodyAnswered) return [];
    return unanswered.map(({ uuid }) => view().node(uuid)?.baseUrl ?? `the removed node ${uuid}`);
  }

  /**
   * Counts each node that may have confirmed a change, and of which this node can't be sure to have heard that change.
   */
  private haveEnoughAnswered(scope: PullScope, ofMembers: readonly Link[], hasAnswered: HasAnswered): boolean {
    const { members, exchange } = this.options;
    // An incomplete member may have lost what it had confirmed, so its answer is worth no more than silence.
    const unheard = ofMembers.filter((link) => !hasAnswered(link) || !link.answer?.isComplete);
    // An incomplete node can't rely on its own list of members. It needs that of a complete one.
    if (!members.isComplete && unheard.length === ofMembers.length) return false;

    const isUnheardItself = members.isListed && (!members.isComplete || exchange.doubt.isOpen);
    // A new node has never met a member that was just removed. A complete one has what that member confirmed.
    const unlisted = members.isComplete ? [] : ofMembers.flatMap(({ answer }) => members.unlistedIn(answer?.header));
    const unheardCount = unheard.length + Number(isUnheardItself) + new Set(unlisted).size;
    return canPullWithout(unheardCount, scope, { voterCount: members.count, leastQuorum: members.leastQuorum });
  }

  private linksFor(scope: PullScope): Link[] {
    return scope === "all" ? this.options.exchange.everyone : this.options.exchange.all;
  }
}
