import { messageOf, NotYetError } from "../errors.ts";
import { shortenKeys } from "../key.ts";
import { WORKER_BACKOFF_MAX_MS, WORKER_BACKOFF_MIN_MS } from "../limits.ts";
import type { Random } from "../random.ts";
import type { Services } from "../services.ts";

/** When to run the next step: immediately, after the worker's interval, or after `afterMs`. */
export type StepResult = "busy" | "idle" | { readonly afterMs: number };

export interface WorkerOptions extends Services {
  readonly name: string;
  /** Time between two steps if there is nothing to do. */
  readonly intervalMs: number;
  /** One unit of work. Must end soon after the signal is aborted. */
  readonly step: (signal: AbortSignal) => Promise<StepResult>;
  /** Called when an operator resumes the worker, whether or not it was paused. */
  readonly onResume?: () => void;
  readonly random: Random;
}

export interface WorkerStatus {
  readonly name: string;
  readonly state: "stopped" | "paused" | "waiting" | "working" | "failing";
  readonly steps: number;
  readonly failures: number;
  readonly lastError: string | null;
  readonly lastStepAtMs: number | null;
}

const JITTER = 0.1;
const NOT_YET_RETRY_MS = 2_000;
/** A paused worker checks its state this often; `resume` wakes it anyway. */
const PAUSED_MS = 60_000;

/** A background loop. Handles waiting, jitter, back-off after errors, pausing and stopping. */
export class Worker {
  readonly name: string;
  /** Lengthens the wait after a step that found nothing urgent. `wake` still ends it. */
  leastWaitMs = 0;
  private readonly options: WorkerOptions;
  private readonly controller = new AbortController();
  private loop: Promise<void> | undefined;
  private state: WorkerStatus["state"] = "stopped";
  private steps = 0;
  private failures = 0;
  /** When the first of the current run of failures happened, or null after a success. */
  private failingSinceMs: number | null = null;
  private lastError: string | null = null;
  private lastStepAtMs: number | null = null;
  private paused = false;
  private woken = false;
  private endWait: () => void = () => undefined;

  constructor(options: WorkerOptions) {
    this.options = options;
    this.name = options.name;
  }

  start(): void {
    this.loop ??= this.run();
  }

  async stop(): Promise<void> {
    this.controller.abort(new Error("stopped"));
    this.endWait();
    await this.loop;
    this.state = "stopped";
  }

  /** Runs the next step immediately, or right after the running one. */
  wake(): void {
    this.woken = true;
    if (!this.paused) this.endWait();
  }

  /** Starts no further steps until `resume`. A running step continues to its end. */
  pause(): void {
    this.paused = true;
  }

  resume(): void {
    this.paused = false;
    this.options.onResume?.();
    this.wake();
  }

  status(): WorkerStatus {
    const { name, steps, failures, lastError, lastStepAtMs } = this;
    const state = this.paused && this.state !== "working" && this.state !== "stopped" ? "paused" : this.state;
    return { name, state, steps, failures, lastError, lastStepAtMs };
  }

  private async run(): Promise<void> {
    const { signal } = this.controller;
    while (!signal.aborted) {
      this.woken = false;
      const waitMs = this.paused ? PAUSED_MS : await this.oneStep(signal);
      if (!signal.aborted && !this.woken) await this.wait(waitMs);
    }
  }

  private async wait(ms: number): Promise<void> {
    const controller = new AbortController();
    this.endWait = () => controller.abort("woken");
    // in both cases the loop checks what to do
    await this.options.clock.sleep(ms, controller.signal).catch(() => undefined);
    this.endWait = () => undefined;
  }

  private async oneStep(signal: AbortSignal): Promise<number> {
    this.state = "working";
    try {
      const result = await this.options.step(signal);
      this.failingSinceMs = null;
      this.state = "waiting";
      if (result === "busy") return 0;
      return this.jittered(Math.max(this.leastWaitMs, result === "idle" ? this.options.intervalMs : result.afterMs));
    } catch (error) {
      return this.failed(error, signal);
    } finally {
      this.steps++;
      this.lastStepAtMs = this.options.clock.wallMs();
    }
  }

  private failed(error: unknown, signal: AbortSignal): number {
    if (signal.aborted) return 0;
    if (error instanceof NotYetError) {
      this.state = "waiting";
      return this.jittered(NOT_YET_RETRY_MS);
    }
    this.state = "failing";
    this.failures++;
    this.lastError = shortenKeys(messageOf(error));
    this.options.log.warn({ worker: this.name, err: error }, `worker ${this.name} failed and will retry`);
    // The wait grows with the age of the fault. A count of failures would also grow with each wake-up.
    const nowMs = this.options.clock.nowMs();
    this.failingSinceMs ??= nowMs;
    const firstMs = 2 * Math.max(WORKER_BACKOFF_MIN_MS, this.options.intervalMs);
    return this.jittered(Math.min(WORKER_BACKOFF_MAX_MS, firstMs + nowMs - this.failingSinceMs));
  }

  private jittered(ms: number): number {
    return ms * (1 + JITTER * (2 * this.options.random.next() - 1));
  }
}
