import type { Clock } from "../../core/async/clock.ts";
import { type Currency, PATIENCE_MS } from "./currency.ts";
import type { Exchange } from "./exchange.ts";
import type { Link } from "./link.ts";
import type { Members } from "./members.ts";

export interface MajorityOptions {
  readonly exchange: Exchange;
  readonly members: Members;
  readonly currency: Currency;
  readonly clock: Clock;
}

/**
 * For what needs a majority whatever the quorum is: stored access keys (decision 098), and ending files by the
 * rules of their buckets.
 */
export class Majority {
  private readonly options: MajorityOptions;

  constructor(options: MajorityOptions) {
    this.options = options;
  }

  /** Whether this node has all changes that were written with the quorum `majority` more than `ms` ago. */
  wasHeardWithin(ms: number): boolean {
    const sinceMs = this.options.clock.nowMs() - ms;
    return this.areEnough(({ answer }) => answer !== undefined && answer.askedMs > sinceMs);
  }

  /** Fetches until this node has all of those changes. Resolves with false if too few respond. */
  async hear(): Promise<boolean> {
    const isDone = (turn: number) => this.areEnough(({ answer }) => (answer?.turn ?? 0) >= turn);
    return this.areEnough(() => false) || this.options.exchange.fetchUntil(isDone, PATIENCE_MS);
  }

  /** Resolves with whether more than half of the members have sent their changes. */
  fetch(): Promise<boolean> {
    const { members, currency, exchange } = this.options;
    const silent = (turn: number) =>
      currency.lacking(({ answer }) => (answer?.turn ?? 0) >= turn, members.count - members.majority + 1);
    return exchange.fetchUntil((turn) => silent(turn).length === 0, PATIENCE_MS);
  }

  /** Whether gossip says that more than half of the nodes run. */
  get isLive(): boolean {
    const { nodes, areKnown } = this.options.members;
    return areKnown && 2 * (nodes.filter(({ live }) => live).length + 1) > nodes.length + 1;
  }

  private areEnough(hasAnswered: (link: Link) => boolean): boolean {
    const { members, currency } = this.options;
    return currency.lacking(hasAnswered, Math.max(members.majority, members.leastQuorum)).length === 0;
  }
}
