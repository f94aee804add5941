/** Finds the restore points that undo a loss. Decision 145 has the reasons. */

import type { Key } from "../../../core/key.ts";
import type { Candidate } from "../snapshots/choice.ts";
import type { Target } from "../targets/target.ts";
import { type Item, ItemTable } from "./item-table.ts";
import { type RestorePoint, Timeline } from "./timeline.ts";

const POINTS_MAX_COUNT = 5;
/**
 * A bucket is steady while it holds this share of each earlier state. The share is lower between snapshots, because a
 * bucket that rotates its keys briefly holds two generations.
 */
const FLOOR_SHARES = { snapshot: 9 / 10, changes: 1 / 2 };
/** Weights are integers, so that points with the same items get exactly the same share. */
const WEIGHTS = { lost: 10, replaced: 1 };
const UNITS = ["count", "bytes"] as const;

type Amount = Record<(typeof UNITS)[number], number>;

export interface PointBeforeLoss {
  readonly point: RestorePoint;
  /** How many of the missing objects and blobs it has in their last version, apart from those of better points. */
  readonly missingCount: number;
}

export interface LossHistory {
  /**
   * The best one first. There are several if no single state has everything, as when uploads went on during the loss.
   */
  readonly beforeLoss: readonly PointBeforeLoss[];
  /** The last restore point of each snapshot, by its name. */
  readonly lastPoints: ReadonlyMap<string, RestorePoint>;
  /** All restore points, the oldest first. */
  readonly points: readonly RestorePoint[];
}

/** Reads all files of these snapshots, which belong to one cluster, but no contents. */
export async function readLossHistory(target: Target, snapshots: readonly Candidate[]): Promise<LossHistory> {
  const missing = new MissingItems();
  const timeline = new Timeline(target, { onChange: (key, before, after) => missing.noteChange(key, before, after) });
  const points: RestorePoint[] = [];
  for await (const point of timeline.points(snapshots)) {
    points.push(point);
    missing.raiseFloors(point.at === undefined ? FLOOR_SHARES.snapshot : FLOOR_SHARES.changes);
  }
  missing.forgetTurnover();
  missing.weighDeletions();
  const beforeLoss: PointBeforeLoss[] = [];
  while (beforeLoss.length < POINTS_MAX_COUNT) {
    const index = missing.fullestPoint(points.length);
    if (index === undefined) break;
    beforeLoss.push({ point: points[index] as RestorePoint, missingCount: missing.takeThoseAt(index) });
  }
  return { beforeLoss, points, lastPoints: new Map(points.map((point) => [point.snapshot, point])) };
}

/** The last version of each object that was deleted or cut to less than half its size, and has not come back. */
class MissingItems {
  private readonly items = new ItemTable();
  private readonly groups = new Map<number, { readonly now: Amount; readonly floor: Amount }>();
  /** The weight of an item, by its `group` and its `lastPoint`. */
  private readonly weights = new Map<number, Map<number, number>>();

  noteChange(key: Key, before: Item | null, after: Item | null): void {
    if (before) this.count(before, -1);
    if (after) this.count(after, 1);
    const lastGood = this.items.get(key) ?? before;
    const isMissing = lastGood !== null && (after === null || after.sizeBytes < lastGood.sizeBytes / 2);
    this.items.set(key, isMissing ? lastGood : null);
  }

  raiseFloors(share: number): void {
    for (const { now, floor } of this.groups.values()) {
      for (const unit of UNITS) floor[unit] = Math.max(floor[unit], share * now[unit]);
    }
  }

  /** If some buckets have shrunk, the everyday deletions in the steady ones must not decide the choice. */
  forgetTurnover(): void {
    const shrunk = new Set<number>();
    for (const [group, { now, floor }] of this.groups) {
      if (UNITS.some((unit) => now[unit] < floor[unit])) shrunk.add(group);
    }
    if (shrunk.size > 0) this.take(({ group }) => !shrunk.has(group));
  }

  /**
   * A bucket that has shrunk may have turnover too, and then its old snapshots have more missing objects than the state
   * before the loss. So only its latest deletions get the full weight, up to the amount by which it has shrunk.
   */
  weighDeletions(): void {
    const deletions = this.deletionsByGroup();
    for (const [group, { now, floor }] of this.groups) {
      const unexplained = { count: floor.count - now.count, bytes: floor.bytes - now.bytes };
      const latestFirst = [...(deletions.get(group) ?? [])].sort(([a], [b]) => b - a);
      const weights = new Map<number, number>();
      for (const [lastPoint, deleted] of latestFirst) {
        const shares = UNITS.map((unit) => unexplained[unit] / Math.max(1, deleted[unit]));
        const lostShare = Math.min(1, Math.max(...shares));
        weights.set(lastPoint, Math.max(WEIGHTS.replaced, Math.round(lostShare * WEIGHTS.lost)));
        for (const unit of UNITS) unexplained[unit] -= deleted[unit];
      }
      this.weights.set(group, weights);
    }
  }

  /** Sums up the items by their `group` and their `lastPoint`. */
  private deletionsByGroup(): Map<number, Map<number, Amount>> {
    const byGroup = new Map<number, Map<number, Amount>>();
    for (const key of this.items.keys()) {
      const item = this.items.get(key) as Item;
      const byPoint = byGroup.get(item.group) ?? new Map<number, Amount>();
      const deleted = byPoint.get(item.lastPoint) ?? noAmount();
      addTo(deleted, item, 1);
      byPoint.set(item.lastPoint, deleted);
      byGroup.set(item.group, byPoint);
    }
    return byGroup;
  }

  /** Returns the index of the newest point with the greatest weighted share of the missing items and of their bytes. */
  fullestPoint(pointsCount: number): number | undefined {
    const total = noAmount();
    const steps = Array.from({ length: pointsCount + 1 }, noAmount);
    for (const key of this.items.keys()) {
      const item = this.items.get(key) as Item;
      const weight = this.weights.get(item.group)?.get(item.lastPoint) ?? WEIGHTS.lost;
      addTo(total, item, weight);
      addTo(steps[item.firstPoint] as Amount, item, weight);
      addTo(steps[item.lastPoint + 1] as Amount, item, -weight);
    }
    const held = noAmount();
    let best: { readonly index: number; readonly share: number } | undefined;
    for (const [index, step] of steps.entries()) {
      for (const unit of UNITS) held[unit] += step[unit];
      const share = held.count / total.count + held.bytes / Math.max(1, total.bytes);
      if (held.count > 0 && share >= (best?.share ?? 0)) best = { index, share };
    }
    return best?.index;
  }

  /** Removes the items that a point has, and returns their number. */
  takeThoseAt(index: number): number {
    return this.take(({ firstPoint, lastPoint }) => firstPoint <= index && index <= lastPoint);
  }

  private take(isTaken: (item: Item) => boolean): number {
    let count = 0;
    for (const key of this.items.keys()) {
      if (!isTaken(this.items.get(key) as Item)) continue;
      this.items.set(key, null);
      count++;
    }
    return count;
  }

  private count(item: Item, sign: 1 | -1): void {
    const group = this.groups.get(item.group) ?? { now: noAmount(), floor: noAmount() };
    this.groups.set(item.group, group);
    addTo(group.now, item, sign);
  }
}

function noAmount(): Amount {
  return { count: 0, bytes: 0 };
}

function addTo(amount: Amount, { sizeBytes }: Item, factor: number): void {
  amount.count += factor;
  amount.bytes += factor * sizeBytes;
}
