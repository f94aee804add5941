import { setImmediate as turn } from "node:timers/promises";
import type { Clock } from "./clock.ts";

/** A request takes about ten turns of the event loop, and may wait for a step in each. */
const STEP_MS = 3;

/** Only every fourth item reads the clock, so each step handles at least three. */
const ITEMS_PER_READING = 4;

/** A step also ends after so many items, so that it is bounded whatever the clock says. */
export const STEP_ITEMS_MAX = 1_000;

/**
 * Splits long work on the main thread into steps of a few milliseconds, and lets requests run between them:
 *
 *     for (const item of items) {
 *       if (pacer.mustPause()) await pacer.pause();
 *       handle(item);
 *     }
 *
 * Never pause within a running SQL statement. It would pin an old snapshot for all other readers of the connection.
 */
export class Pacer {
  /** The progress of the work: how often `mustPause` was called. */
  itemCount = 0;
  private readonly clock: Pick<Clock, "nowMs">;
  private readonly signal: AbortSignal | undefined;
  private stepEndMs: number;
  private countAtPause = 0;
  private isStepOver = false;

  constructor(clock: Pick<Clock, "nowMs">, signal?: AbortSignal) {
    this.clock = clock;
    this.signal = signal;
    this.stepEndMs = clock.nowMs() + STEP_MS;
  }

  /** Call it before each item. Once it has returned true, it does so until the next `pause`. */
  readonly mustPause = (): boolean => {
    this.itemCount++;
    const stepCount = this.itemCount - this.countAtPause;
    const readsClock = stepCount % ITEMS_PER_READING === 0;
    this.isStepOver ||= stepCount > STEP_ITEMS_MAX || (readsClock && this.clock.nowMs() >= this.stepEndMs);
    return this.isStepOver;
  };

  /** Lets other work run, and begins the next step. Rejects with the signal's reason if the work is cancelled. */
  async pause(): Promise<void> {
    await turn();
    this.signal?.throwIfAborted();
    this.stepEndMs = this.clock.nowMs() + STEP_MS;
    this.countAtPause = this.itemCount;
    this.isStepOver = false;
  }

  /** Yields the items with pauses between them. It costs a promise for each, so it suits thousands, not millions. */
  async *each<Item>(items: Iterable<Item>): AsyncGenerator<Item> {
    for (const item of items) {
      if (this.mustPause()) await this.pause();
      yield item;
    }
  }
}

/**
 * Paces many tasks that may wake at the same moment, such as one for each bucket. Each has little work, so a `Pacer` of
 * its own would never pause, but together they would hold up requests for seconds.
 */
export class SharedPacer {
  private readonly clock: Pick<Clock, "nowMs">;
  private spentMs = 0;
  private pause: Promise<void> | undefined;

  constructor(clock: Pick<Clock, "nowMs">) {
    this.clock = clock;
  }

  /** Calls `work` in this step, or in a later one if it is over. Only the synchronous part of `work` counts. */
  async run<Result>(work: () => Result | Promise<Result>): Promise<Result> {
    while (this.pause) await this.pause;
    const begunMs = this.clock.nowMs();
    try {
      return work();
    } finally {
      this.spentMs += this.clock.nowMs() - begunMs;
      if (this.spentMs >= STEP_MS) this.pause = this.endStep();
    }
  }

  private async endStep(): Promise<void> {
    await turn();
    this.spentMs = 0;
    this.pause = undefined;
  }
}
