import { type Clock, withGrace } from "./clock.ts";

export interface HedgeOptions<C, R> {
  readonly candidates: readonly C[];
  /** Resolves with null if the candidate has no result. `onProgress` restarts both timers. */
  readonly attempt: (candidate: C, signal: AbortSignal, onProgress: () => void) => Promise<R | null>;
  /** The next candidate is tried if the previous ones made no progress for this time. */
  readonly delayMs: number;
  readonly timeoutMs?: number | undefined;
  /** Called with results that arrive too late, to release them. */
  readonly discard: (result: R) => void;
  readonly clock: Clock;
  readonly signal?: AbortSignal | undefined;
}

export interface HedgeOutcome<C, R> {
  readonly result: R | null;
  readonly failed: ReadonlyArray<{ readonly candidate: C; readonly error: unknown }>;
}

/** Tries the next candidate when one failed, had no result, or is slow. The first result wins. */
export function hedge<C, R>(options: HedgeOptions<C, R>): Promise<HedgeOutcome<C, R>> {
  const { candidates, attempt, delayMs, timeoutMs, discard, clock, signal } = options;
  const waiting = [...candidates];
  const running = new Set<AbortController>();
  const failed: Array<{ candidate: C; error: unknown }> = [];
  const timers = { delay: () => undefined, timeout: () => undefined } as Record<"delay" | "timeout", () => void>;
  let done = false;

  return new Promise((resolve, reject) => {
    const finish = () => {
      done = true;
      timers.delay();
      timers.timeout();
      signal?.removeEventListener("abort", onAbort);
      for (const controller of running) controller.abort();
    };
    const end = (result: R | null) => {
      finish();
      resolve({ result, failed });
    };
    const onAbort = () => {
      finish();
      reject(signal?.reason);
    };
    const startTimeout = () => {
      timers.timeout();
      if (timeoutMs !== undefined) timers.timeout = clock.timer(withGrace(clock, timeoutMs), () => end(null));
    };
    const startDelay = () => {
      timers.delay();
      timers.delay = clock.timer(withGrace(clock, delayMs), startNext);
    };
    const onProgress = () => {
      if (done) return;
      startTimeout();
      startDelay();
    };
    const startNext = () => {
      timers.delay();
      if (waiting.length > 0) {
        void run(waiting.shift() as C);
        startDelay();
      } else if (running.size === 0) end(null);
    };
    const run = async (candidate: C) => {
      const controller = new AbortController();
      running.add(controller);
      const result = await attempt(candidate, controller.signal, onProgress).catch((error: unknown) => {
        if (!done) failed.push({ candidate, error });
        return null;
      });
      running.delete(controller);
      if (done && result !== null) discard(result);
      else if (result !== null) end(result);
      else if (!done) startNext();
    };
    if (signal?.aborted) return reject(signal.reason);
    signal?.addEventListener("abort", onAbort, { once: true });
    startTimeout();
    startNext();
  });
}
