/** `cask restore`: chooses a saved state, and gathers what `restoring/restore-lines.ts` needs to restore it. */

import { SystemClock } from "../../core/async/clock.ts";
import { CaskError } from "../../core/errors.ts";
import { type Key, parseKey } from "../../core/key.ts";
import { verifyChanges } from "./changes/change-file.ts";
import { fetchClusterInfo, hasPosition } from "./cluster-info.ts";
import { ClusterLists } from "./cluster-lists.ts";
import type { Saved } from "./lines.ts";
import { restoreBans } from "./restoring/ban-restore.ts";
import { chooseLimit } from "./restoring/choose-limit.ts";
import { CurrentSettings } from "./restoring/current-settings.ts";
import { restoreLines } from "./restoring/restore-lines.ts";
import type { RestoreOptions } from "./restoring/restore-options.ts";
import { RestoreRun } from "./restoring/restore-run.ts";
import type { RestoredState } from "./restoring/restored-state.ts";
import { findSnapshotWithBlob } from "./snapshots/find-blob.ts";
import { type FoundSnapshot, findSnapshot } from "./snapshots/find-snapshot.ts";
import { isReplacedByOwnCluster } from "./snapshots/later-state.ts";

export type { RestoreOptions };

export interface RestoreResult extends RestoredState {
  /** The number of restored objects, noncurrent versions, delete markers, blobs, access keys and policies. */
  readonly restored: number;
  /** The number of items that the cluster already had. */
  readonly unchanged: number;
  /** The number of items of which the cluster has a newer version. */
  readonly newer: number;
  /** The number of objects that were left out because they have expired since the backup. */
  readonly expired: number;
  /** The number of blobs that were left out because an operator has deleted them. It is omitted if there are none. */
  readonly deleted?: number;
  /** The number of blobs that were banned again. It is omitted if there are none. */
  readonly banned?: number;
  readonly problems: number;
}

/**
 * Stores what a saved state has and the cluster lacks. Only `replace` overwrites newer objects, and only
 * `rollbackAccess` brings back access that was taken away: `chooseLimit` finds the later state that limits it
 * otherwise.
 */
export async function restore(options: RestoreOptions): Promise<RestoreResult> {
  const blob = blobNamedBy(options);
  if (blob) return restoreOneBlob(blob, options);
  const { cask, target, snapshot: wanted = "", atMs, rollbackAccess } = options;
  const info = await fetchClusterInfo(cask, options.clock ?? new SystemClock());
  const run = new RestoreRun(options, info.clock, info);
  const onDamaged = (problem: string) => {
    // Falling back to an earlier state would overwrite objects or access with older ones than the operator expects.
    if (options.replace || rollbackAccess) {
      const advice = 'choose another with --snapshot or --at, from those that "cask backup list --points" shows';
      throw new CaskError("CORRUPT", `${problem}: ${advice}`);
    }
    run.addProblem(`${problem}; the one before it is used`);
  };
  return ClusterLists.use(cask, async (lists) => {
    const read = (lines: AsyncIterable<Saved>) => lists.copy(lines);
    const into = { cask, volumes: info.volumes };
    const onNote = (text: string) => run.note(text);
    const found = await findSnapshot(target, {
      wanted,
      atMs,
      acceptsEmptied: rollbackAccess,
      into,
      read,
      onDamaged,
      onNote,
    });
    const metadata = await lists.metadata();
    const cluster = await CurrentSettings.read(metadata);
    let blobsDoubt: string | undefined;
    const presentBlobs = await lists.blobs((reason) => {
      blobsDoubt = reason;
    });
    const lost = await lists.lost();
    const limit = await chooseLimit(run, { found, lists });

    const isReplaced = () => isReplacedByOwnCluster(target, found);
    const known = { metadata, presentBlobs, hasState: () => hasState(options, found), isReplaced };

    if (info.canHold && makesCopy(options, found, cluster)) await hold(run);

    // Bans come first, so that no application stores such a blob again while the rest is restored.
    const banned = options.place ? 0 : await restoreBans(run, found.lines, { ...known, blobsDoubt });
    await restoreLines(run, found.lines, { ...known, cluster, lost, limit });

    const { deleted, ...counts } = run.counts;
    const blobCounts = { ...(deleted > 0 && { deleted }), ...(banned > 0 && { banned }) };
    return { snapshot: found.name, changes_until: found.changesUntil, ...counts, ...blobCounts };
  });
}

/** Whether the restore may make a copy of another cluster. One that is in use and only gets some objects is none. */
function makesCopy({ place }: RestoreOptions, found: FoundSnapshot<unknown>, cluster: CurrentSettings): boolean {
  if (found.ownCluster === undefined && !place) return true;
  const saver = found.catalog.find(({ name }) => name === found.name)?.cluster;
  return saver !== found.ownCluster && !cluster.hasObjects;
}

/** Must precede the notification rules and the objects. See `BackupHold`. */
async function hold(run: RestoreRun): Promise<void> {
  if (!run.isDry) await run.sender.sendLine({ isCopy: true });
  const verb = run.isDry ? "would wait" : "wait";
  run.note(`events and the SQL index ${verb} until you run "cask backup TARGET" once, because this may be a test copy`);
}

/** Whether the cluster has all changes of a saved state. */
async function hasState({ cask, target }: RestoreOptions, found: FoundSnapshot<unknown>): Promise<boolean> {
  const lastChanges = found.state.chain.at(-1);
  const header = lastChanges
    ? await verifyChanges(target, lastChanges)
    : found.catalog.find(({ name }) => name === found.name);
  return header?.position !== undefined && hasPosition(cask, header.position);
}

/** Returns the standalone blob that `place` names, if any. No bucket's name has a colon. Throws BAD_KEY. */
export function blobNamedBy({ place }: Pick<RestoreOptions, "place">): Key | undefined {
  return place?.startsWith("sha1:") ? parseKey(place) : undefined;
}

/** Uploads the blob even if nodes list it, because that replaces replicas whose damage nobody has noticed yet. */
async function restoreOneBlob(key: Key, options: RestoreOptions): Promise<RestoreResult> {
  const { target, snapshot: wanted = "", atMs, onPlanned, onNote = () => undefined } = options;
  const { snapshot } = await findSnapshotWithBlob(target, key, { wanted, atMs, onNote });
  const { sender } = new RestoreRun(options, options.clock ?? new SystemClock());
  await (onPlanned ? onPlanned(key) : sender.sendBlob(key));
  return { snapshot, restored: 1, unchanged: 0, newer: 0, expired: 0, problems: 0 };
}
