import type { ClusterView } from "../../cluster/cluster-view.ts";
import type { Clock } from "../../core/async/clock.ts";

/** A clock that was compared longer ago does not count. */
const COMPARED_WITHIN_MS = 60_000;

/** What more clocks have said counts for this time, by the monotonic clock, which never jumps. */
const KEPT_MS = 3_600_000;

/** If the clock of this node changes by more, the others are compared again. */
const JUMP_MS = 5_000;

/** Clocks that differ by more are reported. */
const DIFFERENCE_MAX_MS = 60_000;

/** A wall clock, relative to the monotonic clock of this node: that one never jumps. */
interface Compared {
  readonly offsetMs: number;
  readonly atMs: number;
}

/**
 * The time by which files expire: the median of the clocks of more than half of the members. A node
 * with a wrong clock would otherwise delete files on all nodes.
 */
export class ClusterClock {
  /** Null without a cluster: then the clock of this node counts. */
  view: (() => Pick<ClusterView, "nodes" | "self" | "joined">) | null = null;
  private readonly own: Pick<Clock, "wallMs" | "nowMs">;
  private readonly others = new Map<string, Compared>();
  /** The offsets of all compared clocks, in order, when most were known. */
  private known: { readonly offsets: readonly number[]; readonly atMs: number } = { offsets: [], atMs: 0 };
  private ownOffsetMs: number;

  constructor(own: Pick<Clock, "wallMs" | "nowMs">) {
    this.own = own;
    this.ownOffsetMs = own.wallMs() - own.nowMs();
  }

  /** Notes the clock of another member. `atMs`: when it was read (monotonic clock). */
  compare(uuid: string, wallMs: number, atMs: number): void {
    this.others.set(uuid, { offsetMs: wallMs - atMs, atMs });
  }

  /** The time at which files may be ended. Null if too few clocks are known: then nothing ends. */
  certainMs(): number | null {
    return this.middle((count) => (count - 1) / 2);
  }

  /**
   * The time for new files, so that of two middle clocks the later one counts: a file that has just
   * been stored must neither expire at once nor be older than what it replaces.
   */
  newMs(): number | null {
    return this.middle((count) => count / 2);
  }

  /** Like `newMs`, or the clock of this node. */
  wallMs(): number {
    return this.newMs() ?? this.own.wallMs();
  }

  private middle(indexOf: (count: number) => number): number | null {
    const [nowMs, wallMs] = [this.own.nowMs(), this.own.wallMs()];
    this.noticeJump(wallMs - nowMs);
    if (this.view === null) return wallMs;
    const view = this.view();
    if (!view.joined) return null;
    const offsets = [wallMs - nowMs];
    for (const { uuid } of view.nodes) {
      const other = uuid === view.self ? undefined : this.others.get(uuid);
      if (other && nowMs - other.atMs <= COMPARED_WITHIN_MS) offsets.push(other.offsetMs);
    }
    offsets.sort((a, b) => a - b);
    if (offsets.length >= this.known.offsets.length || nowMs - this.known.atMs > KEPT_MS) {
      this.known = { offsets, atMs: nowMs };
    }
    const { offsets: best } = this.known;
    if (best.length <= view.nodes.length / 2) return null;
    return Math.round(nowMs + (best[Math.floor(indexOf(best.length))] as number));
  }

  /** The clock was set, or the machine was suspended, during which the monotonic clock stands still. */
  private noticeJump(offsetMs: number): void {
    if (Math.abs(offsetMs - this.ownOffsetMs) > JUMP_MS) {
      this.others.clear();
      this.known = { offsets: [], atMs: 0 };
    }
    this.ownOffsetMs = offsetMs;
  }

  /** True if the clock of this node differs from most others. */
  get isOwnWrong(): boolean {
    const [earlier, later] = [this.certainMs() ?? 0, this.newMs() ?? Number.POSITIVE_INFINITY];
    const ownMs = this.own.wallMs();
    return ownMs < earlier - DIFFERENCE_MAX_MS || ownMs > later + DIFFERENCE_MAX_MS;
  }
}
