import type { Clock } from "../../core/async/clock.ts";
import { WAIT_MAX_MS } from "../../core/async/request-limit.ts";
import type { Peer } from "./peer.ts";

/**
 * Returns a clock for timeouts on peers. Its timers restart at each sign of life, because on a busy link one connection
 * can stand still for seconds while others move. A connection can also be broken alone, so a timer is at most
 * `maxLateMs` late.
 */
export function lenient(clock: Clock, signOfLifeMs: () => number, maxLateMs = WAIT_MAX_MS): Clock {
  return {
    graceMs: clock.graceMs,
    wallMs: () => clock.wallMs(),
    nowMs: () => clock.nowMs(),
    sleep: (ms, signal) => clock.sleep(ms, signal),
    timer(ms, then) {
      const latestMs = clock.nowMs() + ms + maxLateMs;
      const onTimer = () => {
        const restMs = Math.min(signOfLifeMs() + ms, latestMs) - clock.nowMs();
        if (restMs >= 1) cancel = clock.timer(restMs, onTimer);
        else then();
      };
      let cancel = clock.timer(ms, onTimer);
      return () => cancel();
    },
  };
}

/** The last sign of life from any of these nodes. */
export function lastSignOfLife(nodes: ReadonlyArray<{ readonly peer: Peer } | undefined>): number {
  return Math.max(...nodes.map((node) => node?.peer.signOfLifeMs ?? Number.NEGATIVE_INFINITY));
}
