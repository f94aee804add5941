import type { Clock } from "./clock.ts";

/** After a pause this much may pass immediately, as time at the full rate. */
const BURST_MS = 100;

/** Limits bytes per second for all callers together, in call order. */
export class RateLimit {
  private readonly rate: number | (() => number);
  private readonly clock: Clock;
  /** When everything granted so far has passed at the full rate. */
  private spentUntilMs = Number.NEGATIVE_INFINITY;

  /** Pass a function if the rate may change. Bytes that were granted before a change are not affected. */
  constructor(bytesPerSecond: number | (() => number), clock: Clock) {
    this.rate = bytesPerSecond;
    this.clock = clock;
  }

  get bytesPerSecond(): number {
    return typeof this.rate === "number" ? this.rate : this.rate();
  }

  /** Resolves when the bytes may pass. Rejects if the signal is aborted. */
  async take(bytes: number, signal?: AbortSignal): Promise<void> {
    signal?.throwIfAborted();
    const nowMs = this.clock.nowMs();
    const fromMs = Math.max(this.spentUntilMs, nowMs - BURST_MS);
    this.spentUntilMs = fromMs + (bytes / this.bytesPerSecond) * 1_000;
    const waitMs = fromMs - nowMs;
    if (waitMs > 0) await this.clock.sleep(waitMs, signal);
  }
}
