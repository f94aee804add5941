import { type Clock, SystemClock } from "../core/async/clock.ts";
import { CaskError } from "../core/errors.ts";
import { keyOfHex } from "../core/key.ts";
import { KeyTable } from "../storage/key-table.ts";
import { CONTENTS, contentAt } from "./contents.ts";
import { Lock } from "./lock.ts";
import { listSnapshots, readSnapshot, type Saved, snapshotMs, snapshotPath } from "./snapshot.ts";
import type { Target } from "./target.ts";

const DAY_MS = 86_400_000;

/** 1970 began on a Thursday, and weeks begin on Mondays. */
const DAYS_BEFORE_1970 = 3;

/** Returns what the snapshots of one period have in common. */
const PERIODS: Readonly<Record<string, (name: string) => string>> = {
  h: (name) => name.slice(0, "2026-12-31T23".length),
  d: (name) => name.slice(0, "2026-12-31".length),
  w: (name) => String(Math.floor((snapshotMs(name) / DAY_MS + DAYS_BEFORE_1970) / 7)),
  m: (name) => name.slice(0, "2026-12".length),
  y: (name) => name.slice(0, "2026".length),
};

export interface KeepRule {
  readonly count: number;
  /** A key of `PERIODS`. */
  readonly unit: string;
}

/** Reads a text such as `7d,4w,12m`. Throws BAD_REQUEST. */
export function parseKeep(text: string): KeepRule[] {
  return text.split(",").map((part) => {
    const [, count, unit] = /^([1-9]\d{0,4})([hdwmy])$/.exec(part.trim()) ?? [];
    if (count !== undefined && unit !== undefined) return { count: Number(count), unit };
    throw new CaskError(
      "BAD_REQUEST",
      `--keep ${text}: expected numbers of hours, days, weeks, months or years, such as 7d,4w,12m`,
    );
  });
}

/**
 * Returns the snapshots to keep: for each rule, the newest one of each of the last periods that have
 * any. The newest snapshot is always kept, and so are files that cask did not write.
 */
export function snapshotsToKeep(names: readonly string[], rules: readonly KeepRule[]): Set<string> {
  const own = names
    .filter((name) => Number.isFinite(snapshotMs(name)))
    .sort()
    .reverse();
  const kept = new Set(names.filter((name) => !own.includes(name)));
  for (const name of own.slice(0, 1)) kept.add(name);
  for (const { count, unit } of rules) {
    const periods = new Set<string>();
    for (const name of own) {
      const period = (PERIODS[unit] as (name: string) => string)(name);
      if (periods.has(period)) continue;
      if (periods.size === count) break;
      periods.add(period);
      kept.add(name);
    }
  }
  return kept;
}

export interface RemovalResult {
  readonly kept: number;
  readonly snapshots: number;
  readonly contents: number;
}

/**
 * Removes old snapshots, and the contents that none of the others names. Rejects with
 * PRECONDITION_FAILED while a backup runs or if the newest snapshot is empty, and with CORRUPT if
 * a snapshot to keep is damaged.
 */
export function removeOld(
  target: Target,
  rules: readonly KeepRule[],
  clock: Clock = new SystemClock(),
): Promise<RemovalResult> {
  return Lock.hold(target, "removal", clock, async (lock) => {
    const names = await listSnapshots(target);
    const kept = snapshotsToKeep(names, rules);
    if (kept.size < names.length) await assertNotEmpty(target, names.at(-1) as string);
    const named = new KeyTable();
    for (const name of kept) {
      for await (const saved of readSnapshot(target, name))
        for (const sha1 of hashesIn(saved)) named.insert(keyOfHex(sha1));
    }
    const removed = { kept: kept.size, snapshots: 0, contents: 0 };
    const remove = async (path: string) => {
      lock.check();
      await target.delete(path);
    };
    for (const name of names) {
      if (kept.has(name)) continue;
      await remove(snapshotPath(name));
      removed.snapshots++;
    }
    for await (const path of target.list(CONTENTS)) {
      const key = contentAt(path);
      if (key === null || named.has(key)) continue;
      await remove(path);
      removed.contents++;
    }
    return removed;
  });
}

/** After the loss of all disks, a timer may back up the new nodes before anybody restores them. */
async function assertNotEmpty(target: Target, name: string): Promise<void> {
  for await (const saved of readSnapshot(target, name)) if ("file" in saved || "blob" in saved) return;
  throw new CaskError(
    "PRECONDITION_FAILED",
    `${name} has no files. If the cluster has lost them, restore an older one with --snapshot`,
  );
}

/** Returns the hashes of the contents that a line of a snapshot names. */
export function hashesIn(saved: Saved): string[] {
  if ("blob" in saved) return [saved.blob];
  return "contents" in saved ? saved.contents.map(([sha1]) => sha1) : [];
}
