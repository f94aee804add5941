import type { Clock } from "../../core/async/clock.ts";

export const STEP_SECONDS = 20;

/** This many steps cover one hour. */
export const STEPS_COUNT = 180;

/** The first class of durations ends here, and each next one at twice the time. */
const FIRST_CLASS_MS = 0.25;
const CLASSES_COUNT = 18;

/**
 * Requests of the last hour. `end`: the time at which the last step ended, in steps since 1970.
 * `steps`: how many requests of each class every step had, without the zeros at its end.
 */
export interface TrafficHistory {
  readonly end: number;
  readonly steps: ReadonlyArray<readonly number[]>;
}

/** Counts requests by duration. Costs nothing while there are none. */
export class Traffic {
  private readonly clock: Pick<Clock, "wallMs">;
  private readonly counts = new Uint32Array(STEPS_COUNT * CLASSES_COUNT);
  /** The step to which the counts in each place belong. */
  private readonly steps = new Float64Array(STEPS_COUNT);

  constructor(clock: Pick<Clock, "wallMs">) {
    this.clock = clock;
  }

  note(seconds: number): void {
    const step = this.now();
    const place = step % STEPS_COUNT;
    const start = place * CLASSES_COUNT;
    if (this.steps[place] !== step) {
      this.steps[place] = step;
      this.counts.fill(0, start, start + CLASSES_COUNT);
    }
    const at = start + classOf(seconds * 1_000);
    this.counts[at] = (this.counts[at] as number) + 1;
  }

  /** Without the current step, which is not complete. */
  lastHour(): TrafficHistory {
    const end = this.now();
    const steps = Array.from({ length: STEPS_COUNT - 1 }, (_, i) => this.countsOf(end - STEPS_COUNT + 1 + i));
    return { end, steps };
  }

  private countsOf(step: number): number[] {
    const place = step % STEPS_COUNT;
    if (this.steps[place] !== step) return [];
    const counts = [...this.counts.subarray(place * CLASSES_COUNT, (place + 1) * CLASSES_COUNT)];
    return counts.slice(0, counts.findLastIndex((count) => count > 0) + 1);
  }

  private now(): number {
    return Math.floor(this.clock.wallMs() / (1_000 * STEP_SECONDS));
  }
}

function classOf(ms: number): number {
  return Math.min(CLASSES_COUNT - 1, Math.max(0, Math.ceil(Math.log2(ms / FIRST_CLASS_MS))));
}

/** Adds the requests of several nodes. Steps that a node does not report count as empty. */
export function sumOf(histories: readonly TrafficHistory[]): TrafficHistory {
  const end = Math.max(0, ...histories.map((history) => history.end));
  const steps = Array.from({ length: STEPS_COUNT - 1 }, (_, i) => {
    const step = end - STEPS_COUNT + 1 + i;
    return added(histories.map((history) => history.steps[step - history.end + history.steps.length] ?? []));
  });
  return { end, steps };
}

export function added(steps: ReadonlyArray<readonly number[]>): number[] {
  const length = Math.max(0, ...steps.map((step) => step.length));
  return Array.from({ length }, (_, i) => steps.reduce((sum, step) => sum + (step[i] ?? 0), 0));
}

export function countIn(step: readonly number[]): number {
  return step.reduce((sum, count) => sum + count, 0);
}

/** Returns the time within which this share of the requests ended, or null without requests. */
export function percentileMs(step: readonly number[], share: number): number | null {
  let left = countIn(step) * share;
  if (left === 0) return null;
  const at = step.findIndex((count) => {
    left -= count;
    return left <= 0;
  });
  const endMs = FIRST_CLASS_MS * 2 ** at;
  // evenly distributed within the class
  return endMs * 2 ** (left / (step[at] as number));
}
