import { type SuspicionTimes, suspicionMs } from "./timing.ts";

export interface SuspicionOptions extends Omit<SuspicionTimes, "confirmations"> {
  readonly from: string;
  readonly nowMs: number;
}

/** The timeout of one suspicion. It gets shorter with each confirmation by another member. */
export class Suspicion {
  private readonly sources: Set<string>;
  private readonly options: SuspicionOptions;
  private beganMs: number;

  constructor(options: SuspicionOptions) {
    this.options = options;
    this.sources = new Set([options.from]);
    this.beganMs = options.nowMs;
  }

  get confirmations(): number {
    return this.sources.size - 1;
  }

  get minMs(): number {
    return this.options.minMs;
  }

  /** Returns false if this member has confirmed it already, or if there are enough. */
  confirm(from: string): boolean {
    if (this.confirmations >= this.options.wanted || this.sources.has(from)) return false;
    this.sources.add(from);
    return true;
  }

  /** When the member is declared dead unless it refutes. May lie in the past. */
  dueMs(): number {
    return this.beganMs + suspicionMs({ ...this.options, confirmations: this.confirmations });
  }

  /** Adds the time for which this process was stalled: nobody could refute then. */
  postpone(ms: number): void {
    this.beganMs += ms;
  }
}

/** Lifeguard's health score; 0 is good. A slow node waits longer before it suspects others. */
export class HealthScore {
  score = 0;
  private readonly maxScore: number;

  /** `maxMultiplier`: the limit by which a probe can get longer. */
  constructor(maxMultiplier: number) {
    this.maxScore = maxMultiplier - 1;
  }

  apply(delta: number): void {
    this.score = Math.min(this.maxScore, Math.max(0, this.score + delta));
  }

  /** `doubts`: further signs that are not counted in the score yet. */
  scale(ms: number, doubts = 0): number {
    return ms * (Math.min(this.maxScore, this.score + doubts) + 1);
  }
}
