/** When the scrub begins its next pass, unless the operator has chosen its pace. */

import { DAY_MS } from "../../core/limits.ts";

export const PASSES_APART_MAX_MS = 30 * DAY_MS;

export interface ScrubSchedule {
  /** The least time from the beginning of one pass to that of the next. */
  readonly passesApartMs: number;
  /** The least time between two spot checks during a rest. */
  readonly spotCheckEveryMs: number;
  /**
   * On a disk, the spot checks of a rest verify bytes, and any damage ends the rest. Elsewhere they only look whether
   * the replica is there.
   */
  readonly isDisk: boolean;
}

export const DISK_SCHEDULE: ScrubSchedule = { passesApartMs: DAY_MS, spotCheckEveryMs: 0, isDisk: true };

/**
 * The provider bills each request and byte, and checks its own disks. An outage shows when the lease is renewed, and
 * must not start a pass. But a person or a lifecycle rule can delete replicas, which only a spot check or a listing
 * reveals.
 */
export const S3_SCHEDULE: ScrubSchedule = {
  passesApartMs: PASSES_APART_MAX_MS,
  spotCheckEveryMs: 300_000,
  isDisk: false,
};

/**
 * A large store rests for an hour for each gigabyte beyond the size of a small one. Hard disks are rated for 55 to 550
 * TB a year, which a daily pass would read by itself.
 */
const SMALL_STORE_MAX_BYTES = 10e9;
const REST_MS_PER_BYTE = 3_600_000 / 1e9;

/** Times are wall clock. */
interface CompletedPass {
  readonly begunMs: number;
  readonly endedMs: number;
  readonly bytes: number;
}

/** The rest follows from the bytes, because the duration of a pass includes the time in which the node was down. */
export function nextPassMs({ begunMs, endedMs, bytes }: CompletedPass, { passesApartMs }: ScrubSchedule): number {
  const bySizeMs = endedMs + Math.max(0, bytes - SMALL_STORE_MAX_BYTES) * REST_MS_PER_BYTE;
  const earliestMs = begunMs + passesApartMs;
  const latestMs = begunMs + PASSES_APART_MAX_MS;
  return Math.min(Math.max(bySizeMs, earliestMs), latestMs);
}
