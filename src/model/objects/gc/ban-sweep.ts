import type { Vector } from "../../metadata/protocol/replication-protocol.ts";
import type { DeletionSweepOptions } from "./deletion-sweep.ts";

/** Passes over all bans are so far apart that they take about a thousandth of the time. */
const PAUSE_PER_BAN_MS = 50;

/**
 * Removes the replicas of blobs that an operator has deleted. A step looks only at the new bans. Now and then, and for
 * each purge, it passes over all of them, because an upload that was being committed during its ban leaves a replica.
 */
export class BanSweep {
  private readonly options: DeletionSweepOptions;
  /** The changes whose bans are carried out. */
  private position: Vector = {};
  private lastPass = { endedMs: 0, banCount: 0, purgeMark: 0 };

  constructor(options: DeletionSweepOptions) {
    this.options = options;
  }

  /** Returns false if a banned replica may still be here. */
  async step(signal: AbortSignal): Promise<boolean> {
    const { metastore, tryRemove } = this.options;
    const { table, clock } = metastore;
    const isPassDue = Math.abs(clock.wallMs() - this.lastPass.endedMs) >= PAUSE_PER_BAN_MS * this.lastPass.banCount;
    const purgeMark = table.purgeMark();
    const coversAll = isPassDue || purgeMark !== this.lastPass.purgeMark;
    const position = table.versionVector();
    const bans = coversAll ? table.bannedBlobs() : table.bansSince(this.position);
    const pacer = metastore.pacer(signal);
    let areGone = true;
    // The pause comes last, because a blob may be allowed again during it.
    for (const blobHash of bans) {
      if (blobHash !== null && !(await tryRemove(blobHash))) areGone = false;
      if (pacer.mustPause()) await pacer.pause();
    }
    if (!areGone) return false;
    this.position = position;
    if (coversAll) this.lastPass = { endedMs: clock.wallMs(), banCount: pacer.itemCount, purgeMark };
    return true;
  }
}
