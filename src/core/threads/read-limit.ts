import { CaskError } from "../errors.ts";
import { CONNECTIONS_MAX_COUNT } from "../limits.ts";

/** How many reads of one replica the main thread has in progress. Each send thread may have one more. */
export const READS_PER_REPLICA = 2;

interface Queue {
  runningCount: number;
  /** Each function starts a read. */
  readonly waiting: Set<() => void>;
}

/**
 * Limits the concurrent reads of each replica.
 *
 * A read can't be canceled. If it hangs on a bad sector, it keeps one of the few disk threads of the process long after
 * its caller has given up. Clients repeat a download that stalls, and other nodes ask too, so one replica would soon
 * have all of these threads, and the node could neither read nor store anything else. A timeout does not prevent that,
 * because many reads may begin before the first one is late. So further reads wait here, where they occupy no thread.
 */
export class ReadLimit {
  private readonly maxRunning: number;
  private readonly queues = new Map<string | number, Queue>();

  constructor(maxRunning = READS_PER_REPLICA) {
    this.maxRunning = maxRunning;
  }

  /** Calls `read` when it is its turn. `signal` ends only the wait. Rejects with OVERLOADED if too many reads wait. */
  run<T>(replica: string | number, read: () => Promise<T>, signal?: AbortSignal): Promise<T> {
    const queue = this.queues.get(replica) ?? { runningCount: 0, waiting: new Set() };
    this.queues.set(replica, queue);
    if (queue.runningCount < this.maxRunning) return this.start(replica, queue, read);
    return new Promise((resolve, reject) => {
      signal?.throwIfAborted();
      if (queue.waiting.size >= CONNECTIONS_MAX_COUNT) {
        throw new CaskError("OVERLOADED", "too many reads wait for the same replica");
      }
      const onTurn = () => {
        signal?.removeEventListener("abort", onAbort);
        resolve(this.start(replica, queue, read));
      };
      const onAbort = () => {
        queue.waiting.delete(onTurn);
        reject(signal?.reason);
      };
      queue.waiting.add(onTurn);
      signal?.addEventListener("abort", onAbort, { once: true });
    });
  }

  /** The next read begins before the caller gets its result, so that the disk works while those bytes are verified. */
  private async start<T>(replica: string | number, queue: Queue, read: () => Promise<T>): Promise<T> {
    queue.runningCount++;
    try {
      return await read();
    } finally {
      queue.runningCount--;
      const [next] = queue.waiting;
      if (next) {
        queue.waiting.delete(next);
        next();
      } else if (queue.runningCount === 0) this.queues.delete(replica);
    }
  }
}
