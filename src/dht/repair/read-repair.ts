import type { Clock } from "../../core/async/clock.ts";
import type { Key } from "../../core/key.ts";
import type { RepairQueue } from "./repair-queue.ts";

/** Keys remembered so that repeated GETs do not cause repeated checks. */
export const READ_REPAIR_MAX_COUNT = 10_000;
export const READ_REPAIR_INTERVAL_MS = 600_000;

/** Low priority: a blob that could be read is probably complete. */
const PROBABLY_WHOLE = 7;
/** High priority: clients read the blob here, and each time another node has to send it. */
const MISSING_HERE = 1;

/** Queues blobs for a check after clients have read them. */
export class ReadRepair {
  private readonly queue: Pick<RepairQueue, "add" | "isBusy">;
  private readonly clock: Clock;
  private readonly notedMs = new Map<Key, number>();

  constructor(queue: Pick<RepairQueue, "add" | "isBusy">, clock: Clock) {
    this.queue = queue;
    this.clock = clock;
  }

  fetched(key: Key, isMissing = false): void {
    const nowMs = this.clock.nowMs();
    const before = this.notedMs.get(key);
    if (before !== undefined && nowMs - before < READ_REPAIR_INTERVAL_MS) return;
    if ((this.queue.isBusy && !isMissing) || !this.makeRoom(nowMs)) return;
    this.notedMs.delete(key);
    this.notedMs.set(key, nowMs);
    this.queue.add(key, isMissing ? MISSING_HERE : PROBABLY_WHOLE);
  }

  private makeRoom(nowMs: number): boolean {
    for (const [key, atMs] of this.notedMs) {
      if (nowMs - atMs < READ_REPAIR_INTERVAL_MS) break;
      this.notedMs.delete(key);
    }
    return this.notedMs.size < READ_REPAIR_MAX_COUNT;
  }
}
