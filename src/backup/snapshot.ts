import { Readable } from "node:stream";
import { createGunzip, createGzip } from "node:zlib";
import type { BucketSettings } from "../buckets/settings.ts";
import { CaskError, messageOf } from "../core/errors.ts";
import type { SealedKey, SealedPolicy } from "../iam/iam-records.ts";
import type { Lock } from "../metadata/object-version.ts";
import type { Placement } from "../metadata/store/versions/placing.ts";
import type { RestoredMarker, RestoredObject } from "../objects/restore.ts";
import { linesOf } from "../peer/lines.ts";
import { jsonLines } from "./streams/json-lines.ts";
import type { Target } from "./target.ts";

/** The version of the format, which docs/formats.md describes. */
export const FORMAT = 4;

/** A snapshot has the oldest format that can hold it, so that older versions of cask read it. */
function formatOf(header: Header | undefined): number {
  if (header?.encryptionKeys) return FORMAT;
  const hasVersions = header?.old !== undefined;
  return hasVersions ? 3 : 2;
}

export const SNAPSHOTS = "snapshots/";
const END = ".jsonl.gz";

/** A line must have room for an object with 10,000 parts. */
const LINE_MAX_BYTES = 4 * 2 ** 20;

export interface SavedBucket {
  readonly bucket: string;
  readonly settings: BucketSettings;
  /** See `MinioOrigin`. */
  readonly isFromMinio?: true;
}

export interface SavedObject {
  readonly file: Omit<RestoredObject, "partBytes" | keyof Lock>;
  /** The id that the version had in the cluster. */
  readonly id: string;
  /** The hash and the size of each part. */
  readonly contents: readonly (readonly [sha1: string, sizeBytes: number])[];
  /** The version's position in the history, and its lock. Only objects in versioned buckets have this. */
  readonly version?: Placement & Lock;
}

/** An noncurrent version, or a delete marker. A marker has only its bucket and name, and no contents. */
export interface SavedNoncurrent extends Required<Omit<SavedObject, "file">> {
  readonly old: SavedObject["file"] | RestoredMarker;
}

/** A standalone blob, which was stored by its hash and has no object key. */
export interface SavedBlob {
  readonly blob: string;
}

export interface SavedKey {
  readonly accessKey: SealedKey;
}

export interface SavedPolicy {
  readonly accessPolicy: SealedPolicy;
}

export type Saved = SavedPolicy | SavedKey | SavedBucket | SavedObject | SavedNoncurrent | SavedBlob;

/** The first line of a snapshot. Those of version 0.2 have none of these fields. */
export interface Header {
  /** A sequence number, greater than that of all earlier snapshots in the target. */
  readonly number: number;
  /** An id that is equal in all snapshots of one cluster. */
  readonly cluster: string;
  /** The ids of the cluster's volumes. While one of them is left, it is the same cluster. */
  readonly volumes: readonly string[];
  /** The snapshot with which this one was compared. */
  readonly previous?: string | undefined;
  /** The snapshot of another cluster whose objects this cluster had at its beginning. */
  readonly origin?: string | undefined;
  /** The snapshot lacks much of `previous`, and no operator has accepted that loss. */
  readonly shrunk?: true | undefined;
  /** The cluster may have had more: nodes did not respond, or objects could not be read. */
  readonly partial?: true | undefined;
  /** The operator has accepted all losses of the cluster up to this snapshot. */
  readonly accepted?: true | undefined;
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
}

export function sizeOf({ contents }: Pick<SavedObject, "contents">): number {
  return contents.reduce((sum, [, bytes]) => sum + bytes, 0);
}

/** Returns the names of all complete snapshots, the oldest first. Names that are no times count as the oldest. */
export async function listSnapshots(target: Target): Promise<string[]> {
  const names: string[] = [];
  for await (const path of target.list(SNAPSHOTS)) {
    if (path.endsWith(END)) names.push(path.slice(SNAPSHOTS.length, -END.length));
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
  return SNAPSHOTS + name + END;
}

/** The snapshot exists when `saved` has ended. If that throws, nothing is stored. */
export async function writeSnapshot(
  target: Target,
  name: string,
  saved: AsyncIterable<Saved>,
  header?: Header,
): Promise<void> {
  async function* lines() {
    let count = 0;
    yield {
      format: formatOf(header),
      time: new Date(snapshotMs(name)).toISOString(),
      ...header,
    };
    for await (const each of saved) {
      count++;
      yield each;
    }
    yield { end: count };
  }
  const zipped = createGzip().on("error", () => undefined); // the target gets it when it begins to read
  const source = Readable.from(jsonLines(lines()));
  source.once("error", (error) => zipped.destroy(error)).pipe(zipped);
  try {
    await target.put(snapshotPath(name), zipped);
  } finally {
    source.destroy();
    zipped.destroy();
  }
}

/** Reads only the first lines. Rejects as `readSnapshot` does. */
export async function readBeginning(target: Target, name: string): Promise<Partial<Header> & { isEmpty: boolean }> {
  let header: Partial<Header> = {};
  const onHeader = (first: Partial<Header>) => {
    header = first;
  };
  for await (const saved of readSnapshot(target, name, onHeader)) {
    if ("contents" in saved || "blob" in saved) return { ...header, isEmpty: false };
  }
  return { ...header, isEmpty: true };
}

/** Rejects with CORRUPT if the snapshot is damaged, also at its end, and with BAD_ROOT if its format is later. */
export async function* readSnapshot(
  target: Target,
  name: string,
  onHeader?: (header: Partial<Header>) => void,
): AsyncGenerator<Saved> {
  const damaged = (reason: string, cause?: unknown) =>
    new CaskError("CORRUPT", `${snapshotPath(name)} is damaged: ${reason}`, cause);
  const zipped = await target.get(snapshotPath(name));
  if (!zipped) throw new CaskError("NOT_FOUND", `${snapshotPath(name)} is missing in the backup`);
  const source = Readable.from(zipped);
  const text = createGunzip();
  source.once("error", (error) => text.destroy(error)).pipe(text);
  let count = -1;
  let end: number | undefined;
  try {
    for await (const line of linesOf(text, LINE_MAX_BYTES)) {
      const value = JSON.parse(line) as Saved & { readonly format?: number; readonly end?: number };
      if (count === -1) {
        checkFormat(value.format, snapshotPath(name));
        onHeader?.(value as Partial<Header>);
      } else if (value.end === undefined) yield value;
      else end = value.end;
      count++;
    }
  } catch (error) {
    const isOwn = error instanceof CaskError && error.code !== "PEER_FAILED";
    throw isOwn ? error : damaged(messageOf(error), error);
  } finally {
    source.destroy();
    text.destroy();
  }
  if (end === undefined || end !== count - 1) throw damaged("lines are missing");
}

/** Throws BAD_ROOT if a later version of cask wrote it. */
export function checkFormat(format: unknown, what: string): void {
  if (typeof format !== "number") throw new CaskError("CORRUPT", `${what} is damaged: it has no format`);
  if (format <= FORMAT) return;
  throw new CaskError("BAD_ROOT", `a later version of cask wrote ${what} (format ${format}): use that version`);
}
