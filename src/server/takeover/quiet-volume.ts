import { activityTimesOf } from "../../config/minio/takeover-state.ts";
import type { Clock } from "../../core/async/clock.ts";

/** Even without clients, a running MinIO writes to its volume once a minute. */
export const QUIET_MS = 75_000;

const CHECK_EVERY_MS = 1_000;

/**
 * Resolves when MinIO has not written to the volume for `QUIET_MS`.
 *
 * In a rolling update, Kubernetes lets MinIO serve until cask is ready. A copy can end between two uploads, and all
 * later ones would be lost. The pods share neither processes nor ports, and MinIO holds no lock, so only its writes
 * reveal it.
 */
export async function untilQuiet(folder: string, clock: Clock, signal: AbortSignal): Promise<void> {
  const lastWriteMs = async () => Math.max(...(await activityTimesOf(folder)).map((ms) => ms ?? 0));
  let seenMs = await lastWriteMs();
  // A file server's clock may be ahead, so a write counts as made at the latest when it is seen.
  let quietSinceMs = clock.nowMs() - Math.max(0, clock.wallMs() - seenMs);
  while (clock.nowMs() - quietSinceMs < QUIET_MS) {
    await clock.sleep(CHECK_EVERY_MS, signal);
    const writtenMs = await lastWriteMs();
    if (writtenMs !== seenMs) quietSinceMs = clock.nowMs();
    seenMs = writtenMs;
  }
}
