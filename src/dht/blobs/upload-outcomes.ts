import type { Clock } from "../../core/async/clock.ts";
import { shortenKeys } from "../../core/key.ts";
import { UPLOADS_FAILING_COUNT, UPLOADS_FAILING_MS } from "../../core/limits.ts";

export interface FailedUploads {
  readonly failed_in_a_row: number;
  readonly last_error: string;
  readonly seconds_ago: number;
  /** Some nodes could not be reached at the last failure. */
  readonly during_outage?: true;
}

/** Remembers whether clients' uploads succeed, so that `/readyz` and the console can report failures. */
export class UploadOutcomes {
  private readonly clock: Pick<Clock, "nowMs">;
  private failedCount = 0;
  private ownCount = 0;
  private lastFailure = "";
  private wasDuringOutage = false;
  private lastFailureMs = Number.NEGATIVE_INFINITY;

  constructor(clock: Pick<Clock, "nowMs">) {
    this.clock = clock;
  }

  /**
   * `failure`: why an upload failed through no fault of its client; null if it succeeded. `isCommon`: other nodes
   * would have failed too. `isDuringOutage`: some nodes could not be reached.
   */
  note(failure: string | null, isCommon = false, isDuringOutage = false): void {
    this.ownCount = failure === null || isCommon ? 0 : this.ownCount + 1;
    if (failure === null) {
      this.failedCount = 0;
      return;
    }
    this.failedCount++;
    this.wasDuringOutage = isDuringOutage;
    this.lastFailure = shortenKeys(failure).slice(0, 500); // who knows a key can fetch the blob
    this.lastFailureMs = this.clock.nowMs();
  }

  /** The last uploads all failed because of this node, and just now. Clients should try another node. */
  get areFailing(): boolean {
    return this.ownCount >= UPLOADS_FAILING_COUNT && this.clock.nowMs() - this.lastFailureMs < UPLOADS_FAILING_MS;
  }

  /** Null if the last upload succeeded, or there was none. */
  status(): FailedUploads | null {
    if (this.failedCount === 0) return null;
    const seconds_ago = Math.round((this.clock.nowMs() - this.lastFailureMs) / 1_000);
    return {
      failed_in_a_row: this.failedCount,
      last_error: this.lastFailure,
      seconds_ago,
      ...(this.wasDuringOutage && { during_outage: true }),
    };
  }
}
