import type { Clock } from "../../../core/async/clock.ts";
import { CaskError } from "../../../core/errors.ts";
import type { ClusterView } from "../../../dht/cluster/cluster-view.ts";

/** A clock that was compared longer ago does not count. */
const COMPARED_WITHIN_MS = 60_000;

/** When members stop responding, their last known clock offsets still count for this long. */
const KEPT_MS = 3_600_000;

/** If the clock of this node changes by more, the others are compared again. */
const JUMP_MS = 5_000;

/** Clocks that differ by more *disagree*. */
export const DIFFERENCE_MAX_MS = 60_000;

/** Bounds for a wall clock, relative to the monotonic clock of this node: that one never jumps. */
interface Offset {
  readonly minMs: number;
  readonly maxMs: number;
}

/** The nodes whose clocks count. */
export interface ClockView extends Pick<ClusterView, "nodes" | "self" | "joined"> {
  /** A learner ignores its own clock. Together with two voters, it would give its machine half of the clocks. */
  readonly isLearner?: boolean;
}

interface Compared extends Offset {
  readonly atMs: number;
}

/**
 * The time by which objects expire: the median of all members' clocks, or bounds for it while some
 * are unknown. A node with clock skew would otherwise delete objects on all nodes.
 */
export class ClusterClock {
  /** Returns the nodes whose clocks count, or null without a cluster, where only this node's clock counts. */
  readonly view: () => ClockView | null;
  private readonly own: Pick<Clock, "wallMs" | "nowMs">;
  private readonly others = new Map<string, Compared>();
  /** The offsets of all compared clocks, when most were known. */
  private known: { readonly offsets: readonly Offset[]; readonly atMs: number } = { offsets: [], atMs: 0 };
  private ownOffsetMs: number;

  constructor(own: Pick<Clock, "wallMs" | "nowMs">, view: () => ClockView | null) {
    this.own = own;
    this.view = view;
    this.ownOffsetMs = own.wallMs() - own.nowMs();
  }

  /**
   * Notes the clock of another member, which was read between `askedMs` (monotonic clock) and now.
   * That gives a range of possible offsets. The known offset changes only if it is outside this range.
   * If it is far outside, a clock is wrong, and all of the range counts until faster answers narrow it.
   */
  compare(uuid: string, wallMs: number, askedMs: number): void {
    const atMs = this.own.nowMs();
    this.noticeJump(this.own.wallMs() - atMs);
    const known = this.others.get(uuid) ?? { minMs: this.ownOffsetMs, maxMs: this.ownOffsetMs };
    const range = { minMs: wallMs - atMs, maxMs: wallMs - askedMs };
    const within = (ms: number) => Math.min(Math.max(ms, range.minMs), range.maxMs);
    const isFar = Math.max(range.minMs - known.maxMs, known.minMs - range.maxMs) > JUMP_MS;
    const offset = isFar ? range : { minMs: within(known.minMs), maxMs: within(known.maxMs) };
    this.others.set(uuid, { ...offset, atMs });
  }

  /**
   * The time at which objects may be ended: more than half of all clocks have reached it. Null if too
   * few are known: then nothing ends.
   */
  certainMs(): number | null {
    return this.middle("minMs", (majority) => -majority);
  }

  /**
   * The time for new objects: more than half of all clocks have not passed it. An object that has just
   * been stored must neither expire at once nor be older than what it replaces.
   */
  newMs(): number | null {
    return this.middle("maxMs", (majority) => majority - 1);
  }

  /** Returns the time for new objects, or the local time if too few clocks are known. */
  wallMs(): number {
    return this.newMs() ?? this.own.wallMs();
  }

  /**
   * Returns the plausible clock readings, ascending from `certainMs` to `newMs`, if these two disagree. That happens
   * under clock skew while too few peers respond to outvote the wrong clock.
   */
  disagreeingMs(): number[] | undefined {
    const earlierMs = this.certainMs();
    const laterMs = this.newMs();
    if (earlierMs === null || laterMs === null || laterMs - earlierMs <= DIFFERENCE_MAX_MS) return undefined;
    const between = this.known.offsets
      .map(({ minMs }) => Math.round(this.own.nowMs() + minMs))
      .filter((ms) => ms > earlierMs + DIFFERENCE_MAX_MS && ms < laterMs - DIFFERENCE_MAX_MS);
    return [earlierMs, ...between.sort((a, b) => a - b), laterMs];
  }

  /** Throws DONT_KNOW unless `exactMs` has an answer. */
  assertExact(): void {
    this.exactMs();
  }

  /**
   * Returns the time for decisions that a wrong time would harm. Throws DONT_KNOW unless most clocks are known and
   * agree.
   */
  exactMs(): number {
    this.assertAgreed();
    const nowMs = this.newMs();
    if (nowMs !== null) return nowMs;
    throw new CaskError(
      "DONT_KNOW",
      "the time is uncertain until more than half of the nodes respond: try again later",
    );
  }

  assertAgreed(): void {
    if (this.disagreeingMs() === undefined) return;
    throw clocksDisagree();
  }

  /**
   * Like `assertAgreed`, for changes that a peer may date. That node may have started after a third one went
   * down, and lack the clock by which this node still outvotes a wrong one.
   */
  assertAgreedEverywhere(): void {
    this.assertAgreed();
    const view = this.view();
    if (!view) return;
    const ownMs = this.own.wallMs() - this.own.nowMs();
    const others = view.nodes.filter(({ uuid, live }) => live && uuid !== view.self);
    const own = view.isLearner ? [] : [{ minMs: ownMs, maxMs: ownMs }];
    const offsets = [...own, ...others.flatMap(({ uuid }) => this.others.get(uuid) ?? [])];
    const sorted = (bound: keyof Offset) => offsets.map((offset) => offset[bound]).sort((a, b) => a - b);
    const majority = Math.floor(view.nodes.length / 2) + 1;
    if (offsets.length < majority) return;
    const differenceMs = (sorted("maxMs")[majority - 1] as number) - (sorted("minMs").at(-majority) as number);
    if (differenceMs > DIFFERENCE_MAX_MS) throw clocksDisagree();
  }

  private middle(bound: keyof Offset, indexOf: (majority: number) => number): number | null {
    const nowMs = this.own.nowMs();
    const wallMs = this.own.wallMs();
    this.noticeJump(wallMs - nowMs);
    const view = this.view();
    if (view === null) return wallMs;
    if (!view.joined) return null;
    const offsets = this.offsetsSince(nowMs - COMPARED_WITHIN_MS, view, wallMs - nowMs);
    if (offsets.length >= this.known.offsets.length || nowMs - this.known.atMs > KEPT_MS) {
      this.known = { offsets, atMs: nowMs };
    }
    const best = this.known.offsets.map((offset) => offset[bound]).sort((a, b) => a - b);
    const offsetMs = best.at(indexOf(Math.floor(Math.max(best.length, view.nodes.length) / 2) + 1));
    return offsetMs === undefined ? null : Math.round(nowMs + offsetMs);
  }

  /** Returns the offsets of the clocks that count and were compared since `sinceMs`, with that of this node. */
  private offsetsSince(sinceMs: number, view: ClockView, ownOffsetMs: number): Offset[] {
    const offsets: Offset[] = view.isLearner ? [] : [{ minMs: ownOffsetMs, maxMs: ownOffsetMs }];
    for (const { uuid } of view.nodes) {
      const other = uuid === view.self ? undefined : this.others.get(uuid);
      if (other && other.atMs >= sinceMs) offsets.push(other);
    }
    return offsets;
  }

  /**
   * Drops all comparisons if the wall clock was set, or the machine was suspended (which stops the monotonic clock).
   */
  private noticeJump(offsetMs: number): void {
    if (Math.abs(offsetMs - this.ownOffsetMs) > JUMP_MS) {
      this.others.clear();
      this.known = { offsets: [], atMs: 0 };
    }
    this.ownOffsetMs = offsetMs;
  }

  /**
   * How far the clock of this node is from the time of the majority. If the clocks that are known can't outvote each
   * other, as on two machines, it is the distance to the farther one.
   *
   * After a node has stopped responding, the time of the majority rests on old comparisons for an hour. A clock that
   * goes wrong in that hour refuses clients all the same, so the latest comparison with each node counts here too.
   */
  get ownSkewMs(): number {
    const boundsMs = [this.certainMs(), this.newMs()];
    const ownMs = this.own.wallMs();
    return Math.max(this.latestSkewMs(), ...boundsMs.map((ms) => Math.abs((ms ?? ownMs) - ownMs)));
  }

  /** Returns a distance from the clock of this node that at least half of all nodes had at their latest comparison. */
  private latestSkewMs(): number {
    const view = this.view();
    if (!view) return 0;
    const nowMs = this.own.nowMs();
    const ownOffsetMs = this.own.wallMs() - nowMs;
    const farthestFirstMs = this.offsetsSince(nowMs - KEPT_MS, view, ownOffsetMs)
      .map(({ minMs, maxMs }) => Math.max(0, minMs - ownOffsetMs, ownOffsetMs - maxMs))
      .sort((a, b) => b - a);
    return farthestFirstMs[Math.ceil(view.nodes.length / 2) - 1] ?? 0;
  }

  /** True if the clock of this node differs from most others. */
  get isOwnWrong(): boolean {
    const earlier = this.certainMs() ?? 0;
    const later = this.newMs() ?? Number.POSITIVE_INFINITY;
    const ownMs = this.own.wallMs();
    return ownMs < earlier - DIFFERENCE_MAX_MS || ownMs > later + DIFFERENCE_MAX_MS;
  }
}

function clocksDisagree(): CaskError {
  return new CaskError(
    "DONT_KNOW",
    "the clocks of the nodes that respond differ by more than a minute: correct them, or start the other nodes",
  );
}
