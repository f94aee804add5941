/**
 * Stops the continuous backup of version 0.10, which ignores the marks of `erasure-marks.ts`, and would go on naming
 * erased contents.
 *
 * That version saves nothing while the last snapshot of its catalog has a later format. It sorts an unreadable
 * snapshot behind the one that precedes it by name, and names that are no times first. So the marker is named after
 * the last possible time.
 */

import { CaskError } from "../../../core/errors.ts";
import { writeLines } from "../line-file.ts";
import { STOP_MARKER, snapshotPath } from "../snapshot.ts";
import { type CatalogEntry, hasGeneratedName } from "../snapshots/catalog.ts";
import type { Target } from "../targets/target.ts";

/** The first format whose writers heed the marks. */
const MARK_FORMAT = 7;

/**
 * Whether an old release has made the newest snapshot of any cluster. Throws BAD_REQUEST if the marker would
 * not stop it.
 */
export function mustStopOldRelease(catalog: readonly CatalogEntry[], formatOf: (name: string) => number): boolean {
  const snapshots = catalog.filter(hasGeneratedName);
  const old = snapshots.filter(({ name }) => formatOf(name) < MARK_FORMAT);
  const newestByCluster = new Map(snapshots.map((entry) => [entry.cluster, entry]));
  if (![...newestByCluster.values()].some((entry) => old.includes(entry))) return false;
  const lastByName = old.reduce((a, b) => (a.name > b.name ? a : b));
  if (old.every(({ number }) => number <= lastByName.number)) return true;
  throw new CaskError(
    "BAD_REQUEST",
    `nothing was erased, because ${snapshotPath(lastByName.name)} is dated after later snapshots, so a CASK_BACKUP ` +
      'of version 0.10 would miss the erasure. Upgrade, run "cask backup", and repeat the command',
  );
}

export async function stopOldRelease(target: Target): Promise<void> {
  await writeLines(target, STOP_MARKER, { format: MARK_FORMAT }, []);
}
