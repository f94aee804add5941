import { type Clock, withGrace } from "../../core/async/clock.ts";
import { failureDomainOf } from "../placement/failure-domains.ts";
import type { ViewNode } from "./cluster-view.ts";

/** A node lags if it takes this multiple of the majority's time, and at least LAG_MIN_MS more. */
const LAG_FACTOR = 2;
const LAG_MIN_MS = 20;

/** A verdict changes after this many comparisons in a row contradict it. */
const STREAK_COUNT = 4;

/** A node is slow only after it has lagged for this time. A garbage collection or a checkpoint is over sooner. */
const LAGGING_MIN_MS = 1_000;

/** A verdict lapses if no comparison confirms it for this time. */
export const SLOW_REMEMBERED_MS = 30_000;

/** Each kind is judged by itself: a slow disk still answers fetches quickly, and a narrow link small replicas. */
export type RequestKind = "fetch" | "announcement" | "small replica" | "large replica";

export interface Timing {
  readonly node: ViewNode;
  /** Infinite if the request has failed. */
  readonly tookMs: number;
}

interface Verdict {
  isSlow: boolean;
  lapsesMs: number;
  /** The comparisons in a row that contradict `isSlow`, and when the first of them began. */
  streakCount: number;
  streakBegunMs: number;
}

/** Finds the peers that persistently answer much later than the majority. Only speed depends on its verdicts. */
export class SlowPeers {
  private readonly clock: Clock;
  /** When the running comparisons began. */
  private readonly comparing = new Map<RequestKind, number>();
  /** Only peers that have lagged have an entry. */
  private readonly verdicts = new Map<string, Map<RequestKind, Verdict>>();

  constructor(clock: Clock) {
    this.clock = clock;
  }

  has(uuid: string): boolean {
    for (const [kind, { isSlow, lapsesMs }] of this.verdicts.get(uuid) ?? []) {
      // A verdict does not lapse during a comparison, which takes minutes for a huge replica.
      if (isSlow && (this.comparing.get(kind) ?? this.clock.nowMs()) < lapsesMs) return true;
    }
    return false;
  }

  /**
   * Compares how long nodes take for a request that was just sent to each. The timings must not reject. One comparison
   * of a kind runs at a time, so a hiccup counts once, however many requests it delays.
   */
  compare(kind: RequestKind, self: string, timings: () => ReadonlyArray<Timing | Promise<Timing>>): void {
    if (this.comparing.has(kind)) return;
    this.comparing.set(kind, this.clock.nowMs());
    void Promise.all(timings()).then((all) => {
      this.comparing.delete(kind);
      const majorityMs = timeOfMajority(all);
      const limitMs = Math.max(LAG_FACTOR * majorityMs, majorityMs + LAG_MIN_MS);
      for (const timing of all) {
        if (timing.node.uuid !== self && Number.isFinite(timing.tookMs))
          this.note(kind, timing, timing.tookMs > limitMs);
      }
    });
  }

  private note(kind: RequestKind, { node, tookMs }: Timing, lags: boolean): void {
    if (!lags && !this.verdicts.has(node.uuid)) return;
    const nowMs = this.clock.nowMs();
    const verdict = this.verdictOn(node.uuid, kind);
    if (nowMs - tookMs >= verdict.lapsesMs) {
      verdict.isSlow = false;
      verdict.streakCount = 0;
    }
    if (lags) verdict.lapsesMs = nowMs + SLOW_REMEMBERED_MS;
    verdict.streakCount = lags === verdict.isSlow ? 0 : verdict.streakCount + 1;
    if (verdict.streakCount === 1) verdict.streakBegunMs = nowMs - tookMs;
    const mayBeHiccup = lags && nowMs < verdict.streakBegunMs + withGrace(this.clock, LAGGING_MIN_MS);
    if (verdict.streakCount < STREAK_COUNT || mayBeHiccup) return;
    verdict.isSlow = lags;
    verdict.streakCount = 0;
  }

  private verdictOn(uuid: string, kind: RequestKind): Verdict {
    const ofPeer = this.verdicts.get(uuid) ?? new Map<RequestKind, Verdict>();
    const verdict = ofPeer.get(kind) ?? { isSlow: false, lapsesMs: 0, streakCount: 0, streakBegunMs: 0 };
    this.verdicts.set(uuid, ofPeer.set(kind, verdict));
    return verdict;
  }
}

/**
 * When most of the nodes had answered, from two failure domains. The drives of one machine set no standard for others.
 */
function timeOfMajority(timings: readonly Timing[]): number {
  const inOrder = timings.toSorted((a, b) => a.tookMs - b.tookMs);
  const domains = inOrder.map(({ node }) => failureDomainOf(node));
  const firstElsewhere = domains.findIndex((domain) => domain !== domains[0]);
  return inOrder[Math.max(Math.floor(inOrder.length / 2), firstElsewhere)]?.tookMs ?? 0;
}
