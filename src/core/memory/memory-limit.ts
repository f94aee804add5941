import { InFlight } from "./in-flight.ts";

export interface MemoryUse {
  add(bytes: number): void;
  /** Must be called once, also after `giveUp`. */
  end(): void;
}

/** Limits the memory that many users hold together. Above it, the oldest must release theirs. */
export class MemoryLimit {
  private readonly maxBytes: number;
  /** The current users of memory, in the order of their start. */
  private readonly uses = new InFlight<{ readonly giveUp: () => void }>();
  private usedBytes = 0;

  constructor(maxBytes: number) {
    this.maxBytes = maxBytes;
  }

  /** `giveUp` must call `end`. */
  begin(giveUp: () => void): MemoryUse {
    let ownBytes = 0;
    const remove = this.uses.add({ giveUp });
    return {
      add: (bytes) => {
        ownBytes += bytes;
        this.usedBytes += bytes;
        if (this.usedBytes > this.maxBytes) this.free();
      },
      end: () => {
        remove();
        this.usedBytes -= ownBytes;
        ownBytes = 0;
      },
    };
  }

  private free(): void {
    for (const { giveUp } of this.uses.items()) {
      if (this.usedBytes <= this.maxBytes) return;
      giveUp();
    }
  }
}
