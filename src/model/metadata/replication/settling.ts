import { untilAny } from "../../../core/async/deadlines.ts";
import { endOfTick } from "../../../core/async/end-of-tick.ts";
import { WAIT_MAX_MS } from "../../../core/async/request-limit.ts";
import { CaskError, withAddress } from "../../../core/errors.ts";
import { lastSignOfLife, lenient } from "../../../dht/peer/lenient-clock.ts";
import type { Header } from "../protocol/replication-protocol.ts";
import { countCopies } from "../quorums.ts";
import { type FreshnessOptions, PATIENCE_MS } from "./freshness.ts";
import type { Link } from "./link.ts";

/** How long a write waits for the nodes beyond its quorum before it is acknowledged. */
const OTHERS_WAIT_MS = 1_000;

/** How often a waiting write checks whether a peer has begun a long catch-up, and need not be waited for. */
const LATE_CHECK_EVERY_MS = 50;

export interface SettlingOptions extends FreshnessOptions {
  /** See `isStrictQuorum`. */
  readonly isStrict: () => boolean;
}

/**
 * The copies that a change needs.
 *
 * - `quorum`: see `Members.quorum`.
 * - `majority`: also more than half of the members.
 * - `ballot`: also that these have stored the ballot of this node.
 * - `read`: as `quorum`, or all members if they are fewer. No other node is waited for.
 */
export type Copies = "quorum" | "majority" | "ballot" | "read";

/** The nodes that have confirmed, with their headers. */
type Confirmed = Map<Link, Header | undefined>;

/** *Settles* the rows of this node: afterwards, no node can be current without them. */
export class Settling {
  /** Grows with each announcement to all nodes. */
  count = 0;
  private readonly options: SettlingOptions;
  /** A call of `settleNow` that has not begun, and so covers all rows that are stored by now. */
  private shared: Promise<number> | undefined;
  private failedMs = Number.NEGATIVE_INFINITY;

  constructor(options: SettlingOptions) {
    this.options = options;
  }

  /** Whether enough nodes have answered lately to accept a change. */
  isReachable(copies: Copies = "quorum"): boolean {
    if (this.options.members.delegates && this.options.delegation.canSettle) return true;
    const answering = this.options.exchange.all.filter((link) => link.hasAnsweredLately);
    return this.areEnough(answering, copies);
  }

  /**
   * Rejects with TOO_FEW_COPIES unless a change can probably be settled. Call it before storing: a row that can't be
   * settled makes its object unreadable. With `isFresh`, only answers to a new request count.
   */
  async assertReachable(copies: Copies, isFresh = false): Promise<void> {
    const { exchange, members, clock } = this.options;
    if (!isFresh && this.isReachable(copies)) return;
    const begunMs = clock.nowMs();
    const answering = () => exchange.all.filter((link) => link.hasAnsweredLately && link.answeredMs >= begunMs);
    const patienceMs = begunMs < this.failedMs + WAIT_MAX_MS ? PATIENCE_MS / 10 : PATIENCE_MS;
    const isEnough = () => this.areEnough(answering(), copies);
    const isReached = await exchange.fetchUntil(isEnough, patienceMs, exchange.all, exchange.lenientClock);
    this.failedMs = isReached ? Number.NEGATIVE_INFINITY : clock.nowMs();
    if (isReached) return;
    const silent = exchange.all.filter((link) => !answering().includes(link));
    const needed = Math.max(this.needed, copies === "quorum" || copies === "read" ? 0 : members.majority);
    const problem = `${needed} voters of the metadata are needed (${this.originOf(needed)}), but fewer respond`;
    throw tooFew(`${problem}. Start these, or "cask remove" those that are gone`, this.reasonsOf(silent));
  }

  /** Announces the rows of this node, and gives the others a moment to store them. Returns how many nodes have. */
  async spread(links = this.options.exchange.all): Promise<number> {
    const { confirmed, waitForStragglers } = this.announce(links);
    await waitForStragglers();
    return confirmed.size + 1;
  }

  /** Returns how many nodes have the rows. Rejects with TOO_FEW_COPIES; they may then be settled later. */
  settle(copies: Copies): Promise<number> {
    if (copies !== "quorum") return this.settleNow(copies);
    // The uploads of one transaction arrive here together. The first would otherwise start a round of its own, and the
    // others would wait for a second one, although the first has carried their rows.
    this.shared ??= endOfTick().then(() => {
      this.shared = undefined;
      return this.settleNow(copies);
    });
    return this.shared;
  }

  private async settleNow(copies: Copies): Promise<number> {
    const { metastore, exchange, members, settled, delegation } = this.options;
    const counted = members.delegates ? null : await this.settleAsVoter(copies);
    if (counted !== null) return counted;
    if (copies === "ballot") throw new CaskError("DONT_KNOW", "this node has stopped voting: try again");
    this.count++;
    const versionVector = metastore.table.versionVector();
    const count = await delegation.settle(copies === "read" ? 2 * PATIENCE_MS : WAIT_MAX_MS);
    if (count === 0) {
      const silent = exchange.all.filter((link) => !link.hasAnsweredLately);
      throw tooFew(`no voter could store the change on most voters (CASK_NAMES_QUORUM)`, this.reasonsOf(silent));
    }
    void settled.add(versionVector);
    return count + Number(members.isLearner);
  }

  /**
   * Settles all rows if enough nodes are ready for that. It only saves time, so no answer may depend on its success.
   */
  async shortenSearch(): Promise<void> {
    const { exchange, members } = this.options;
    const ready = exchange.all.filter((link) => link.hasAnsweredLately && link.isComplete && !link.isLate);
    if (members.delegates || this.areEnough(ready, "read")) await this.settle("read").catch(() => undefined);
  }

  /** Returns null if this node has stopped voting meanwhile. Others then no longer ask it for leases. */
  private async settleAsVoter(copies: Copies): Promise<number | null> {
    const { metastore, exchange, members, settled, clock } = this.options;
    const { seat } = members;
    const hasResigned = () => seat !== members.seat || members.delegates;
    if (exchange.all.length === 0 && this.areEnough([], copies)) return 1;
    exchange.speeds.noteWrite();
    const leases = exchange.all.map((link) => ({ link, endMs: link.givenUntilMs }));
    const versionVector = metastore.table.versionVector();
    const { confirmed, until, waitForStragglers, lenientClock } = this.announce(exchange.all);
    const isEnough = () => hasResigned() || this.areEnough([...confirmed.keys()], copies, confirmed);
    if (copies === "quorum" || copies === "majority") await waitForStragglers(this.mayLeaveBehind());
    if (!(await (copies === "read" ? until(isEnough, PATIENCE_MS, lenientClock()) : until(isEnough, WAIT_MAX_MS)))) {
      const others = this.reasonsOf(exchange.all.filter((link) => !confirmed.has(link)));
      throw tooFew(
        `${confirmed.size + 1} nodes stored the change, ${this.needed} are needed (${this.originOf(this.needed)})`,
        others,
      );
    }
    for (const { link, endMs } of leases) {
      const restMs = () => (confirmed.has(link) ? 0 : Math.min(endMs, link.givenUntilMs) - clock.nowMs());
      if (restMs() <= 0 || (await until(() => confirmed.has(link), restMs()))) continue;
      link.isLate = true;
      while (restMs() > 0) await clock.sleep(restMs()); // even if the request failed: the peer may still serve reads
    }
    if (hasResigned()) return null;
    const storing = settled.add(versionVector);
    if (settled.mustBeKnown && copies !== "ballot" && copies !== "read") await Promise.all([storing, this.spread()]);
    return confirmed.size + 1;
  }

  /**
   * A slow peer's read barrier fetches the objects that it lacks. But it reads settings and access keys without one.
   */
  private mayLeaveBehind(): (link: Link) => boolean {
    const { exchange, metastore } = this.options;
    const { recordChanges } = metastore;
    return (link) => exchange.speeds.isSlow(link.uuid) && link.confirmedRecordChanges >= recordChanges;
  }

  private announce(links: readonly Link[]) {
    const { exchange, view, clock } = this.options;
    this.count++;
    const isThere = (link: Link) =>
      view().node(link.uuid)?.live || link.hasAnsweredLately || clock.nowMs() < link.givenUntilMs;
    const open = new Set(links.filter(isThere));
    const confirmed: Confirmed = new Map();
    const events = [...open].map((link) =>
      link.announce
        .run()
        .then(({ header }) => confirmed.set(link, header))
        .finally(() => open.delete(link)),
    );
    exchange.speeds.compare("announcement", [...open], events);
    const until = (isDone: () => boolean, ms: number, timeouts = clock) => untilAny(timeouts, ms, events, isDone);
    const lenientClock = () => lenient(clock, () => lastSignOfLife([...open].map(({ uuid }) => view().node(uuid))));
    const waitForStragglers = async (mayLeaveBehind?: (link: Link) => boolean) => {
      const stragglers = () => [...open].filter((link) => !mayLeaveBehind?.(link));
      const isDone = () => stragglers().every((link) => link.isLate || link.isSilent);
      const endMs = clock.nowMs() + OTHERS_WAIT_MS;
      while (!(await until(isDone, LATE_CHECK_EVERY_MS)) && clock.nowMs() < endMs);
      for (const link of stragglers()) link.isLate = true;
    };
    return { confirmed, until, waitForStragglers, lenientClock };
  }

  /** Tells an operator why so many nodes are needed. */
  private originOf(needed: number): string {
    const { writeQuorum, quorum, majority } = this.options.members;
    if (needed === writeQuorum) return "CASK_WRITE_QUORUM";
    if (needed === majority) return needed === quorum ? "CASK_NAMES_QUORUM" : "a majority";
    return 'the former quorum, until all nodes have answered or "cask remove" has removed those that are gone';
  }

  private get needed(): number {
    const { members, isStrict } = this.options;
    return isStrict() ? members.toldQuorum : members.quorum;
  }

  /** Whether these nodes and this one are enough copies. */
  private areEnough(links: readonly Link[], copies: Copies, headers?: Confirmed): boolean {
    const { members, exchange, isStrict } = this.options;
    const own = Number(members.isComplete && !members.isLearner);
    const voting = links.filter((link) => !members.learns(link.uuid));
    const complete = voting.filter((link) => link.isComplete);
    const haveAllAnswered = links.length === exchange.all.length;
    const count = countCopies(
      { count: voting.length + 1, completeCount: complete.length + own, haveAllAnswered },
      { voterCount: members.count, quorum: members.quorum, isStrict: isStrict() },
    );
    if (count < (copies === "read" ? Math.min(this.needed, members.count) : this.needed)) return false;
    if (copies === "majority") return count >= members.majority;
    const voters = complete.filter((link) => !headers || headers.get(link)?.isSaved);
    return copies !== "ballot" || voters.length + own >= members.majority;
  }

  private reasonsOf(links: readonly Link[]): string[] {
    return links.map(({ uuid, failure }) => {
      const url = `${this.options.view().node(uuid)?.baseUrl}`;
      return failure === undefined ? `${url} did not respond in time` : withAddress(url, failure);
    });
  }
}

function tooFew(problem: string, reasons: readonly string[]): CaskError {
  return new CaskError("TOO_FEW_COPIES", `${problem}: ${reasons.join("; ") || "the others are down or lack metadata"}`);
}
