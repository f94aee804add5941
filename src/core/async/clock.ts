/** Passed in, so that tests can control it. Only this file may call Date.now and setTimeout. */
export interface Clock {
  /** Milliseconds since 1970, for display and for comparison with file times. May jump. */
  wallMs(): number;
  /** Monotonic milliseconds, for durations and timeouts. */
  nowMs(): number;
  /** Resolves after `ms`. Rejects with the signal's reason if it is aborted. */
  sleep(ms: number, signal?: AbortSignal): Promise<void>;
  /** Calls `then` once, unless the returned function is called first. Keeps no process alive. */
  timer(ms: number, then: () => void): () => void;
  /** True if timers fire late while the process lacks CPU time. */
  readonly mayLag?: boolean;
  /** See `withGrace`. */
  readonly graceMs?: number | undefined;
}

/** Tests set this property of `globalThis` to the `graceMs` of every `SystemClock`. */
const GRACE_MS = Symbol.for("cask.graceMs");

/**
 * Returns how long to wait for something that is due within `limitMs`. In production, that is the limit itself. Tests
 * add a grace, because on a busy machine any process can stall for seconds, and a node would rightly go on without it.
 * So every timer that takes a delay for a fault uses this.
 */
export function withGrace(clock: Clock, limitMs: number): number {
  return limitMs + (clock.graceMs ?? 0);
}

/** The longest timer in Node.js, 24 days. Longer ones would fire immediately. */
const TIMER_MAX_MS = 2 ** 31 - 1;

export class SystemClock implements Clock {
  readonly mayLag = true;

  get graceMs(): number | undefined {
    return (globalThis as { [GRACE_MS]?: number })[GRACE_MS];
  }

  wallMs(): number {
    return Date.now();
  }

  nowMs(): number {
    return performance.now();
  }

  sleep(ms: number, signal?: AbortSignal): Promise<void> {
    return new Promise((resolve, reject) => {
      if (signal?.aborted) return reject(signal.reason);
      const onAbort = () => {
        clearTimeout(timer);
        reject(signal?.reason);
      };
      const timer = setTimeout(
        () => {
          signal?.removeEventListener("abort", onAbort);
          resolve();
        },
        Math.min(ms, TIMER_MAX_MS),
      );
      signal?.addEventListener("abort", onAbort, { once: true });
    });
  }

  timer(ms: number, then: () => void): () => void {
    const timer = setTimeout(then, Math.min(ms, TIMER_MAX_MS));
    timer.unref?.(); // browsers have none
    return () => clearTimeout(timer);
  }
}

/**
 * Aborts its signal with one of `parents`, or if `progress()` was not called for `ms`, without
 * pauses. Must be stopped, because long-lived parents would collect listeners. They would also
 * collect signals of `AbortSignal.any`, which can't be stopped.
 */
export class IdleTimeout implements Disposable {
  private readonly controller = new AbortController();
  private cancel: (() => void) | undefined;
  private stopped = false;
  private readonly clock: Clock;
  private readonly ms: number;
  private readonly reason: () => Error;
  private readonly detach: () => void;

  constructor(clock: Clock, ms: number, reason: () => Error, ...parents: Array<AbortSignal | undefined>) {
    this.clock = clock;
    this.ms = ms;
    this.reason = reason;
    const onAbort = () => {
      this.pause();
      this.controller.abort(parents.find((parent) => parent?.aborted)?.reason);
    };
    for (const parent of parents) parent?.addEventListener("abort", onAbort, { once: true });
    this.detach = () => {
      for (const parent of parents) parent?.removeEventListener("abort", onAbort);
    };
    if (parents.some((parent) => parent?.aborted)) onAbort();
    else this.progress();
  }

  get signal(): AbortSignal {
    return this.controller.signal;
  }

  progress(ms: number = this.ms): void {
    this.cancel?.();
    if (this.stopped || this.controller.signal.aborted) return;
    this.cancel = this.clock.timer(withGrace(this.clock, ms), () => {
      this.detach();
      this.controller.abort(this.reason());
    });
  }

  pause(): void {
    this.cancel?.();
    this.cancel = undefined;
  }

  stop(): void {
    this.stopped = true;
    this.pause();
    this.detach();
  }

  [Symbol.dispose](): void {
    this.stop();
  }
}
