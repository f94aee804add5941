import type { Clock } from "../../core/async/clock.ts";
import { withTimeout } from "../../core/async/deadlines.ts";
import type { Key } from "../../core/key.ts";

interface Read {
  /** When it began, or when an earlier read of its replica last completed. */
  movedMs: number;
}

/**
 * Times out a read only if the queue in front of it stands still.
 *
 * The reads of one replica take turns (`ReadLimit`), so on a slow disk, the last of many clients waits far longer than
 * any read takes. Its deadline therefore starts again whenever an earlier read of that replica completes. Later reads
 * don't count: those of the sound parts of a replica must not keep a client waiting that hangs on a bad sector.
 */
export class ReadDeadlines {
  private readonly clock: Clock;
  /** The reads of each replica, in the order in which they began. */
  private readonly queues = new Map<Key, Read[]>();

  constructor(clock: Clock) {
    this.clock = clock;
  }

  /** Rejects with `late()` after `ms` without progress. The work continues. */
  async run<T>(key: Key, ms: number, work: Promise<T>, late: () => Error): Promise<T> {
    const { clock, queues } = this;
    const read = { movedMs: clock.nowMs() };
    const queue = queues.get(key) ?? [];
    queues.set(key, queue);
    queue.push(read);
    try {
      const result = await withTimeout(clock, ms, work, late, () => read.movedMs);
      const nowMs = clock.nowMs();
      for (const later of queue.slice(queue.indexOf(read) + 1)) later.movedMs = nowMs;
      return result;
    } finally {
      queue.splice(queue.indexOf(read), 1);
      if (queue.length === 0) queues.delete(key);
    }
  }
}
