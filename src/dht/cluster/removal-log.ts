import { MEMBERS_MAX_COUNT } from "../../core/limits.ts";
import type { RemovalRecords } from "../peer/protocol.ts";

/** Orders the removals and returns of each node, so that a stale removal does not undo a return (decision 050). */
export class RemovalLog {
  private readonly removed: Map<string, number>;
  private readonly alive: Map<string, number>;
  private readonly retired: Map<string, number>;

  /** `uuids`: the removed nodes, the oldest first. */
  constructor(uuids: readonly string[], saved?: RemovalRecords) {
    const times = new Map(Object.entries(saved?.removed ?? {}));
    this.removed = new Map(uuids.map((uuid) => [uuid, times.get(uuid) ?? 0]));
    this.alive = new Map(Object.entries(saved?.alive ?? {}));
    this.retired = new Map(Object.entries(saved?.retired ?? {}));
  }

  get uuids(): string[] {
    return [...this.removed.keys()];
  }

  get records(): RemovalRecords {
    return {
      removed: Object.fromEntries(this.removed),
      alive: Object.fromEntries(this.alive),
      retired: Object.fromEntries(this.retired),
    };
  }

  isRemoved(uuid: string): boolean {
    return this.removed.has(uuid);
  }

  retiredMs(store: string): number | undefined {
    return this.retired.get(store);
  }

  /** Records a removal. It is dated no earlier than the node's last record, so that clock skew can't void it. */
  remove(uuid: string, atMs: number): void {
    const knownMs = this.alive.get(uuid) ?? this.removed.get(uuid) ?? 0;
    this.removed.delete(uuid);
    raise(this.removed, uuid, Math.max(atMs, knownMs));
    this.alive.delete(uuid);
  }

  /** Undoes a removal, whatever the clocks say. */
  noteAlive(uuid: string, atMs: number): void {
    raise(this.alive, uuid, Math.max(atMs, (this.removed.get(uuid) ?? -1) + 1));
    this.removed.delete(uuid);
  }

  retire(store: string, atMs: number): void {
    raise(this.retired, store, Math.max(atMs, (this.retired.get(store) ?? 0) + 1));
  }

  /** Takes the later record of each node. `mayRemove` can keep a node for now. */
  merge({ removed, alive, retired }: RemovalRecords, mayRemove: (uuid: string, atMs: number) => boolean): void {
    for (const [store, atMs] of Object.entries(retired)) raise(this.retired, store, atMs);
    for (const [uuid, atMs] of Object.entries(alive)) {
      if (atMs > (this.removed.get(uuid) ?? 0)) this.noteAlive(uuid, atMs);
    }
    for (const [uuid, atMs] of Object.entries(removed)) {
      const isNews = atMs >= (this.alive.get(uuid) ?? 0) && atMs > (this.removed.get(uuid) ?? -1);
      if (isNews && mayRemove(uuid, atMs)) this.remove(uuid, atMs);
    }
  }
}

/** Drops the earliest record if there are too many. */
function raise(times: Map<string, number>, id: string, atMs: number): void {
  times.set(id, Math.max(Math.floor(atMs), times.get(id) ?? 0));
  if (times.size <= MEMBERS_MAX_COUNT) return;
  const [earliest] = [...times].filter(([each]) => each !== id).reduce((a, b) => (b[1] < a[1] ? b : a));
  times.delete(earliest);
}
