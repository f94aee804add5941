/** Until it is acknowledged or refused, a write may take effect at any time. */
export interface PendingWrite {
  acknowledge(): void;
  refuse(): void;
}

interface Write<T> {
  readonly value: T;
  endedAt: number;
}

/** Knows which values a read may return while several clients write. Times are those of a logical clock. */
export class Register<T> {
  private readonly writes = new Set<Write<T>>();
  private clock = 0;
  /** The latest start of an acknowledged write, which has replaced all writes that ended before. */
  private replacedBefore = 0;

  constructor(initial: T) {
    this.beginWrite(initial).acknowledge();
  }

  beginWrite(value: T): PendingWrite {
    const begunAt = ++this.clock;
    const write = { value, endedAt: Number.POSITIVE_INFINITY };
    this.writes.add(write);
    return {
      acknowledge: () => {
        write.endedAt = ++this.clock;
        this.replacedBefore = Math.max(this.replacedBefore, begunAt);
      },
      refuse: () => void this.writes.delete(write),
    };
  }

  /** Call it before the request. After the response, the result lists the values that may have been current between. */
  beginRead(): () => T[] {
    const { replacedBefore } = this;
    return () => [...this.writes].filter(({ endedAt }) => endedAt > replacedBefore).map(({ value }) => value);
  }
}
