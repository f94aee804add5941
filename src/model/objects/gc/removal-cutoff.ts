/** Decides up to which end time the data of deleted and overwritten versions is removed. A removal is final. */

export interface KeepPeriods {
  /** For each bucket without a period of its own. */
  readonly defaultMs: number;
  readonly byBucket: ReadonlyMap<string, number>;
}

export interface CutoffFacts {
  /** A time that most clocks have reached. */
  readonly nowMs: number;
  readonly keep: KeepPeriods;
  /** Running backups need the versions that ended after this time. It is infinite if none runs. */
  readonly heldSinceMs: number;
  /** False if silent peers may know of a backup or a longer keep period. */
  readonly mayRaiseHorizon: boolean;
}

/** Versions that ended by this time are due. `byBucket` has the buckets for which another time holds. */
export type RemovalCutoff = number | { readonly ms: number; readonly byBucket: ReadonlyMap<string, number> };

/** No version has ended by this time. What a purge or a bucket's horizon has released is removed nevertheless. */
const NOTHING_DUE_MS = 0;

/** A version is due once the keep period of its bucket has passed, unless a running backup needs it. */
export function removalCutoff({ nowMs, keep, heldSinceMs, mayRaiseHorizon }: CutoffFacts): RemovalCutoff {
  const cutoffFor = (periodMs: number) => (mayRaiseHorizon ? Math.min(nowMs - periodMs, heldSinceMs) : NOTHING_DUE_MS);
  const ms = cutoffFor(keep.defaultMs);
  if (keep.byBucket.size === 0) return ms;
  const byBucket = new Map([...keep.byBucket].map(([bucket, periodMs]) => [bucket, cutoffFor(periodMs)]));
  return { ms, byBucket };
}

/**
 * Returns a time after which no ended version is due in any bucket, by its keep period or by the operator's last purge.
 * It ignores running backups, which can only make a cutoff earlier.
 */
export function latestDueMs(nowMs: number, keep: KeepPeriods, lastPurgeMs: number): number {
  const shortestPeriodMs = Math.min(keep.defaultMs, ...keep.byBucket.values());
  return Math.max(nowMs - shortestPeriodMs, lastPurgeMs);
}
