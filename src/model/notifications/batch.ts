import type { Clock } from "../../core/async/clock.ts";
import type { ObjectEvent } from "../metadata/store/events/event.ts";
import type { Failure } from "../metadata/store/events/queues.ts";

/** Concurrent requests per queue. Events for the same object key are sent in sequence. */
const LANES_COUNT = 8;

const RETRY_MIN_MS = 250;
const RETRY_MAX_MS = 10_000;

/** A pause between two attempts ends within this time if the event is skipped. */
const LOOK_EVERY_MS = 1_000;

/** Why a target has not accepted an event. It names neither the URL nor a secret. */
export interface Refusal {
  readonly message: string;
  /** Whether the target responded. If it did not, another node may still reach it. */
  readonly isAnswer: boolean;
  /** No connection was made, so the event itself can't be the reason. */
  readonly isUnsent?: boolean;
}

export interface BatchOptions {
  readonly events: readonly ObjectEvent[];
  /** Makes one delivery attempt. Resolves with null if the event needs no further one. */
  readonly send: (event: ObjectEvent) => Promise<Refusal | null>;
  /** Whether an event is given up. Asked only after it has failed, or while the target accepts no connections. */
  readonly givesUp: (event: ObjectEvent) => boolean;
  readonly clock: Clock;
}

/** Sends one page of events, and retries each until the target accepts it. */
export class Batch {
  /** How many consecutive events from the start of the page are done. */
  doneCount = 0;
  private readonly options: BatchOptions;
  private readonly done = new Set<number>();
  private readonly failures = new Map<number, Failure & Refusal>();
  private readonly lastPerObject = new Map<string, Promise<boolean>>();
  private readonly stopping = new AbortController();
  private takenCount = 0;
  private isUnreachable = false;

  constructor(options: BatchOptions) {
    this.options = options;
  }

  /** The last failure of the first event that is not done. */
  get failure(): (Failure & Refusal) | undefined {
    return this.failures.get(this.doneCount);
  }

  async run(): Promise<void> {
    await Promise.all(Array.from({ length: LANES_COUNT }, () => this.runLane()));
  }

  /** Events in flight still get their first attempt, so a healthy target has received none beyond `doneCount`. */
  stop(): void {
    this.stopping.abort("stopped");
  }

  private async runLane(): Promise<void> {
    const { events } = this.options;
    while (this.takenCount < events.length && !this.stopping.signal.aborted) {
      const at = this.takenCount++;
      const { name } = (events[at] as ObjectEvent).version;
      const sending = this.lastPerObject.get(name)?.then((isDone) => isDone && this.deliver(at)) ?? this.deliver(at);
      this.lastPerObject.set(name, sending);
      if (await sending) this.done.add(at);
      while (this.done.delete(this.doneCount)) this.doneCount++;
    }
  }

  /** Retries one event until it is done. Resolves with false if the batch stops first. */
  private async deliver(at: number): Promise<boolean> {
    const { events, send, givesUp, clock } = this.options;
    const event = events[at] as ObjectEvent;
    const { signal } = this.stopping;
    // With a connection timeout for each expired event, a backlog could grow faster than it is given up.
    if (this.isUnreachable && givesUp(event)) return true;
    for (let pauseMs = RETRY_MIN_MS; ; pauseMs = Math.min(2 * pauseMs, RETRY_MAX_MS)) {
      const refusal = await send(event);
      this.isUnreachable = refusal?.isUnsent === true;
      if (!refusal || (!signal.aborted && givesUp(event))) return true;
      this.failures.set(at, { ...refusal, atMs: clock.wallMs(), stamp: event.stamp, name: event.version.name });
      for (let restMs = pauseMs; restMs > 0; restMs -= LOOK_EVERY_MS) {
        await clock.sleep(Math.min(restMs, LOOK_EVERY_MS), signal).catch(() => undefined);
        if (signal.aborted) return false;
        if (!givesUp(event)) continue;
        this.isUnreachable = false; // the target may have returned during the pause
        return true;
      }
    }
  }
}
