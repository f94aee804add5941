import type { Clock } from "../../core/async/clock.ts";
import { hexOf, type Key } from "../../core/key.ts";

/** With 32 bits, ticks of this length last for 13 years. */
const TICK_MS = 100;

/** Where the three slots of a blob are read from its hash. Each takes eight hexadecimal digits. */
const SLOT_OFFSETS = [0, 8, 16];

/**
 * Remembers when this process last *used* the replica of each blob: it stored the replica, acknowledged an upload of
 * it, vouched for it, or sent it to another node. A clean-up deletes no blob that any node has used lately.
 *
 * This is a Bloom filter with times in place of bits. A use writes the present time into three slots, and a blob counts
 * as used if all three are recent. So it never forgets a use, whatever their number, and needs a fixed amount of
 * memory. The price is that other blobs can fill all three slots, and an unused blob then stays until a later clean-up.
 */
export class RecentUses {
  /** The monotonic time before which nothing is known. */
  readonly sinceMs: number;
  private readonly clock: Pick<Clock, "nowMs">;
  private readonly slotCount: number;
  /** The tick after the last use, or 0. It is allocated at the first use, because many nodes store only objects. */
  private ticks: Uint32Array | undefined;

  constructor(clock: Pick<Clock, "nowMs">, sizeBytes: number) {
    this.clock = clock;
    this.sinceMs = clock.nowMs();
    this.slotCount = Math.floor(sizeBytes / Uint32Array.BYTES_PER_ELEMENT);
  }

  note(key: Key): void {
    this.ticks ??= new Uint32Array(this.slotCount);
    const nextTick = this.tickAt(this.clock.nowMs()) + 1;
    for (const offset of SLOT_OFFSETS) this.ticks[this.slotOf(key, offset)] = nextTick;
  }

  /** False if the blob was certainly not used at or after this monotonic time. */
  mayHaveSince(key: Key, timeMs: number): boolean {
    if (timeMs < this.sinceMs) return true;
    const tick = this.tickAt(timeMs);
    return SLOT_OFFSETS.every((offset) => (this.ticks?.[this.slotOf(key, offset)] ?? 0) > tick);
  }

  private tickAt(timeMs: number): number {
    return Math.floor((timeMs - this.sinceMs) / TICK_MS);
  }

  private slotOf(key: Key, offset: number): number {
    return Number.parseInt(hexOf(key).slice(offset, offset + 8), 16) % this.slotCount;
  }
}
