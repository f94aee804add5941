/** Reads from the snapshots of one cluster, given the oldest first, which losses an operator has yet to accept. */

import { ignoring } from "../../../core/errors.ts";
import { quoted } from "../../../core/printable.ts";
import { readSnapshot } from "../snapshot.ts";
import type { Target } from "../targets/target.ts";
import type { CatalogEntry } from "./catalog.ts";
import { compare, mayHaveShrunk, type NewSnapshot } from "./comparison.ts";

/** Returns the number of the last snapshot that was made with `--accept-loss`, even if it was pruned, or 0. */
export function lastAcceptedNumber(own: readonly CatalogEntry[]): number {
  const numbers = own.map(({ accepted, number, lastAccepted = 0 }) => (accepted ? number : lastAccepted));
  return numbers.reduce((greatest, number) => Math.max(greatest, number), 0);
}

/** Leaves out the snapshots from before the last `--accept-loss`. */
export function sinceAccepted<Entry extends CatalogEntry>(own: readonly Entry[]): Entry[] {
  const acceptedNumber = lastAcceptedNumber(own);
  return own.filter(({ number }) => number >= acceptedNumber);
}

/** Returns the snapshot that noticed the last loss, rollback or second writer, unless an operator has accepted that. */
export function lastLoss(own: readonly CatalogEntry[]): CatalogEntry | undefined {
  return sinceAccepted(own).findLast((entry, index, entries) => {
    const { shrunk, previous, shrunkAgainFrom, rolledBackFrom, secondWriter } = entry;
    const before = entries[index - 1];
    const isKnownLoss = before?.shrunk && before.previous === previous;
    return (shrunk && !isKnownLoss) || shrunkAgainFrom || rolledBackFrom || secondWriter;
  });
}

/**
 * Whether the last snapshot may lack the record of a loss in small steps. Releases that write no `buckets` look for
 * such a loss only while they prune, and what they have kept must survive until the first snapshot after the upgrade.
 */
export function mayHaveUnrecordedLoss(own: readonly CatalogEntry[]): boolean {
  const last = own.at(-1);
  if (!last || last.buckets) return false;
  const units = ["files", "bytes", "blobs"] as const;
  return sinceLastLoss(own).some((entry) => units.some((unit) => (entry[unit] ?? 0) > 2 * (last[unit] ?? 0)));
}

/** Leaves out the snapshots from before the last loss that was noticed or accepted. */
function sinceLastLoss(own: readonly CatalogEntry[]): CatalogEntry[] {
  const firstNumber = lastLoss(own)?.number ?? lastAcceptedNumber(own);
  return own.filter(({ number }) => number >= firstNumber);
}

/**
 * Returns the newest snapshot of which a state lacks more than half, so that a loss in small steps adds up. Snapshots
 * from before the last loss don't count, because they would reveal that same loss again every day. The snapshot named
 * `suspect` is compared even if its totals give no reason to.
 */
export async function findMuchLarger(
  target: Target,
  own: readonly CatalogEntry[],
  now: NewSnapshot,
  suspect: string | undefined,
): Promise<CatalogEntry | undefined> {
  for (const entry of sinceLastLoss(own).toReversed()) {
    if (entry.name !== suspect && !mayHaveShrunk(entry, now.totals)) continue;
    if (await hasShrunkSince(target, entry.name, now).catch(ignoring("CORRUPT", "NOT_FOUND"))) return entry;
  }
  return undefined;
}

async function hasShrunkSince(target: Target, name: string, now: NewSnapshot): Promise<boolean> {
  for await (const _line of readSnapshot(target, name)); // verifies the checksum before any line is used
  return (await compare(readSnapshot(target, name), now)).hasShrunk;
}

/** Returns the last snapshot that noticed a second writer, unless an operator has accepted that. */
export function lastSecondWriterReport(own: readonly CatalogEntry[]): CatalogEntry | undefined {
  return sinceAccepted(own).findLast(({ secondWriter }) => secondWriter);
}

export const SECOND_WRITER =
  "a second writer has saved its states in this backup, probably a clone of the cluster's drives. " +
  "Remove CASK_BACKUP and any backup job from the clone";

/**
 * Describes the states that the cluster has lost by a rollback of its disks. Returns none beside a second writer,
 * because they may be that one's states.
 */
export function describeRollbacks(own: readonly CatalogEntry[]): string[] {
  if (lastSecondWriterReport(own)) return [];
  const lost = sinceAccepted(own).flatMap(({ rolledBackFrom }) => rolledBackFrom ?? []);
  return lost.map(
    ({ snapshot, time }) =>
      "the cluster lacked saved changes, as if its disks had been put back from a copy. " +
      `To get them back, restore with --snapshot ${quoted(snapshot)} --at ${quoted(time)}. ` +
      "Access that you had taken away may be back too, so follow " +
      '"If the backup is newer than the cluster" in docs/backup-reference.md',
  );
}
