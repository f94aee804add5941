import type { Clock } from "../../core/async/clock.ts";
import { abortable } from "../../core/async/deadlines.ts";
import { MIB } from "../../core/limits.ts";

/** This many replicas may always be on the wire. */
export const WINDOW_MIN_COUNT = 4;

/** So may this many bytes, unless the link is known to be narrow. A burst would otherwise take several round trips. */
const BURST_BYTES = 2 * MIB;

/** The window grows by one for each replica that has left the wire within this time. */
const RATE_OVER_MS = 500;

/** More departures would not widen the window, because requests to a peer are limited anyway. */
const DEPARTURES_MAX_COUNT = 64;

/**
 * Limits the replicas on the wire to one peer to about what its link carries in half a second. TCP can't share a narrow
 * link among dozens of connections: so many packets get lost that some connections starve, and gossip with them.
 */
export class SendWindow {
  private readonly clock: Clock;
  private readonly isNarrow: () => boolean;
  /** The size of each waiting replica, by the function that admits it. */
  private readonly waiting = new Map<() => void, number>();
  private readonly departuresMs: number[] = [];
  private sendingCount = 0;
  private sendingBytes = 0;

  constructor(clock: Clock, isNarrow: () => boolean) {
    this.clock = clock;
    this.isNarrow = isNarrow;
  }

  /** Takes a place if one is free. It must be given back with `leave`. */
  tryEnter(sizeBytes: number): boolean {
    if (this.waiting.size > 0 || !this.hasRoom()) return false;
    this.sendingCount++;
    this.sendingBytes += sizeBytes;
    return true;
  }

  /** Waits for a place after `tryEnter` has failed, in the order of arrival. */
  async wait(sizeBytes: number, signal: AbortSignal): Promise<void> {
    const { promise, resolve } = Promise.withResolvers<void>();
    this.waiting.set(resolve, sizeBytes);
    try {
      await abortable(promise, signal);
    } catch (error) {
      const wasAdmitted = !this.waiting.delete(resolve);
      if (wasAdmitted) this.leave(sizeBytes, false);
      throw error;
    }
  }

  /** A replica that has not got through says nothing about the link's rate, so it doesn't widen the window. */
  leave(sentBytes: number, hasGotThrough = true): void {
    this.sendingCount--;
    this.sendingBytes -= sentBytes;
    if (hasGotThrough) this.departuresMs.push(this.clock.nowMs());
    if (this.departuresMs.length > DEPARTURES_MAX_COUNT) this.departuresMs.shift();
    for (const [admit, sizeBytes] of this.waiting) {
      if (!this.hasRoom()) return;
      this.waiting.delete(admit);
      this.sendingCount++;
      this.sendingBytes += sizeBytes;
      admit();
    }
  }

  private hasRoom(): boolean {
    if (this.sendingBytes < BURST_BYTES && !this.isNarrow()) return true;
    const sinceMs = this.clock.nowMs() - RATE_OVER_MS;
    while ((this.departuresMs[0] ?? sinceMs) < sinceMs) this.departuresMs.shift();
    return this.sendingCount < WINDOW_MIN_COUNT + this.departuresMs.length;
  }
}
