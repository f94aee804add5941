import { type Clock, withGrace } from "../../../core/async/clock.ts";
import { patient } from "../../../core/async/patient-clock.ts";
import { Semaphore } from "../../../core/async/semaphore.ts";
import { CaskError } from "../../../core/errors.ts";

/** A call that takes longer is taken to hang. Its caller has another way, so an error costs only some CPU time. */
export const SIBLING_CALL_TIMEOUT_MS = 1_000;

/** With only one, all downloads from a drive would share one read in each turn of a busy event loop, and starve. */
export const CALLS_PER_DRIVE = 3;

/** Each node of a machine has these threads, so their number must not grow with the square of the drives. */
const THREADS_MAX_COUNT = 4 * CALLS_PER_DRIVE;

/** How many disk threads a node needs in addition to those for its own drive. */
export function siblingThreadCount(siblingCount: number): number {
  return Math.min(siblingCount * CALLS_PER_DRIVE, THREADS_MAX_COUNT);
}

/** The limit that the calls to all other drives share. */
export function siblingThreads(): Semaphore {
  return new Semaphore("calls to other drives", THREADS_MAX_COUNT, Number.POSITIVE_INFINITY);
}

interface Call {
  readonly run: () => Promise<void>;
  /** Undefined for a call that must be made, however late. */
  readonly giveUp?: (error: CaskError) => void;
}

/**
 * Confines another drive, which may hang, to a few threads.
 *
 * A system call can't be canceled, so one that hangs keeps its thread, and enough of them would leave this process none
 * for its own drive. So further calls wait here, where they occupy no thread. Once a call is overdue, its caller and
 * all who wait get an error, as does each new caller until it returns.
 */
export class SiblingCalls {
  private readonly folder: string;
  private readonly threads: Semaphore;
  private readonly clock: Clock;
  private waiting: Call[] = [];
  private runningCount = 0;
  private readonly overdue = new Set<Call>();

  constructor(folder: string, threads: Semaphore, clock: Clock) {
    this.folder = folder;
    this.threads = threads;
    this.clock = patient(clock);
  }

  /** `discard` gets a result that comes after the promise was rejected. */
  run<T>(work: () => Promise<T>, discard?: (late: T) => void): Promise<T> {
    if (this.overdue.size > 0) return Promise.reject(this.stuck());
    const { promise, resolve, reject } = Promise.withResolvers<T>();
    const deliver = (result: T) => (this.overdue.has(call) ? discard?.(result) : resolve(result));
    const call: Call = { run: () => this.threads.run(work).then(deliver, reject), giveUp: reject };
    this.add(call);
    return promise;
  }

  /** For closing a file. The outcome is ignored. */
  runEventually(work: () => Promise<void>): void {
    this.add({ run: () => this.threads.run(work).catch(() => undefined) });
  }

  private add(call: Call): void {
    this.waiting.push(call);
    if (this.runningCount < CALLS_PER_DRIVE) void this.runWaiting();
  }

  private async runWaiting(): Promise<void> {
    this.runningCount++;
    while (this.waiting.length > 0) {
      const call = this.waiting.shift() as Call;
      const cancel = this.clock.timer(withGrace(this.clock, SIBLING_CALL_TIMEOUT_MS), () => this.noteOverdue(call));
      await call.run();
      cancel();
      this.overdue.delete(call);
    }
    this.runningCount--;
  }

  private noteOverdue(call: Call): void {
    this.overdue.add(call);
    const error = this.stuck();
    for (const { giveUp } of [call, ...this.waiting]) giveUp?.(error);
    this.waiting = this.waiting.filter(({ giveUp }) => !giveUp);
  }

  private stuck(): CaskError {
    return new CaskError("STORAGE_FAILED", `the drive of ${this.folder} does not respond`);
  }
}
