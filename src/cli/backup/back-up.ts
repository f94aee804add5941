import { type Clock, SystemClock } from "../../core/async/clock.ts";
import { RateLimit } from "../../core/async/rate-limit.ts";
import { CaskError } from "../../core/errors.ts";
import { formatCount } from "../../core/format.ts";
import { type AnnouncementOptions, announceFailure, whileAnnounced } from "./announcement.ts";
import { folderOf, lastOfEachWriter, listBlobLists } from "./changes/blob-lists.ts";
import { findRollback } from "./changes/rollback.ts";
import { isOvertaken } from "./changes/second-writer.ts";
import { type ClusterInfo, fetchClusterInfo } from "./cluster-info.ts";
import { ClusterLists, positionOf } from "./cluster-lists.ts";
import { ContentHashes } from "./content-hashes.ts";
import { Contents } from "./contents.ts";
import { erasuresSoFar } from "./erasure-marks.ts";
import { Lock } from "./lock.ts";
import { keepMissingBlobs } from "./missing-blobs.ts";
import { Saver, type SaverOptions } from "./saver.ts";
import { type Header, snapshotName, snapshotPath, writeSnapshot } from "./snapshot.ts";
import { type CatalogEntry, readCatalog, snapshotsOf } from "./snapshots/catalog.ts";
import { describeRollbacks, lastSecondWriterReport, SECOND_WRITER } from "./snapshots/losses.ts";
import { nextHeader } from "./snapshots/next-header.ts";
import { findOwnCluster } from "./snapshots/own-cluster.ts";
import type { Target } from "./targets/target.ts";

export interface BackupOptions extends SaverOptions, Pick<AnnouncementOptions, "label" | "everySeconds" | "onNote"> {
  readonly target: Target;
  readonly bytesPerSecond: number;
  /** Shares `bytesPerSecond` with other transfers. */
  readonly rate?: RateLimit;
  readonly clock?: Clock;
  /** See `readCatalog`. */
  readonly knownSnapshots?: readonly CatalogEntry[];
  /** The operator accepts that the cluster lacks objects or blobs of earlier snapshots (`--accept-loss`). */
  readonly acceptsLoss?: boolean | undefined;
  /** The caller has seen a second writer, and the snapshot must record that. */
  readonly seesSecondWriter?: boolean;
  /** The caller is the continuous backup. */
  readonly isContinuous?: true;
}

export interface BackupResult {
  readonly snapshot: string;
  readonly files: number;
  /** The number of noncurrent versions and delete markers. It is omitted if there are none. */
  readonly old?: number;
  readonly blobs: number;
  /** The number of contents that were new to the target. */
  readonly sent: number;
  readonly sentBytes: number;
  readonly problems: number;
  /** Whether the new snapshot lacks much of an earlier snapshot. */
  readonly shrunk: boolean;
  /** The backup has changes that the cluster lost by a rollback of its disks, and nobody has accepted that. */
  readonly rolledBack?: true;
  /** Another cluster with the same history has written to the target, and nobody has accepted that. */
  readonly secondWriter?: true;
  /** Why blobs that were stored by their hash may be missing. The list of objects is complete even then. */
  readonly unverified?: string;
}

/** Saves everything that the cluster has now. May be interrupted and repeated at any time. */
export async function backUp(options: BackupOptions): Promise<BackupResult> {
  const cluster = await fetchClusterInfo(options.cask, options.clock ?? new SystemClock());
  const announcement = { ...options, clock: cluster.clock, isEncrypted: options.target.isEncrypted === true };
  let isAnnounced = false;
  try {
    return await Lock.holdWhenFree(options.target, "backup", { ...options, clock: cluster.clock }, (lock) => {
      isAnnounced = true;
      return whileAnnounced(announcement, () => save(options, lock, cluster));
    });
  } catch (error) {
    if (!isAnnounced) await announceFailure(announcement);
    throw error;
  }
}

function save(options: BackupOptions, lock: Lock, { clock, volumes }: ClusterInfo): Promise<BackupResult> {
  const { cask, target } = options;
  return ClusterLists.use(cask, async (lists) => {
    const catalog = await readCatalogToExtend(options);
    const ownCluster = await findOwnCluster({ cask, volumes }, catalog);
    const own = ownCluster ?? "";
    const ownSnapshots = catalog.filter(({ cluster, error }) => cluster === own && !error);
    const ownNames = ownSnapshots.map(({ name }) => name);
    const cached = lists.caching(target);
    const blobLists = (await listBlobLists(target)).filter(({ folder }) => folder === folderOf({ cluster: own }));
    const hashes = await ContentHashes.load(cached, ownNames);
    const rate = options.rate ?? new RateLimit(options.bytesPerSecond, clock);
    const saver = new Saver(options, new Contents(target, rate), { hashes });
    await saver.contents.load();
    let timeMs = clock.wallMs();
    while (catalog.some(({ name }) => name === snapshotName(timeMs))) timeMs++; // the clock may have been set back
    let unverified: string | undefined;
    // The blobs of objects that are stored after this are not in the list.
    const blobs = await lists.blobs((reason) => {
      unverified = reason;
    });
    const lost = await lists.lost();
    const isAccepted = acceptsLoss(options, unverified);
    await keepMissingBlobs(blobs, {
      ...options,
      target: cached,
      snapshots: ownSnapshots,
      blobLists,
      contents: saver.contents,
      reported: lost.blobs,
      acceptsLoss: isAccepted,
    });
    const lastWithPosition = ownSnapshots.findLast(({ position }) => position);
    const lacked = lastWithPosition && !isAccepted ? await findRollback(cask, target, lastWithPosition) : undefined;
    const seesSecondWriter = options.seesSecondWriter || (lacked && (await isOvertaken(cask, target, ownSnapshots)));
    const listedMs = clock.wallMs();
    const metadata = await lists.metadata();
    const lines = await lists.copy(saver.saveAll(metadata, blobs));
    const isPartial = !isAccepted && (unverified !== undefined || saver.result().problems > 0);
    const next = { lines, totals: saver.totals, timeMs, volumes, ownCluster, isAccepted, isPartial };
    const snapshot = snapshotName(timeMs);
    const common = await nextHeader(cached, catalog, next);
    const rolledBackFrom = ownCluster === undefined ? await findLostByRebuild(options, common, catalog) : lacked;
    const header = {
      ...common,
      position: (await positionOf(metadata))?.position,
      blobLists: lastOfEachWriter(blobLists),
      listedMs,
      continuous: options.isContinuous,
      erasures: await erasuresSoFar(target),
      ...(seesSecondWriter ? { secondWriter: true as const } : { rolledBackFrom }),
      unreadable: isAccepted ? undefined : saver.unreadableVersions || undefined,
    };
    await writeSnapshot(target, snapshot, lock.guard(lines), header);
    noteLost(lost.count, options);
    noteArchived(saver.contents.unarchivedCount, options);
    noteCaveats(header, catalog, options);
    const warnings = noteWarnings({ ...header, name: snapshot, isEmpty: false }, ownSnapshots, options);
    return {
      snapshot,
      ...saver.result(),
      shrunk: header.shrunk === true,
      ...warnings,
      ...(unverified && { unverified }),
    };
  });
}

/** `unverified`: why the listing of blobs may be incomplete. */
function acceptsLoss(options: BackupOptions, unverified: string | undefined): boolean {
  if (!options.acceptsLoss) return false;
  if (unverified === undefined) return true;
  options.onNote?.(
    "--accept-loss was ignored, because too few nodes responded. Repeat it when they are back or removed",
  );
  return false;
}

async function readCatalogToExtend({ target, onNote, knownSnapshots }: BackupOptions): Promise<CatalogEntry[]> {
  const catalog = await readCatalog(target, onNote, knownSnapshots);
  const last = catalog.at(-1);
  if (last?.error?.code === "STORAGE_FAILED") {
    // The new snapshot is compared with the last one. Without that comparison, a loss could go unnoticed.
    throw new CaskError("STORAGE_FAILED", `can't read ${snapshotPath(last.name)}: ${last.error.message}`, last.error);
  }
  // The number of a later release's snapshot is unknown, so the new one could not be ordered after it.
  if (last?.error?.code === "BAD_ROOT") throw last.error;
  if (!last) onNote?.(`${target.name} has no snapshots yet: this is the first one`);
  return catalog;
}

function noteCaveats(header: Header, catalog: readonly CatalogEntry[], { onNote }: BackupOptions): void {
  if (header.encryptionKeys?.length) {
    onNote?.(`a restore needs these encryption keys, which are not in the backup: ${header.encryptionKeys.join(", ")}`);
  }
  if (header.diverged && catalog.some(({ name }) => name === header.origin)) {
    onNote?.(
      `this cluster differs from ${header.origin}, from which it was restored, so a restore will ask which one you mean. ` +
        'If it has replaced that cluster, run "cask backup" once with --accept-loss',
    );
  }
}

function noteArchived(count: number, { target, onNote }: BackupOptions): void {
  if (count === 0) return;
  onNote?.(
    `sent ${formatCount(count, "content")} again, because a restore can't read the archive storage class to which ` +
      `${target.name} had moved them. Remove the lifecycle rule that does that`,
  );
}

function noteLost(count: number, { onNote }: BackupOptions): void {
  if (count === 0) return;
  const what = `WARNING: the cluster can't read ${formatCount(count, "object")}; "cask lost" lists them`;
  onNote?.(`${what}. The snapshot has those that were saved earlier, and "cask restore" restores them`);
}

/**
 * A cluster that was rebuilt from footers has none of its history, but the ids of its objects show which snapshots it
 * continues. It lacks what a rebuild can't restore, so their last state must be kept as after a rollback.
 */
async function findLostByRebuild({ cask, target }: BackupOptions, made: Header, catalog: readonly CatalogEntry[]) {
  const last = snapshotsOf(made.cluster, catalog).at(-1);
  return last && !made.accepted ? findRollback(cask, target, last) : undefined;
}

/** `own`: the cluster's earlier snapshots. */
function noteWarnings(
  made: CatalogEntry,
  own: readonly CatalogEntry[],
  { onNote }: BackupOptions,
): Pick<BackupResult, "rolledBack" | "secondWriter"> {
  // What seems to be lost may be the objects of the second writer, so no restore is advised.
  if (lastSecondWriterReport([...own, made])) {
    onNote?.(`WARNING: ${SECOND_WRITER}. Then run "cask backup" once with --accept-loss`);
    return { secondWriter: true };
  }
  if (made.shrunk) {
    const isOwn = own.some(({ name, cluster }) => name === made.previous && cluster === made.cluster);
    onNote?.(lossAdvice(`${made.previous}${isOwn ? "" : " (from another cluster, or from lost disks)"}`));
  }
  const rollbacks = describeRollbacks([...own, made]);
  for (const text of rollbacks) onNote?.(`WARNING: ${text}. Afterwards, run "cask backup" once with --accept-loss`);
  return rollbacks.length > 0 ? { rolledBack: true } : {};
}

function lossAdvice(previous: string): string {
  return (
    `WARNING: the cluster lacks many objects or blobs of the snapshot ${previous}, or of one of its buckets. ` +
    'If they were lost, run "cask restore". Afterwards, or if that is intended, run "cask backup" once with --accept-loss'
  );
}
