import { crc32 } from "node:zlib";
import { untilAny } from "../../core/async/deadlines.ts";
import { failureDomainOf } from "../../placement/failure-domains.ts";
import type { Exchange, ExchangeOptions } from "./exchange.ts";
import { DOUBT_MS, type Link } from "./link.ts";

/** Retry interval after all voters have refused while some are still completing their metadata. */
const RETRY_MS = 200;

/** A learner that has turned to a voter elsewhere tries one in its own failure domain again at this interval. */
const NEAR_RETRY_MS = 10_000;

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
    return Object.values(preferred.answers).filter(Boolean).length + 1 >= this.options.members.quorum;
  }

  /** Returns whether this node now has each change that was settled before the call. */
  async readBarrier(patienceMs: number): Promise<boolean> {
    const { exchange, clock } = this.options;
    const turn = ++exchange.turn;
    const askedMs = clock.nowMs();
    return this.askVoters(patienceMs, async (link) => {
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

  private async askVoters(patienceMs: number, ask: (link: Link) => Promise<boolean>): Promise<boolean> {
    const { exchange, clock } = this.options;
    const endMs = clock.nowMs() + patienceMs;
    for (;;) {
      const isBeginning = exchange.all.some((link) => !link.isComplete);
      if (await this.askInTurn(endMs, ask)) return true;
      if (!isBeginning || clock.nowMs() >= endMs || !exchange.all.every((link) => link.hasAnsweredLately)) return false;
      await clock.sleep(RETRY_MS);
    }
  }

  /** Hedges the request: asks the next voter as soon as one refuses or is slow. The first success counts. */
  private async askInTurn(endMs: number, ask: (link: Link) => Promise<boolean>): Promise<boolean> {
    const { clock } = this.options;
    const asked: Promise<void>[] = [];
    let isDone = false;
    for (const voter of this.ordered()) {
      let hasEnded = false;
      const note = (isGood: boolean) => {
        if (isGood && !isDone) this.preferred = voter;
        isDone ||= isGood;
        hasEnded = true;
      };
      asked.push(ask(voter).then(note, () => note(false)));
      const waitMs = Math.min(DOUBT_MS, Math.max(0, endMs - clock.nowMs()) / 4);
      await untilAny(clock, waitMs, asked, () => isDone || hasEnded);
      if (isDone) return true;
    }
    return untilAny(this.options.exchange.lenientClock, Math.max(0, endMs - clock.nowMs()), asked, () => isDone);
  }

  /**
   * Healthy voters come first, and among them those nearby: a slow machine must not slow down the learners of others.
   * Each learner starts at a different one, to spread the load.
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
      if (!node || link.isDoubtful || link.failure !== undefined || !link.isComplete) return 4;
      const isNear = failureDomainOf(node) === failureDomainOf(view.ownNode);
      if (link === this.preferred) return isNear || !triesNear ? 0 : 2;
      return isNear ? 1 : 3;
    };
    return [...all.slice(first), ...all.slice(0, first)].sort((a, b) => rank(a) - rank(b));
  }
}
