import { SystemClock } from "../../../src/core/async/clock.ts";

/** Real time, except that a sleep ends at once: the time is later then, and due timers have fired. */
export class JumpingClock extends SystemClock {
  /** What was left out until now. */
  jumpedMs = 0;
  private readonly waiting = new Set<{ readonly atMs: number; readonly fire: () => void }>();

  /** Tests jump by exactly the length of a timeout. A grace would then have to pass in real time. */
  override get graceMs(): undefined {
    return undefined;
  }

  override nowMs(): number {
    return super.nowMs() + this.jumpedMs;
  }

  override async sleep(ms: number, signal?: AbortSignal): Promise<void> {
    signal?.throwIfAborted();
    this.jump(ms);
  }

  override timer(ms: number, then: () => void): () => void {
    const cancel = super.timer(ms, () => entry.fire());
    const end = () => {
      cancel();
      this.waiting.delete(entry);
    };
    const fire = () => {
      end();
      then();
    };
    const entry = { atMs: this.nowMs() + ms, fire };
    this.waiting.add(entry);
    return end;
  }

  jump(ms: number): void {
    this.jumpedMs += ms;
    const due = [...this.waiting].filter(({ atMs }) => atMs <= this.nowMs()).sort((a, b) => a.atMs - b.atMs);
    for (const { fire } of due) fire();
  }
}
