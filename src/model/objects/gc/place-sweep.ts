import { type ObjectPlace, parsePlace } from "../../../core/place.ts";
import { ALL_PARTS, FORMER_CONTENTS, NEW_CONTENTS } from "../../metadata/internal-objects.ts";
import { DIFFERENCE_MAX_MS } from "../../metadata/store/cluster-clock.ts";
import { type EndedRow, PURGE_AFTER_MS } from "../../metadata/store/gc.ts";
import { PURGED_PLACES, type RowPosition } from "../../metadata/store/versions/purged-places.ts";
import type { Uses } from "../services.ts";

/** Passes are so far apart that they take about a thousandth of the time. */
const PAUSE_PER_ROW_MS = 50;

/** The internal rows that hold data of objects. Their names don't tell of which, so a pass examines all that ended. */
const INTERNAL_PLACES = [ALL_PARTS, FORMER_CONTENTS, NEW_CONTENTS].map(({ bucket, prefix }) => ({
  bucket,
  name: prefix,
}));

export interface PlaceSweepOptions extends Uses<"metastore" | "buckets" | "replicator" | "view" | "keepMs"> {
  /** Removes the replicas of these rows. Returns how many rows have lost all of them. */
  readonly finishRemoval: (rows: readonly EndedRow[], signal: AbortSignal) => Promise<number>;
}

interface Pass {
  readonly nowMs: number;
  readonly signal: AbortSignal;
  readCount: number;
  leftCount: number;
}

/**
 * Removes the data that was deleted in purged places. It passes over them after each purge, and again now and then,
 * because a node may learn of a deletion long after the purge that covers it.
 */
export class PlaceSweep {
  /** The purged rows that still had their data after the last pass. */
  leftCount = 0;
  private readonly options: PlaceSweepOptions;
  private lastPass = { begunMs: 0, readCount: 0, purgeMark: 0 };

  constructor(options: PlaceSweepOptions) {
    this.options = options;
  }

  /**
   * `nowMs` is a time that most clocks have reached, and must have been read after `purgeMark`. Resolves with false if
   * that is still before the time of a purge, whose last deletions are then not due yet.
   */
  async step(purgeMark: number, nowMs: number, signal: AbortSignal): Promise<boolean> {
    const { metastore } = this.options;
    const { table, records } = metastore;
    if (!table.hasPurgedPlaces()) {
      this.leftCount = 0;
      return true;
    }
    const isDue = Math.abs(nowMs - this.lastPass.begunMs) >= PAUSE_PER_ROW_MS * this.lastPass.readCount;
    if (!isDue && this.leftCount === 0 && purgeMark === this.lastPass.purgeMark) return true;

    const pass = { nowMs, signal, readCount: 0, leftCount: 0 };
    let hasReachedAll = true;
    for await (const key of metastore.pacer(signal).each(records.allKeys(PURGED_PLACES))) {
      const record = records.get(PURGED_PLACES, key);
      if (record.state !== "present") continue;
      const place = parsePlace(key) as ObjectPlace;
      await this.sweep(place, pass);
      const purgedMs = record.timesMs[0] ?? 0;
      if (this.isSpent(place, purgedMs, nowMs)) await metastore.write("forgetPurgedPlace", place, purgedMs);
      else if (purgedMs > nowMs) hasReachedAll = false;
    }
    for (const place of INTERNAL_PLACES) await this.sweep(place, pass);
    this.leftCount = pass.leftCount;
    if (hasReachedAll) this.lastPass = { begunMs: nowMs, readCount: pass.readCount, purgeMark };
    return hasReachedAll;
  }

  private async sweep(place: ObjectPlace, pass: Pass): Promise<void> {
    const { metastore } = this.options;
    const pacer = metastore.pacer(pass.signal);
    let last: RowPosition | null = null;
    do {
      if (pacer.mustPause()) await pacer.pause();
      const page = metastore.table.purgedPage(place, last, pass.nowMs);
      pass.readCount += 1 + page.readCount;
      if (page.ids.length > 0) pass.leftCount += await this.remove(page.ids, pass.signal);
      last = page.last;
    } while (last !== null);
  }

  /** Returns how many of the rows keep their data for now. */
  private async remove(ids: readonly string[], signal: AbortSignal): Promise<number> {
    const { metastore, replicator, finishRemoval } = this.options;
    // A multipart upload keeps its data until all members are known to have its end, and a pull finds that out.
    await replicator.pull("all");
    const stable = metastore.table.hasOpenProposal() ? {} : replicator.stable();
    const rows = await metastore.write("beginRemovalByIds", ids, stable);
    return ids.length - (await finishRemoval(rows, signal));
  }

  /**
   * Whether the record of a purge must go. It names an object key, so it stays no longer than the rows that it covers,
   * once all members have carried it out. A time in the future comes from a wrong clock. When that time arrived, the
   * record would cover what was deleted after the purge.
   */
  private isSpent({ bucket }: ObjectPlace, purgedMs: number, nowMs: number): boolean {
    const { metastore, buckets, replicator, view, keepMs } = this.options;
    const { table } = metastore;
    if (purgedMs > nowMs + DIFFERENCE_MAX_MS) return true;
    const periodMs = buckets.ownKeepMs().get(bucket) ?? Math.max(keepMs, replicator.othersKeepMs);
    if (purgedMs > nowMs - periodMs - PURGE_AFTER_MS || table.erasureTask() !== null) return false;
    return view().nodes.every(({ uuid, peer }) => !peer.member || table.hasErased(uuid));
  }
}
