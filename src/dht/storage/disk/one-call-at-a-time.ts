import type { Clock } from "../../../core/async/clock.ts";
import { patient } from "../../../core/async/patient-clock.ts";
import { CaskError } from "../../../core/errors.ts";

/** A call that takes longer is taken to hang. Its caller has another way, so an error costs only some CPU time. */
export const SIBLING_CALL_TIMEOUT_MS = 1_000;

interface Call {
  readonly run: () => Promise<void>;
  /** Undefined for a call that must be made, however late. */
  readonly reject?: (error: CaskError) => void;
}

/**
 * Confines a drive that may hang to one thread.
 *
 * A system call can't be canceled, so one that hangs keeps its thread, and a few of them would leave this process none
 * for its own drive. So the next call begins only when the last one has returned. Once a call is overdue, its caller
 * and all who wait get an error, as does each new caller until it returns.
 */
export class OneCallAtATime {
  private readonly folder: string;
  private readonly clock: Clock;
  private waiting: Call[] = [];
  private isRunning = false;
  private isStuck = false;

  constructor(folder: string, clock: Clock) {
    this.folder = folder;
    this.clock = patient(clock);
  }

  /** `discard` gets a result that comes after the promise was rejected. */
  run<T>(work: () => Promise<T>, discard?: (late: T) => void): Promise<T> {
    if (this.isStuck) return Promise.reject(this.stuck());
    const { promise, resolve, reject } = Promise.withResolvers<T>();
    const deliver = (result: T) => (this.isStuck ? discard?.(result) : resolve(result));
    this.add({ run: () => Promise.try(work).then(deliver, reject), reject });
    return promise;
  }

  /** For closing a file. The outcome is ignored. */
  runEventually(work: () => Promise<void>): void {
    this.add({ run: () => Promise.try(work).catch(() => undefined) });
  }

  private add(call: Call): void {
    this.waiting.push(call);
    if (!this.isRunning) void this.runAll();
  }

  private async runAll(): Promise<void> {
    this.isRunning = true;
    while (this.waiting.length > 0) {
      const call = this.waiting.shift() as Call;
      const cancel = this.clock.timer(SIBLING_CALL_TIMEOUT_MS, () => this.giveUp(call));
      await call.run();
      cancel();
      this.isStuck = false;
    }
    this.isRunning = false;
  }

  private giveUp(overdue: Call): void {
    this.isStuck = true;
    const error = this.stuck();
    for (const { reject } of [overdue, ...this.waiting]) reject?.(error);
    this.waiting = this.waiting.filter(({ reject }) => !reject);
  }

  private stuck(): CaskError {
    return new CaskError("STORAGE_FAILED", `the drive of ${this.folder} does not respond`);
  }
}
