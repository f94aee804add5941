import { crc32 } from "node:zlib";
import { untilAny } from "../../../core/async/deadlines.ts";
import { failureDomainOf } from "../../../dht/placement/failure-domains.ts";
import type { Exchange, ExchangeOptions } from "./exchange.ts";
import { type Link, UNRESPONSIVE_MS } from "./link.ts";

/** Retry interval after all voters have refused while some are still completing their metadata. */
const RETRY_MS = 200;

/** A learner that has turned to a voter elsewhere tries one in its own failure domain again at this interval. */
const NEAR_RETRY_MS = 10_000;

/** The order in which voters are asked, lowest first. A voter is near if it is in this node's failure domain. */
const RANK = { preferred: 0, near: 1, preferredWhileTryingNear: 2, far: 3, unhealthy: 4 } as const;

export interface DelegationOptions extends ExchangeOptions {
  readonly exchange: Exchange;
  /** Whether clients use this node. */
  readonly isBusy: () => boolean;
}

/** Delegates quorum reads and writes to one voter, so that this node need not know exactly who votes. */
export class Delegation {
  /** When the last successful read barrier began. */
  currentMs = Number.NEGATIVE_INFINITY;
  private readonly options: DelegationOptions;
  /** The voter that last served a request successfully. */
  private preferred: Link | undefined;
  private triedNearMs = Number.NEGATIVE_INFINITY;

  constructor(options: DelegationOptions) {
    this.options = options;
  }

  /** Whether the preferred voter has recently reported that it reaches a quorum. */
  get canSettle(): boolean {
    const { preferred } = this;
    if (!preferred?.hasAnsweredLately || !preferred.isComplete) return false;
    const reachedPeerCount = Object.values(preferred.answers).filter(Boolean).length;
    return reachedPeerCount + 1 >= this.options.members.quorum; // the voter itself counts too
  }

  /** Returns whether this node now has each change that was settled before the call. */
  async readBarrier(patienceMs: number): Promise<boolean> {
    const { exchange, clock } = this.options;
    // `turn` is a logical clock. It tells fetches that began after this call from earlier ones, which may miss changes.
    const turn = ++exchange.turn;
    const askedMs = clock.nowMs();
    return this.askVoters(patienceMs, async (link) => {
      // Have the voter run a read barrier of its own before it sends its changes.
      link.wantsCurrent = this.options.isBusy() ? "often" : "once";
      await link.fetch.run();
      if (link.currentTurn < turn) return false;
      this.currentMs = Math.max(this.currentMs, askedMs);
      return true;
    });
  }

  /** Returns how many voters have the rows of this node, or 0 if they may not be settled. */
  async settle(patienceMs: number): Promise<number> {
    let copies = 0;
    await this.askVoters(patienceMs, async (link) => {
      const { settledCopies = 0 } = await link.settle.run();
      copies = Math.max(copies, settledCopies);
      return settledCopies > 0;
    });
    return copies;
  }

  /**
   * Returns whether `ask` succeeded for some voter. A voter whose metadata is incomplete may succeed a moment later, so
   * this retries while there is such a voter, all voters respond, and time is left.
   */
  private async askVoters(patienceMs: number, ask: (link: Link) => Promise<boolean>): Promise<boolean> {
    const { exchange, clock } = this.options;
    const endMs = clock.nowMs() + patienceMs;
    for (;;) {
      const isAnyIncomplete = exchange.all.some((link) => !link.isComplete);
      if (await this.askInTurn(endMs, ask)) return true;
      if (!isAnyIncomplete || clock.nowMs() >= endMs) return false;
      if (!exchange.all.every((link) => link.hasAnsweredLately)) return false;
      await clock.sleep(RETRY_MS);
    }
  }

  /** Hedges the request: asks the next voter as soon as one refuses or is slow. The first success counts. */
  private async askInTurn(endMs: number, ask: (link: Link) => Promise<boolean>): Promise<boolean> {
    const { clock } = this.options;
    const asked: Promise<void>[] = [];
    let hasAnySucceeded = false;
    for (const voter of this.ordered()) {
      let hasEnded = false;
      const onAnswer = (isSuccess: boolean) => {
        if (isSuccess && !hasAnySucceeded) this.preferred = voter;
        hasAnySucceeded ||= isSuccess;
        hasEnded = true;
      };
      asked.push(ask(voter).then(onAnswer, () => onAnswer(false)));
      const waitMs = Math.min(UNRESPONSIVE_MS, Math.max(0, endMs - clock.nowMs()) / 4);
      await untilAny(clock, waitMs, asked, () => hasAnySucceeded || hasEnded);
      if (hasAnySucceeded) return true;
    }
    return untilAny(
      this.options.exchange.lenientClock,
      Math.max(0, endMs - clock.nowMs()),
      asked,
      () => hasAnySucceeded,
    );
  }

  /**
   * Returns the voters in the order in which to ask them. Healthy ones come first, and among them the near ones, so
   * that a slow machine does not slow down the learners on other machines. Among voters of equal rank, each learner
   * starts at a different one, to spread the load.
   */
  private ordered(): Link[] {
    const { exchange, clock } = this.options;
    const { all } = exchange;
    const view = this.options.view();
    const first = crc32(view.self) % all.length;
    const triesNear = clock.nowMs() >= this.triedNearMs + NEAR_RETRY_MS;
    if (triesNear) this.triedNearMs = clock.nowMs();
    const rank = (link: Link) => {
      const node = view.node(link.uuid);
      if (!node || link.isUnresponsive || link.failure !== undefined || !link.isComplete) return RANK.unhealthy;
      const isNear = failureDomainOf(node) === failureDomainOf(view.ownNode);
      if (link === this.preferred) return isNear || !triesNear ? RANK.preferred : RANK.preferredWhileTryingNear;
      return isNear ? RANK.near : RANK.far;
    };
    return [...all.slice(first), ...all.slice(0, first)].sort((a, b) => rank(a) - rank(b));
  }
}
