import type { Clock } from "../../core/async/clock.ts";

/** While clients are being served, background work waits this long before each blob. */
const FOREGROUND_YIELD_MS = 5;

/** Counts active client requests. Background work waits for them, but only for a limited time. */
export class ForegroundLoad {
  active = 0;
  private endedMs = Number.NEGATIVE_INFINITY;
  private transferMs = Number.NEGATIVE_INFINITY;
  private readonly clock: Clock;

  constructor(clock: Clock) {
    this.clock = clock;
  }

  begin(): () => void {
    this.active++;
    let ended = false;
    return () => {
      if (ended) return;
      ended = true;
      this.active--;
      this.endedMs = this.clock.nowMs();
    };
  }

  /** Waits once before each unit of background work while clients are being served. */
  async yieldTo(signal: AbortSignal, ms = FOREGROUND_YIELD_MS): Promise<void> {
    // Background work gets its turn between requests, so it would seldom see a short one.
    const isBusy = this.active > 0 || this.clock.nowMs() < this.endedMs + FOREGROUND_YIELD_MS;
    if (isBusy) await this.clock.sleep(ms, signal);
  }

  /** Called when another node stores or reads a replica here. */
  noteTransfer(): void {
    this.transferMs = this.clock.nowMs();
  }

  /**
   * Waits for clients, and for transfers that may serve another node's clients. Repair would wait for its own
   * transfers.
   */
  yieldToAll(signal: AbortSignal, ms: number): Promise<void> {
    return this.clock.nowMs() < this.transferMs + ms ? this.clock.sleep(ms, signal) : this.yieldTo(signal, ms);
  }
}
