import type { Clock } from "../../../src/core/async/clock.ts";

interface Due {
  readonly atMs: number;
  readonly order: number;
  /** Undefined if it was cancelled or executed. */
  act: (() => void) | undefined;
}

/** Cancelled entries are removed from the heap only if there are at least this many. */
const CANCELLED_LEAST_COUNT = 100;

/**
 * Simulated time: a heap of timers, which only fire while `runUntil` runs. Timers for the same time
 * fire in the order in which they were set.
 */
export class SimTime {
  nowMs = 0;
  /** All wall clocks have skipped this time, for which no timer has fired. */
  skippedMs = 0;
  private readonly heap: Due[] = [];
  private asked = 0;
  /** The number of cancelled entries in the heap. */
  private cancelled = 0;

  at(atMs: number, then: () => void): () => void {
    const due: Due = { atMs: Math.max(atMs, this.nowMs), order: this.asked++, act: then };
    this.push(due);
    return () => this.cancel(due);
  }

  /**
   * Fires all timers that are due until `untilMs`. After each, everything continues that does not
   * wait for time to pass.
   */
  async runUntil(untilMs: number, afterEach: () => void = () => undefined): Promise<void> {
    await turn();
    for (let next = this.pop(untilMs); next; next = this.pop(untilMs)) {
      const { act } = next;
      if (!act) {
        this.cancelled--;
        continue;
      }
      next.act = undefined;
      this.nowMs = next.atMs;
      act();
      await settle();
      afterEach();
    }
    this.nowMs = untilMs;
  }

  /**
   * Most timers are timeouts that are cancelled. Removing them keeps the heap small and releases
   * their memory early.
   */
  private cancel(due: Due): void {
    if (!due.act) return;
    due.act = undefined;
    this.cancelled++;
    if (this.cancelled < CANCELLED_LEAST_COUNT || this.cancelled < this.heap.length / 2) return;
    // a sorted array is a heap
    const left = this.heap.filter(({ act }) => act).sort((a, b) => (isBefore(a, b) ? -1 : 1));
    this.heap.length = 0;
    this.heap.push(...left);
    this.cancelled = 0;
  }

  private push(due: Due): void {
    const { heap } = this;
    let i = heap.push(due) - 1;
    while (i > 0) {
      const parent = (i - 1) >> 1;
      if (!isBefore(due, heap[parent] as Due)) break;
      heap[i] = heap[parent] as Due;
      i = parent;
    }
    heap[i] = due;
  }

  private pop(untilMs: number): Due | undefined {
    const { heap } = this;
    const first = heap[0];
    if (!first || first.atMs > untilMs) return undefined;
    const last = heap.pop() as Due;
    if (heap.length === 0) return first;
    let i = 0;
    while (true) {
      let child = 2 * i + 1;
      if (child >= heap.length) break;
      if (child + 1 < heap.length && isBefore(heap[child + 1] as Due, heap[child] as Due)) child++;
      if (!isBefore(heap[child] as Due, last)) break;
      heap[i] = heap[child] as Due;
      i = child;
    }
    heap[i] = last;
    return first;
  }
}

function isBefore(a: Due, b: Due): boolean {
  return a.atMs < b.atMs || (a.atMs === b.atMs && a.order < b.order);
}

/**
 * Lets all promises settle. There is no real input or output, and `nextTick` runs when no promise
 * can continue.
 */
function settle(): Promise<void> {
  return new Promise((resolve) => process.nextTick(resolve));
}

/** Runs one turn of the event loop, which is more expensive and so done only sometimes. */
function turn(): Promise<void> {
  return new Promise((resolve) => setImmediate(resolve));
}

export const WALL_START_MS = 1_700_000_000_000;

/**
 * The clock of one process. It ends with the process, stops while it is suspended, and its
 * wall-clock time may be wrong.
 */
export class SimClock implements Clock {
  private readonly time: SimTime;
  private readonly wallOffsetMs: number;
  readonly startedMs: number;
  private dead = false;
  private frozenUntilMs = Number.NEGATIVE_INFINITY;

  constructor(time: SimTime, wallOffsetMs: number) {
    this.time = time;
    this.wallOffsetMs = wallOffsetMs;
    this.startedMs = time.nowMs;
  }

  kill(): void {
    this.dead = true;
  }

  freeze(ms: number): void {
    this.frozenUntilMs = Math.max(this.frozenUntilMs, this.time.nowMs + ms);
  }

  get isFrozen(): boolean {
    return this.time.nowMs < this.frozenUntilMs;
  }

  /** When it was last frozen. */
  get troubledMs(): number {
    return Math.min(this.frozenUntilMs, this.time.nowMs);
  }

  wallMs(): number {
    return Math.floor(WALL_START_MS + this.wallOffsetMs + this.time.skippedMs + this.time.nowMs);
  }

  nowMs(): number {
    return this.time.nowMs;
  }

  timer(ms: number, then: () => void): () => void {
    const fire = () => {
      if (this.dead) return;
      if (this.isFrozen) cancel = this.time.at(this.frozenUntilMs, fire);
      else then();
    };
    let cancel = this.time.at(this.time.nowMs + ms, fire);
    return () => cancel();
  }

  sleep(ms: number, signal?: AbortSignal): Promise<void> {
    return new Promise((resolve, reject) => {
      if (signal?.aborted) return reject(signal.reason);
      const onAbort = () => {
        cancel();
        reject(signal?.reason);
      };
      const cancel = this.timer(ms, () => {
        signal?.removeEventListener("abort", onAbort);
        resolve();
      });
      signal?.addEventListener("abort", onAbort, { once: true });
    });
  }
}
