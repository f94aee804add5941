import type { Vector } from "../../model/metadata/protocol/replication-protocol.ts";
import { EXTENSION, readLines, writeLines } from "./line-file.ts";
import { isVersion, type Saved } from "./lines.ts";
import type { Target } from "./targets/target.ts";

/** The format of snapshots and change files, which docs/internals/formats.md describes. */
export const FORMAT = 7;

export const SNAPSHOTS = "snapshots/";

/**
 * Declares the format of change files, and is no snapshot. Releases before 0.6 take it for one that they can't read,
 * and so refuse to prune. They would otherwise delete the contents that only change files name.
 */
export const FORMAT_MARKER = `${SNAPSHOTS}continuous${EXTENSION}`;

/** Does the same for blob lists, which releases before 0.7 don't know. */
export const BLOBS_MARKER = `${SNAPSHOTS}blobs${EXTENSION}`;

/** No snapshot either. See `erasing/old-release.ts`. */
export const STOP_MARKER = `${SNAPSHOTS}9999-12-31T23-59-59.999Z${EXTENSION}`;

export interface BucketTotals {
  readonly bucket: string;
  readonly files: number;
  readonly bytes: number;
}

/** The first line of a snapshot. Those of version 0.2 have none of these fields. */
export interface Header {
  /** A sequence number, greater than that of all earlier snapshots in the target. */
  readonly number: number;
  /** An id that is equal in all snapshots of one cluster. */
  readonly cluster: string;
  /** The ids of the cluster's volumes. With `position`, they identify the cluster: see `findOwnCluster`. */
  readonly volumes: readonly string[];
  /** The snapshot with which this one was compared. */
  readonly previous?: string | undefined;
  /** The snapshot of another cluster whose objects this cluster had at its beginning. */
  readonly origin?: string | undefined;
  /** The last change file or blob list of `origin` at that time. */
  readonly originChanges?: string | undefined;
  /**
   * The cluster's first snapshot differed from `origin`, so it may be a test copy, and no operator has said otherwise.
   */
  readonly diverged?: true | undefined;
  /** An earlier state that has changes which the cluster has lost, as when its disks were put back from a copy. */
  readonly rolledBackFrom?: { readonly snapshot: string; readonly time: string } | undefined;
  /** Another cluster with the same history, such as a clone of the drives, has saved states before this one. */
  readonly secondWriter?: true | undefined;
  /** The snapshot lacks much of `previous`, and no operator has accepted that loss. */
  readonly shrunk?: true | undefined;
  /** After a second loss: a snapshot that had shrunk itself, and of which this one lacks much. */
  readonly shrunkAgainFrom?: string | undefined;
  /** The cluster may have had more: nodes did not respond, or objects could not be read. */
  readonly partial?: true | undefined;
  /** The continuous backup has made it, and not `cask backup`. Snapshots before 0.12 don't say. */
  readonly continuous?: true | undefined;
  /** The operator has accepted all losses of the cluster up to this snapshot. */
  readonly accepted?: true | undefined;
  /** The `number` of the cluster's last `accepted` snapshot before this one, which may be pruned. */
  readonly lastAccepted?: number | undefined;
  /** The totals of the largest buckets. They show without a download whether a later state may have shrunk. */
  readonly buckets?: readonly BucketTotals[] | undefined;
  readonly files: number;
  readonly bytes: number;
  readonly blobs: number;
  /**
   * The number of noncurrent versions and delete markers. It is omitted unless the snapshot has these, version ids or
   * locks.
   */
  readonly old?: number | undefined;
  /** The ids of the master keys that a restore needs. They are omitted unless the snapshot has encrypted objects. */
  readonly encryptionKeys?: readonly string[] | undefined;
  /** The version vector of the listing, from which change files go on. Snapshots before 0.6 have none. */
  readonly position?: Vector | undefined;
  /** For each writer of blob lists, the name of the last one that this snapshot includes. */
  readonly blobLists?: Readonly<Record<string, string>> | undefined;
  /** When the objects were listed. The snapshot's name has the earlier time at which the blobs were. */
  readonly listedMs?: number | undefined;
  /** The marks of `cask backup erase` that the target had when the snapshot was made. See `erasure-marks.ts`. */
  readonly erasures?: readonly string[] | undefined;
  /** The number of versions that are left out because their data could not be read, unless that loss was accepted. */
  readonly unreadable?: number | undefined;
}

/** Returns the names of all complete snapshots, the oldest first. Names that are no times count as the oldest. */
export async function listSnapshots(target: Target): Promise<string[]> {
  const names: string[] = [];
  for await (const path of target.list(SNAPSHOTS)) {
    const isMarker = path === FORMAT_MARKER || path === BLOBS_MARKER || path === STOP_MARKER;
    if (path.endsWith(EXTENSION) && !isMarker) names.push(path.slice(SNAPSHOTS.length, -EXTENSION.length));
  }
  const isTime = (name: string) => Number.isFinite(snapshotMs(name));
  return names.sort().sort((a, b) => Number(isTime(a)) - Number(isTime(b)));
}

export function snapshotName(ms: number): string {
  return new Date(ms).toISOString().replaceAll(":", "-");
}

/** Returns when a snapshot began, or NaN for a file that cask did not write. */
export function snapshotMs(name: string): number {
  const ms = Date.parse(name.replace(/T(\d\d)-(\d\d)-/, "T$1:$2:"));
  // Date.parse also accepts texts such as "before-upgrade-2".
  return Number.isFinite(ms) && snapshotName(ms) === name ? ms : Number.NaN;
}

export function snapshotPath(name: string): string {
  return SNAPSHOTS + name + EXTENSION;
}

/** The snapshot exists when `saved` has ended. If that throws, nothing is stored. */
export async function writeSnapshot(
  target: Target,
  name: string,
  saved: AsyncIterable<Saved>,
  header?: Header,
): Promise<void> {
  const time = new Date(snapshotMs(name)).toISOString();
  await writeLines(target, snapshotPath(name), { format: FORMAT, time, ...header }, saved);
}

/** Reads only the first lines. Rejects as `readSnapshot` does. */
export async function readBeginning(target: Target, name: string): Promise<Partial<Header> & { isEmpty: boolean }> {
  let header: Partial<Header> = {};
  const onHeader = (first: Partial<Header>) => {
    header = first;
  };
  for await (const saved of readSnapshot(target, name, onHeader)) {
    if (isVersion(saved) || saved.kind === "blob" || saved.kind === "ban") return { ...header, isEmpty: false };
  }
  return { ...header, isEmpty: true };
}

/** Rejects with CORRUPT if the snapshot is damaged, also at its end, and with BAD_ROOT if its format is later. */
export function readSnapshot(
  target: Target,
  name: string,
  onHeader?: (header: Partial<Header>) => void,
): AsyncGenerator<Saved> {
  return readLines(target, snapshotPath(name), FORMAT, onHeader);
}
