import type { Key } from "../../core/key.ts";

const NEVER = Number.NEGATIVE_INFINITY;

/**
 * The time up to which this node's blobs are on all of their owners. Under constant uploads, every comparison finds
 * replicas that are still on their way, so the watermark follows the oldest one instead of waiting until none is
 * missing.
 */
export class ReplicationWatermark {
  /** Every blob that this node had at this time is on all owners with room. Null if there is no such time yet. */
  untilMs: number | null = null;
  /** Whether the last two comparisons have missed a replica of the same blob. */
  hasOverdue = false;
  /** For each blob that lacks a replica, when the last comparison began that did not find this. */
  private lackingSinceMs = new Map<Key, number>();
  private lastBegunMs = NEVER;

  /** Whether the last comparison missed a replica of this blob. */
  wasLacking(key: Key): boolean {
    return this.lackingSinceMs.has(key);
  }

  /** `lacking` must be the complete result of a comparison with all owners. */
  advance(begunMs: number, lacking: ReadonlySet<Key>): void {
    const before = this.lackingSinceMs;
    let untilMs = begunMs;
    this.lackingSinceMs = new Map();
    for (const key of lacking) {
      const sinceMs = before.get(key) ?? this.lastBegunMs;
      this.lackingSinceMs.set(key, sinceMs);
      untilMs = Math.min(untilMs, sinceMs);
    }
    this.hasOverdue = [...lacking].some((key) => before.has(key));
    this.untilMs = untilMs === NEVER ? null : untilMs;
    this.lastBegunMs = begunMs;
  }
}
