interface Broadcast {
  readonly about: string;
  readonly bytes: Uint8Array;
  /** The member that needs no copy of it. */
  readonly notFor: string | null;
  readonly id: number;
  sentCount: number;
}

export interface Room {
  readonly bytes: number;
  readonly overheadBytes: number;
  readonly maxCount: number;
  readonly sendsMax: number;
  readonly to?: string | undefined;
}

/** In memberlist's order: fewest transmissions, longest that fits, newest. One for each member. */
export class BroadcastQueue {
  private broadcasts: Broadcast[] = [];
  private readonly maxCount: number;
  private nextId = 0;

  constructor(maxCount: number) {
    this.maxCount = maxCount;
  }

  get size(): number {
    return this.broadcasts.length;
  }

  has(about: string): boolean {
    return this.broadcasts.some((broadcast) => broadcast.about === about);
  }

  add(about: string, bytes: Uint8Array, notFor: string | null = null): void {
    this.broadcasts = this.broadcasts.filter((older) => older.about !== about);
    if (this.size >= this.maxCount) this.broadcasts.sort(inOrder).pop();
    this.broadcasts.push({ about, bytes, notFor, id: this.nextId++, sentCount: 0 });
  }

  clear(): void {
    this.broadcasts = [];
  }

  /** Takes messages for one packet. Each is returned `sendsMax` times in total. */
  take({ bytes, overheadBytes, maxCount, sendsMax, to }: Room): Uint8Array[] {
    const taken: Uint8Array[] = [];
    let freeBytes = bytes;
    for (const broadcast of this.broadcasts.sort(inOrder)) {
      const neededBytes = overheadBytes + broadcast.bytes.length;
      if (taken.length === maxCount) break;
      if (neededBytes > freeBytes || broadcast.notFor === to) continue;
      freeBytes -= neededBytes;
      taken.push(broadcast.bytes);
      broadcast.sentCount++;
    }
    this.broadcasts = this.broadcasts.filter(({ sentCount }) => sentCount < sendsMax);
    return taken;
  }
}

function inOrder(a: Broadcast, b: Broadcast): number {
  return a.sentCount - b.sentCount || b.bytes.length - a.bytes.length || b.id - a.id;
}
