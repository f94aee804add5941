import { covers } from "../protocol/replication-protocol.ts";
import { confirmedBy } from "./link.ts";
import type { ReconfigurationOptions } from "./reconfiguration.ts";
import type { Settling } from "./settling.ts";

/** While metadata changes, a node adds a change of its own this often, so that peers can detect a restored copy. */
const TRACE_EVERY_MS = 60_000;

/** The interval between the fetches from a learner that has not confirmed all changes. */
const SURVEY_EVERY_MS = 60_000;

export interface ChoresOptions extends Pick<ReconfigurationOptions, "metastore" | "exchange" | "members" | "clock"> {
  readonly settling: Pick<Settling, "spread" | "count">;
}

/** What a node does before each round, and also while it makes none. Nothing here waits. */
export class Chores {
  private readonly options: ChoresOptions;
  private surveyedMs: number;
  private traced = { changeCount: 0, atMs: Number.NEGATIVE_INFINITY };
  /** At the last run: the changes that began on this node, and `Settling.count`. */
  private last = { ownCount: 0, spreadCount: 0, isSpread: true };

  constructor(options: ChoresOptions) {
    this.options = options;
    this.surveyedMs = options.clock.nowMs();
  }

  run(): void {
    this.leaveTrace();
    this.spreadOwnRows();
    this.surveyLearners();
  }

  private leaveTrace(): void {
    const { metastore, members, clock } = this.options;
    const { changeCount, atMs } = this.traced;
    if (changeCount === metastore.changeCount || clock.nowMs() < atMs + TRACE_EVERY_MS || !members.isComplete) return;
    this.traced = { changeCount: metastore.changeCount, atMs: clock.nowMs() };
    metastore.write("leaveTrace").catch(() => undefined); // the disk may be full
  }

  /** Workers write rows, too. Those that no request has announced by the next run are announced here. */
  private spreadOwnRows(): void {
    const { metastore, settling } = this.options;
    const { last } = this;
    if (!last.isSpread && settling.count === last.spreadCount) void settling.spread();
    const { ownCount } = metastore;
    this.last = { ownCount, spreadCount: settling.count, isSpread: ownCount === last.ownCount };
  }

  /** Rounds leave learners out, but `Rounds.stable` needs their answers. */
  private surveyLearners(): void {
    const { metastore, exchange, members, clock } = this.options;
    if (clock.nowMs() < this.surveyedMs + SURVEY_EVERY_MS) return;
    this.surveyedMs = clock.nowMs();
    const vector = metastore.table.versionVector();
    for (const { uuid, answer, fetch } of exchange.everyone) {
      if (members.learns(uuid) && !covers(confirmedBy(answer), vector)) fetch.run().catch(() => undefined);
    }
  }
}
