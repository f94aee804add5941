/** Serialises work on the same key, in call order. Work on different keys runs in parallel. */
export class KeyedMutex {
  /** For each key whose work is running, the functions that let the next ones begin. */
  private readonly queues = new Map<string, Array<() => void>>();

  get size(): number {
    return this.queues.size;
  }

  isBusy(key: string): boolean {
    return this.queues.has(key);
  }

  /** If the key is free, the work begins before this returns. */
  async run<T>(key: string, work: () => Promise<T>): Promise<T> {
    const busy = this.queues.get(key);
    const queue = busy ?? [];
    if (busy) await new Promise<void>((begin) => busy.push(begin));
    else this.queues.set(key, queue);
    try {
      return await work();
    } finally {
      const beginNext = queue.shift();
      if (beginNext) beginNext();
      else this.queues.delete(key);
    }
  }
}
