import type { Cask } from "../client/cask-on-node.ts";
import { type Clock, SystemClock } from "../core/async/clock.ts";
import { inOrder } from "../core/async/concurrently.ts";
import { RateLimit } from "../core/async/rate-limit.ts";
import { Semaphore } from "../core/async/semaphore.ts";
import { CaskError, hasCode, messageOf } from "../core/errors.ts";
import { formatCount } from "../core/format.ts";
import { hexOf, type Key } from "../core/key.ts";
import type { ObjectPart } from "../metadata/object-version.ts";
import { kindOfSize } from "../metadata/store/codec.ts";
import type { BackupLine } from "../protocol/backup.ts";
import { pathTo } from "../protocol/routes.ts";
import type { KeyTable } from "../storage/key-table.ts";
import { type AnnouncementOptions, whileAnnounced } from "./announcement.ts";
import { type ClusterInfo, fetchClusterInfo } from "./cluster-info.ts";
import { ClusterLists } from "./cluster-lists.ts";
import { Contents, isUnreadable } from "./contents.ts";
import { Lock, STALE_MS } from "./lock.ts";
import { type ListedObject, savedFormOf, savedVersionOf } from "./restoring/listed-objects.ts";
import {
  type Saved,
  type SavedNoncurrent,
  type SavedObject,
  snapshotName,
  snapshotPath,
  writeSnapshot,
} from "./snapshot.ts";
import { clusterWith, readCatalog } from "./snapshots/catalog.ts";
import { Totals } from "./snapshots/comparison.ts";
import { nextHeader } from "./snapshots/next-header.ts";
import { PreviousPartHashes } from "./snapshots/previous-part-hashes.ts";
import { plainFetch } from "./streams/plain-fetch.ts";
import { resumed } from "./streams/resumed.ts";
import type { Target } from "./target.ts";
import { weightOfSize } from "./transfer-weight.ts";

const OBJECTS_CONCURRENCY = 32;
/** Limits concurrent transfers of standalone blobs. It is low because their sizes are not known in advance. */
const BLOBS_CONCURRENCY = 8;
/** Limits the concurrent part transfers of one object. */
const PARTS_CONCURRENCY = 4;
/** Limits the large transfers of all objects together, because each can buffer three multipart parts. */
const LARGE_CONCURRENCY = 8;
const LOCK_RETRY_MS = 2_000;

export interface BackupOptions extends Pick<AnnouncementOptions, "everySeconds" | "onNote"> {
  readonly cask: Cask;
  readonly target: Target;
  readonly bytesPerSecond: number;
  readonly clock?: Clock;
  readonly signal?: AbortSignal;
  /** The operator accepts that the cluster lacks objects of earlier snapshots (`--accept-loss`). */
  readonly acceptsLoss?: boolean | undefined;
  /** Called with the bytes that were sent until now. */
  readonly onProgress?: (bytes: number) => void;
  /** Called for each object or blob that could not be read. The snapshot does not name it. */
  readonly onProblem: (problem: string) => void;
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
  /** Why blobs that were stored by their hash may be missing. The list of objects is complete even then. */
  readonly unverified?: string;
}

/** Saves everything that the cluster has now. May be interrupted and repeated at any time. */
export async function backUp(options: BackupOptions): Promise<BackupResult> {
  const { cask, target } = options;
  const cluster = await fetchClusterInfo(cask, options.clock ?? new SystemClock());
  const { clock } = cluster;
  const announced = (lock: Lock) => whileAnnounced({ ...options, clock }, () => save(options, lock, cluster));
  for (let waitedMs = 0; ; waitedMs += LOCK_RETRY_MS) {
    try {
      return await Lock.hold(target, "backup", clock, announced);
    } catch (error) {
      if (!hasCode(error, "PRECONDITION_FAILED") || waitedMs > STALE_MS) throw error;
      if (waitedMs === 0) options.onNote?.(`waiting, because ${error.message}`);
      await clock.sleep(LOCK_RETRY_MS, options.signal);
    }
  }
}

function save(options: BackupOptions, lock: Lock, { clock, volumes }: ClusterInfo): Promise<BackupResult> {
  const { cask, target, onNote } = options;
  return ClusterLists.use(cask, async (lists) => {
    const catalog = await readCatalog(target, onNote);
    const last = catalog.at(-1);
    if (last?.error?.code === "STORAGE_FAILED") {
      // The new snapshot is compared with the last one. Without that comparison, a loss could go unnoticed.
      throw new CaskError("STORAGE_FAILED", `can't read ${snapshotPath(last.name)}: ${last.error.message}`, last.error);
    }
    if (!last) onNote?.(`${target.name} has no snapshots yet: this is the first one`);
    const own = clusterWith(volumes, catalog) ?? "";
    const previousParts = new PreviousPartHashes(
      target,
      catalog.findLast(({ cluster, error }) => cluster === own && !error)?.name,
    );
    const backup = new Backup(
      options,
      new Contents(target, new RateLimit(options.bytesPerSecond, clock)),
      previousParts,
    );
    await backup.contents.load();
    let timeMs = clock.wallMs();
    while (catalog.some(({ name }) => name === snapshotName(timeMs))) timeMs++; // the clock may have been set back
    let unverified: string | undefined;
    // The blobs of objects that are stored after this are not in the list.
    const blobs = await lists.blobs((reason) => {
      unverified = reason;
    });
    const { count: lost } = await lists.lost();
    const lines = await lists.copy(backup.saveAll(await lists.metadata(), blobs));
    const isAccepted = options.acceptsLoss === true && unverified === undefined;
    if (options.acceptsLoss && !isAccepted) {
      onNote?.("--accept-loss was ignored, because too few nodes responded. Repeat it when they are back or removed");
    }
    const isPartial = !isAccepted && (unverified !== undefined || backup.result().problems > 0);
    const next = { lines, totals: backup.totals, timeMs, volumes, isAccepted, isPartial };
    const snapshot = snapshotName(timeMs);
    const header = await nextHeader(target, catalog, next);
    // If the lock was lost, a removal may have deleted contents. Failing before the last line stores no snapshot.
    async function* whileLocked() {
      yield* lines;
      await lock.confirm();
    }
    await writeSnapshot(target, snapshot, whileLocked(), header);
    if (lost > 0) {
      const what = `WARNING: the cluster can't read ${formatCount(lost, "object")}; "cask lost" lists them`;
      onNote?.(`${what}. The snapshot has those that were saved earlier, and "cask restore" restores them`);
    }
    if (header.encryptionKeys?.length) {
      onNote?.(
        `a restore needs these encryption keys, which are not in the backup: ${header.encryptionKeys.join(", ")}`,
      );
    }
    if (header.shrunk) {
      const isOwn = catalog.some(({ name, cluster }) => name === header.previous && cluster === header.cluster);
      onNote?.(lossAdvice(`${header.previous}${isOwn ? "" : " (from another cluster, or from lost disks)"}`));
    }
    return { snapshot, ...backup.result(), shrunk: header.shrunk === true, ...(unverified && { unverified }) };
  });
}

function lossAdvice(previous: string): string {
  return (
    `WARNING: the cluster lacks many objects of the snapshot ${previous}, or of one of its buckets. ` +
    'If they were lost, run "cask restore". If that is intended, run this command once with --accept-loss'
  );
}

class Backup {
  readonly contents: Contents;
  readonly totals = new Totals();
  private readonly options: BackupOptions;
  private readonly previousParts: PreviousPartHashes;
  private readonly largeTransfers = new Semaphore(
    "large parts",
    LARGE_CONCURRENCY,
    OBJECTS_CONCURRENCY * PARTS_CONCURRENCY,
  );
  private problems = 0;

  constructor(options: BackupOptions, contents: Contents, previousParts: PreviousPartHashes) {
    this.options = options;
    this.contents = contents;
    this.previousParts = previousParts;
  }

  result() {
    const { totals, contents, problems } = this;
    return {
      files: totals.files,
      ...(totals.old > 0 && { old: totals.old }),
      blobs: totals.blobs.count,
      problems,
      sent: contents.sentCount,
      sentBytes: contents.sentBytes,
    };
  }

  /** Yields the lines of the snapshot, each only after the target has stored its contents. */
  async *saveAll(metadata: AsyncIterable<BackupLine>, blobs: KeyTable): AsyncGenerator<Saved> {
    const versioned = new Set<string>();
    const work = async (line: BackupLine): Promise<Saved | null> => {
      if ("accessKey" in line || "accessPolicy" in line) return line;
      if ("settings" in line) {
        if (line.settings.versioning) versioned.add(line.bucket);
        return { bucket: line.bucket, settings: line.settings, ...(line.isFromMinio && { isFromMinio: true }) };
      }
      if ("old" in line) return this.saveNoncurrent(line.old, blobs);
      if (!("file" in line)) return null;
      const saved = await this.saveObject(line.file, blobs);
      const hasVersion = versioned.has(line.file.bucket) || line.file.details.isVersioned;
      return saved && hasVersion ? { ...saved, version: savedVersionOf(line.file) } : saved;
    };
    const weightOf = (line: BackupLine) => {
      if ("file" in line) return weightOfSize(line.file.sizeBytes);
      return weightOfSize("old" in line ? Math.max(0, line.old.sizeBytes) : 0);
    };
    for await (const saved of inOrder(metadata, OBJECTS_CONCURRENCY, work, weightOf)) {
      this.options.signal?.throwIfAborted();
      if (saved) {
        this.totals.add(saved);
        yield saved;
      }
      this.options.onProgress?.(this.contents.sentBytes);
    }
    for await (const key of inOrder(blobs.keys(), BLOBS_CONCURRENCY, (each) => this.saveBlob(each))) {
      this.options.signal?.throwIfAborted();
      if (key === null) continue;
      this.totals.add({ blob: hexOf(key) });
      yield { blob: hexOf(key) };
      this.options.onProgress?.(this.contents.sentBytes);
    }
  }

  private async saveNoncurrent(listed: ListedObject, blobs: KeyTable): Promise<SavedNoncurrent | null> {
    const { id, bucket, name } = listed;
    const version = savedVersionOf(listed);
    if (kindOfSize(listed.sizeBytes) === "deleteMarker") return { old: { bucket, name }, id, contents: [], version };
    const saved = await this.saveObject(listed, blobs, ` (version ${id})`);
    return saved && { old: saved.file, id, contents: saved.contents, version };
  }

  /** Returns null if the bytes can't be read. Removes the blobs of the object from `blobs`. */
  private async saveObject(object: ListedObject, blobs: KeyTable, detail = ""): Promise<SavedObject | null> {
    const { id, bucket, name, details } = object;
    for (const { key } of details.parts) blobs.delete(key);
    try {
      const hashes = details.sha1 === "" ? await this.previousParts.hashesOf(object) : [details.sha1];
      const save = ([i, part]: [number, ObjectPart]) => {
        const work = () => this.savePart(part, hashes?.[i]);
        return weightOfSize(part.sizeBytes) > 1 ? this.largeTransfers.run(work) : work();
      };
      const contents: SavedObject["contents"][number][] = [];
      for await (const content of inOrder(details.parts.entries(), PARTS_CONCURRENCY, save)) contents.push(content);
      return { file: savedFormOf(object), id, contents };
    } catch (error) {
      this.reportUnreadable(`${bucket}/${name}${detail}`, error);
      return null;
    }
  }

  private async savePart(part: ObjectPart, known: string | undefined): Promise<SavedObject["contents"][number]> {
    const sha1 = known ?? (await this.hashOf(part));
    await this.contents.add(sha1, part.sizeBytes, () => this.readPart(part));
    return [sha1, part.sizeBytes];
  }

  private async hashOf(part: ObjectPart): Promise<string> {
    const response = await this.options.cask.requests.send(pathOf(part), { method: "HEAD" });
    const hash = response?.headers.get("x-content-sha1");
    if (hash) return hash;
    throw new CaskError("NOT_FOUND", `no node has ${part.key}`);
  }

  private async readPart(part: ObjectPart): Promise<AsyncIterable<Uint8Array>> {
    const open = async (offset: number) => {
      const request = offset === 0 ? {} : { headers: { range: `bytes=${offset}-` } };
      const response = await this.options.cask.requests.send(pathOf(part), { ...request, fetch: plainFetch });
      if (!response) throw new CaskError("NOT_FOUND", `no node has ${part.key}`);
      return bodyOf(response);
    };
    const failed = (error: unknown) =>
      new CaskError("DONT_KNOW", `its download broke each time: ${messageOf(error)}`, error);
    return resumed(await open(0), open, failed);
  }

  /** Returns null for blobs that belong to objects which were replaced or deleted. */
  private async saveBlob(key: Key): Promise<Key | null> {
    if (this.contents.has(hexOf(key))) return key;
    try {
      const response = await this.options.cask.fetch(key);
      if (!response) return null;
      const sizeBytes = Number(response.headers.get("content-length") ?? 0);
      await this.contents.add(hexOf(key), sizeBytes, async () => bodyOf(response));
      return key;
    } catch (error) {
      this.reportUnreadable(key, error);
      return null;
    }
  }

  /** Throws the error unless it concerns only this object. */
  private reportUnreadable(what: string, error: unknown): void {
    if (!isUnreadable(error)) throw error;
    this.problems++;
    this.options.onProblem(`${what}: ${(error as CaskError).message}`);
  }
}

function pathOf({ key, sizeBytes, blobBytes }: ObjectPart): string {
  return `${pathTo("backup-content", key)}?size=${sizeBytes}&blob=${blobBytes}`;
}

async function* bodyOf({ body }: Response): AsyncGenerator<Uint8Array> {
  if (body) yield* body as unknown as AsyncIterable<Uint8Array>;
}
