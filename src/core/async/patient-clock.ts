import type { Clock } from "./clock.ts";

/** Nearly all timers are canceled within their first step. */
const FIRST_STEP_MS = 1_000;
const TICK_MS = 20;

/** A tick that is late by more than this has waited for the CPU. */
const LAG_MS = 10;

/** A timer fires after this multiple of its time, however busy the process is. */
const STRETCH_MAX = 12;

/**
 * Returns a clock whose timers don't count the time in which the event loop lags. A disk operation takes several turns
 * of that loop, so a process that lacks CPU time would take its disk for a hanging one.
 */
export function patient(clock: Clock): Clock {
  if (!clock.mayLag) return clock;
  return {
    graceMs: clock.graceMs,
    wallMs: () => clock.wallMs(),
    nowMs: () => clock.nowMs(),
    sleep: (ms, signal) => clock.sleep(ms, signal),
    timer(ms, then) {
      let restMs = ms;
      let lastMs = clock.nowMs();
      const latestMs = lastMs + STRETCH_MAX * ms;
      const wait = (stepMs: number): (() => void) =>
        clock.timer(stepMs, () => {
          restMs -= Math.min(Math.max(stepMs, clock.nowMs() - lastMs), stepMs + LAG_MS);
          lastMs = clock.nowMs();
          if (restMs > 0 && lastMs < latestMs) cancel = wait(Math.min(restMs, TICK_MS));
          else then();
        });
      let cancel = wait(Math.min(ms, FIRST_STEP_MS));
      return () => cancel();
    },
  };
}
