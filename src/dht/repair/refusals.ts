import { LRUCache } from "lru-cache";
import type { Clock } from "../../core/async/clock.ts";
import type { Key } from "../../core/key.ts";
import { isShortOf, type ReplicaPurpose, type Shortage } from "../../core/space-policy.ts";
import type { ViewNode } from "../cluster/cluster-view.ts";

/** A replica is offered again after this time, or as soon as the node reports another shortage. */
export const REFUSAL_REMEMBERED_MS = 600_000;

/** A rescue gets an early second try, because a node may lack the room only until its next compaction. */
const FIRST_RESCUE_REMEMBERED_MS = 30_000;

const REFUSALS_MAX_COUNT = 50_000;

interface Refusal {
  readonly purpose: ReplicaPurpose;
  readonly shortage: Shortage | undefined;
  readonly untilMs: number;
}

/**
 * The replicas that were too large for a nearly full node. Gossip can't tell that, because the node still takes smaller
 * ones. Repair would send them again every few seconds, and never try the next node.
 */
export class Refusals {
  private readonly clock: Pick<Clock, "nowMs">;
  private readonly refusals = new LRUCache<string, Refusal>({ maxSize: REFUSALS_MAX_COUNT, sizeCalculation: () => 1 });

  constructor(clock: Pick<Clock, "nowMs">) {
    this.clock = clock;
  }

  note(key: Key, { uuid, shortage }: ViewNode, purpose: ReplicaPurpose): void {
    const id = `${key} ${uuid}`;
    const isFirstRescue = purpose === "rescue" && this.refusals.get(id)?.purpose !== "rescue";
    const untilMs = this.clock.nowMs() + (isFirstRescue ? FIRST_RESCUE_REMEMBERED_MS : REFUSAL_REMEMBERED_MS);
    this.refusals.set(id, { purpose, shortage, untilMs });
  }

  /** Whether the node has refused the blob at any time, so that it is likely to do so again. */
  hasEver(key: Key, { uuid }: ViewNode): boolean {
    return this.refusals.has(`${key} ${uuid}`);
  }

  /** Whether the node has refused the blob for this purpose or a more important one. */
  has(key: Key, { uuid, shortage }: ViewNode, purpose: ReplicaPurpose): boolean {
    const refusal = this.refusals.get(`${key} ${uuid}`);
    if (!refusal || refusal.shortage !== shortage) return false;
    return this.clock.nowMs() < refusal.untilMs && isShortOf(purpose, refusal.purpose);
  }
}
