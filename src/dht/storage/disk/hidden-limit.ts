import type { Clock } from "../../../core/async/clock.ts";
import { SPACE_ADVICE } from "../../../core/errors.ts";
import { MIB } from "../../../core/limits.ts";
import { ballastBytesOf, type VolumeSpace } from "../../../core/space-policy.ts";
import type { Layout } from "../fs/layout.ts";
import type { Ballast } from "./ballast.ts";

/**
 * A volume is full until this much fits beside a complete ballast. Uploads would otherwise take the ballast's space.
 */
const SPARE_BYTES = 2 * MIB;

/** Test writes wear the disk, so the pause between them is a share of the time for which nothing has changed. */
const PAUSE_SHARE = 1 / 4;
const PAUSE_MIN_MS = 1_000;
const PAUSE_MAX_MS = 60_000;

export interface HiddenLimitOptions {
  readonly layout: Layout;
  readonly ballast: Pick<Ballast, "measureRoom">;
  readonly clock: Pick<Clock, "nowMs">;
  readonly onNotice: (message: string) => void;
}

/**
 * A limit that `statfs` does not show, such as a quota. After a write has failed for lack of space, test writes measure
 * the free space until there is room again. The failure alone is no proof, because one upload may just have been too
 * large.
 */
export class HiddenLimit {
  private readonly options: HiddenLimitOptions;
  /** What the last test write found, including the ballast. Undefined while `statfs` is trusted. */
  private measuredBytes: number | undefined;
  private hasWriteFailed = false;
  private changedMs = 0;
  private testedMs = Number.NEGATIVE_INFINITY;
  private testing: Promise<void> | undefined;

  constructor(options: HiddenLimitOptions) {
    this.options = options;
  }

  noteFailedWrite(): void {
    this.hasWriteFailed = true;
  }

  /** Must be called when cask has freed space, so that the next test write comes soon. */
  noteFreed(): void {
    this.changedMs = this.options.clock.nowMs();
  }

  /**
   * Returns the free bytes, of which `forecast` has the figure of `statfs`. Both include the ballast. Never rejects.
   */
  async freeBytes(forecast: VolumeSpace): Promise<number> {
    if (this.isTestDue()) {
      this.testing ??= this.test(forecast).finally(() => {
        this.testing = undefined;
      });
    }
    await this.testing;
    return Math.min(forecast.freeBytes, this.measuredBytes ?? Number.POSITIVE_INFINITY);
  }

  private isTestDue(): boolean {
    if (this.measuredBytes === undefined) return this.hasWriteFailed;
    const pauseMs = Math.max(PAUSE_MIN_MS, PAUSE_SHARE * (this.testedMs - this.changedMs));
    return this.options.clock.nowMs() >= this.testedMs + Math.min(pauseMs, PAUSE_MAX_MS);
  }

  private async test(forecast: VolumeSpace): Promise<void> {
    const { layout, ballast, clock, onNotice } = this.options;
    const wasReached = this.measuredBytes !== undefined;
    const wantedBytes = ballastBytesOf(forecast) + SPARE_BYTES;
    const isExplained = forecast.freeBytes < wantedBytes + SPARE_BYTES;
    const testPath = layout.staged("room");
    // `Backend.probe` reports a disk that fails for another reason.
    const roomBytes = isExplained
      ? wantedBytes
      : await ballast.measureRoom(testPath, wantedBytes).catch(() => wantedBytes);
    this.measuredBytes = roomBytes < wantedBytes ? roomBytes : undefined;
    this.hasWriteFailed = false;
    this.testedMs = clock.nowMs();
    if (wasReached || this.measuredBytes === undefined) return;
    this.changedMs = this.testedMs;
    onNotice(
      `${layout.root} is full although its file system reports ${forecast.freeBytes} free bytes. ` +
        `If it has a quota, raise that, or ${SPACE_ADVICE}`,
    );
  }
}
