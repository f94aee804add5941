import type { Clock } from "../../../core/async/clock.ts";

/** A round waits this long for a chore that it has started, so that it can report the result of a short one. */
export const CHORE_WAIT_MS = 3_000;

/** Expensive work that is not repeated in every round, and that goes on beside later rounds. */
export class Chore {
  /** Why the last attempt failed, or null. */
  problem: string | null = null;
  running: Promise<void> | undefined;
  private dueMs = Number.NEGATIVE_INFINITY;

  isDue(clock: Clock): boolean {
    return !this.running && clock.nowMs() >= this.dueMs;
  }

  postpone(clock: Clock, ms: number, problem: string | null = null): void {
    this.dueMs = clock.nowMs() + ms;
    this.problem = problem;
  }

  /** Starts the work, which must not reject. Returns whether it has ended within CHORE_WAIT_MS. */
  async start(clock: Clock, work: () => Promise<void>): Promise<boolean> {
    const { promise, resolve } = Promise.withResolvers<boolean>();
    const cancel = clock.timer(CHORE_WAIT_MS, () => resolve(false));
    this.running = work().finally(() => {
      this.running = undefined;
      resolve(true);
    });
    return promise.finally(cancel);
  }
}
