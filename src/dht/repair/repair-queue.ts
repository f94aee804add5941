import type { Key } from "../../core/key.ts";
import { REPAIR_RETRIES_MAX_COUNT } from "../../core/limits.ts";

/** Keys waiting for repair. Reconciliation finds the others again. */
export const REPAIR_QUEUE_MAX_COUNT = 50_000;

/** Keys with this many replicas or more have the same, lowest priority. */
const LEVELS = 8;

export interface RepairQueueHooks {
  onAdd(): void;
}

/** Keys to repair, fewest replicas first. Reconciliation finds rejected keys again. */
export class RepairQueue {
  size = 0;
  private readonly levels: Array<Set<Key>> = Array.from({ length: LEVELS }, () => new Set<Key>());
  private readonly retries = new Map<Key, { readonly copies: number; readonly atMs: number }>();
  private helped: Key[] = [];
  private readonly hooks: RepairQueueHooks;

  constructor(hooks: RepairQueueHooks) {
    this.hooks = hooks;
  }

  get waitingForRetry(): number {
    return this.retries.size;
  }

  /** True if there is so much to do that nobody needs to look for more. */
  get isBusy(): boolean {
    return this.size > REPAIR_QUEUE_MAX_COUNT / 10;
  }

  get isFull(): boolean {
    return this.size >= REPAIR_QUEUE_MAX_COUNT;
  }

  /** `copies`: the number of known replicas. Returns whether the key is in the queue now. */
  add(key: Key, copies: number): boolean {
    const level = Math.min(LEVELS - 1, Math.max(0, copies));
    const present = this.levels.findIndex((keys) => keys.has(key));
    if (present >= 0 && present <= level) return true;
    if (present < 0 && this.isFull && !this.dropBeyond(level)) return false;
    if (present >= 0) this.remove(key, present);
    this.retries.delete(key);
    (this.levels[level] as Set<Key>).add(key);
    this.size++;
    this.hooks.onAdd();
    return true;
  }

  /**
   * Keys that other nodes should repair. They are taken when nothing else waits, and replace those of the last call.
   */
  helpWith(keys: readonly Key[]): void {
    this.helped = [...keys];
    if (keys.length > 0) this.hooks.onAdd();
  }

  /** Schedules another attempt at `atMs` or later. Returns false if too many wait. */
  retry(key: Key, copies: number, atMs: number): boolean {
    if (this.retries.size >= REPAIR_RETRIES_MAX_COUNT && !this.retries.has(key)) return false;
    this.retries.set(key, { copies, atMs });
    return true;
  }

  take(max: number, nowMs: number): Key[] {
    for (const [key, { copies, atMs }] of this.retries) {
      if (atMs <= nowMs) this.add(key, copies);
    }
    const taken: Key[] = [];
    for (const [level, keys] of this.levels.entries()) {
      for (const key of keys) {
        if (taken.length >= max) return taken;
        this.remove(key, level);
        taken.push(key);
      }
    }
    return taken.length > 0 ? taken : this.helped.splice(0, max);
  }

  private remove(key: Key, level: number): void {
    if (this.levels[level]?.delete(key)) this.size--;
  }

  private dropBeyond(level: number): boolean {
    for (let i = LEVELS - 1; i > level; i--) {
      for (const key of this.levels[i] as Set<Key>) {
        this.remove(key, i);
        return true;
      }
    }
    return false;
  }
}
