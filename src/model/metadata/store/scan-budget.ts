import type { Clock } from "../../../core/async/clock.ts";

/** SQLite passes over so many cached rows in a fraction of a second. */
const SCANNED_ROWS_MAX = 20_000;

/** This limit matters only on slow disks. The CLI waits 30 seconds for a response. */
const SCAN_MAX_MS = 5_000;

/**
 * Limits how many rows a listing may read without returning them. Once it is spent, the listing returns a short page.
 */
export class ScanBudget {
  private readonly clock: Pick<Clock, "nowMs">;
  private rowsLeft: number;
  private endMs: number | undefined;

  constructor(clock: Pick<Clock, "nowMs">, rowCount = SCANNED_ROWS_MAX) {
    this.clock = clock;
    this.rowsLeft = rowCount;
  }

  /** The time counts from the first call, so that waiting for peers shortens no page. */
  spend(rowCount: number): void {
    this.rowsLeft -= rowCount;
    this.endMs ??= this.clock.nowMs() + SCAN_MAX_MS;
  }

  get isSpent(): boolean {
    return this.rowsLeft <= 0 || (this.endMs !== undefined && this.clock.nowMs() >= this.endMs);
  }
}
