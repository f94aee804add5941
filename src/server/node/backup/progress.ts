/** The replicated record of a continuous backup, from which each node derives its status. */

import { hash } from "node:crypto";
import * as v from "valibot";
import type { ContinuousBackupStatus, PruningState, Unsent } from "../../../api/schemas/continuous-backup.ts";
import { collection, json } from "../../../model/metadata/collection.ts";

/** A backup is overdue after this many intervals without a complete round. */
const OVERDUE_INTERVALS_COUNT = 15;
/**
 * With a long interval, it is overdue after a day and a half at the latest, like a nightly job. So is its daily
 * snapshot.
 */
const OVERDUE_MAX_MS = 36 * 3_600_000;

const SHAPE = v.object({ target: v.string(), everyMs: v.number(), sinceMs: v.number(), renewedMs: v.number() });

/** There is one record for each target, under `keyOf`. */
export const PROGRESS = collection("backups/continuous/", { progress: json<Progress>(SHAPE) });

export interface Progress {
  readonly target: string;
  readonly everyMs: number;
  /** When the backup was set up. */
  readonly sinceMs: number;
  readonly runner: { readonly uuid: string; readonly url: string } | null;
  /** When the runner last wrote this record. */
  readonly renewedMs: number;
  /** Whether the runner's last round has failed. Another node may reach the target. */
  readonly isFailing: boolean;
  /** False once the target has held a snapshot of this cluster. */
  readonly isNewTarget: boolean;
  /** Whether the last successful round had a password, which must fit the target. Stored records may lack it. */
  readonly isEncrypted?: boolean | undefined;
  /** Whether this runner's last round has succeeded with a password. Read it with `hasSeenKey`. */
  readonly hasSeenKey?: boolean | undefined;
  readonly savedUntilMs: number | null;
  readonly blobsSavedUntilMs: number | null;
  readonly isSnapshotOverdue?: boolean;
  /** See `RoundResult`. It counts only with an `error`. */
  readonly hasLoss?: boolean | undefined;
  readonly pruning?: PruningState | undefined;
  readonly unsent?: Unsent | undefined;
  readonly error: string | null;
}

export function keyOf(target: string): string {
  return hash("sha1", target);
}

/** Each round reads the key file, so only a round that has succeeded is evidence. */
export function hasSeenKey(progress: Progress): boolean {
  return progress.hasSeenKey === true && !progress.isFailing;
}

export function overdueAfterMs({ everyMs }: Progress): number {
  return Math.min(OVERDUE_INTERVALS_COUNT * everyMs, OVERDUE_MAX_MS);
}

/** Whether something that should succeed at least once a day is overdue. `doneMs` is null if it never has. */
export function isOverdueForDaily({ sinceMs, everyMs }: Progress, doneMs: number | null, nowMs: number): boolean {
  return Math.abs(nowMs - (doneMs ?? sinceMs)) > OVERDUE_MAX_MS + everyMs;
}

export function statusOf(progress: Progress, nowMs: number): ContinuousBackupStatus {
  const {
    target,
    runner,
    sinceMs,
    savedUntilMs,
    blobsSavedUntilMs,
    isSnapshotOverdue = false,
    unsent,
    error,
  } = progress;
  const isoOf = (ms: number | null) => (ms === null ? null : new Date(ms).toISOString());
  // A time in the future comes from a clock that was ahead, and must not hide an outage.
  const lagMsOf = (ms: number | null) => Math.abs(nowMs - (ms ?? sinceMs));
  // Blobs may wait for a search of all replicas, so they get as much time as a snapshot.
  const areBlobsOverdue = isOverdueForDaily(progress, blobsSavedUntilMs, nowMs);
  return {
    target,
    encrypted: progress.isEncrypted ?? null,
    runner: runner?.url ?? null,
    saved_until: isoOf(savedUntilMs),
    lag_seconds: Math.round(lagMsOf(savedUntilMs) / 1_000),
    blobs_saved_until: isoOf(blobsSavedUntilMs),
    blobs_lag_seconds: Math.round(lagMsOf(blobsSavedUntilMs) / 1_000),
    unsent_bytes: unsent?.bytes ?? 0,
    unsent_blobs: unsent?.blobs ?? 0,
    overdue: lagMsOf(savedUntilMs) > overdueAfterMs(progress) || areBlobsOverdue || isSnapshotOverdue,
    ...(progress.hasLoss && error !== null && { shrunk: true }),
    error,
  };
}
