import { type FileHandle, mkdtemp, open, rm } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { Readable } from "node:stream";
import { pipeline } from "node:stream/promises";
import { createGunzip, createGzip } from "node:zlib";
import type { BackupLine, ListingPosition, LostFile, LostLine } from "../../api/schemas/backup.ts";
import { pathTo } from "../../api/schemas/routes.ts";
import type { Cask } from "../../client/cask-on-node.ts";
import { IdleTimeout } from "../../core/async/clock.ts";
import { retry } from "../../core/async/retry.ts";
import { asCaskError, CaskError, messageOf } from "../../core/errors.ts";
import { type Key, keyOfBytes } from "../../core/key.ts";
import { linesOf } from "../../dht/peer/lines.ts";
import { KeyTable } from "../../dht/storage/key-table.ts";
import type { Vector } from "../../model/metadata/protocol/replication-protocol.ts";
import type { LostBlob } from "../../model/objects/standalone/lost-blobs.ts";
import { BLOB_LISTS } from "./changes/blob-lists.ts";
import { decodeListed, type Listed } from "./listing.ts";
import { SNAPSHOTS } from "./snapshot.ts";
import { jsonLines } from "./streams/json-lines.ts";
import { type Target, unfoundFile } from "./targets/target.ts";

const LINE_MAX_BYTES = 4 * 2 ** 20;
const ATTEMPTS = 4;
const PAUSE_MS = 1_000;

/** A listing fails if the node sends nothing for this long. */
const STALL_MS = 120_000;

/**
 * Fetches listings of what the cluster stores. The metadata listing is copied to a temporary file at once, because the
 * node must keep an old state of its database for as long as it is sending.
 */
export class ClusterLists {
  private readonly cask: Cask;
  private readonly folder: string;
  private readonly files: FileHandle[] = [];
  private copies = 0;

  private constructor(cask: Cask, folder: string) {
    this.cask = cask;
    this.folder = folder;
  }

  static async use<T>(cask: Cask, work: (lists: ClusterLists) => Promise<T>): Promise<T> {
    const folder = await mkdtemp(join(tmpdir(), "cask-backup-"));
    const lists = new ClusterLists(cask, folder);
    try {
      return await work(lists);
    } finally {
      for (const file of lists.files) await file.close();
      await rm(folder, { recursive: true, force: true });
    }
  }

  /** Returns the lines of `requestMetadata`. They can be read several times. */
  metadata(since?: Vector): Promise<AsyncIterable<Listed>> {
    return this.withRetries(() => this.copy(requestMetadata(this.cask, since)));
  }

  /** Reads all values into a temporary file, so that their source need not wait. They can be read several times. */
  async copy<T extends object>(values: AsyncIterable<T>): Promise<AsyncIterable<T>> {
    const file = await this.newFile();
    await pipeline(jsonLines(values), createGzip({ level: 1 }), async (chunks: AsyncIterable<Buffer>) => {
      for await (const chunk of chunks) await file.writeFile(chunk);
    });
    return { [Symbol.asyncIterator]: () => linesIn<T>(file) };
  }

  /**
   * Returns a view of the target that downloads each snapshot only once, however often it is read.
   *
   * The caller must hold a lock, and read only snapshots and blob lists that it has listed. No removal can have deleted
   * these, so the view rejects if one is not found. Without that file, a new snapshot could overlook a loss, which
   * pruning would then make final.
   */
  caching(target: Target): Target {
    const downloads = new Map<string, Promise<FileHandle>>();
    const getListed = async (path: string) => {
      const chunks = await target.get(path);
      if (!chunks) throw unfoundFile(target, path);
      return chunks;
    };
    const download = async (path: string) => {
      const file = await this.newFile();
      for await (const chunk of await getListed(path)) await file.writeFile(chunk);
      return file;
    };
    const get = async (path: string) => {
      if (path.startsWith(BLOB_LISTS)) return getListed(path);
      if (!path.startsWith(SNAPSHOTS)) return target.get(path);
      const downloading = downloads.get(path) ?? download(path);
      downloads.set(path, downloading);
      return chunksIn(await downloading);
    };
    return Object.create(target, { get: { value: get } }) as Target;
  }

  private async newFile(): Promise<FileHandle> {
    const path = join(this.folder, String(this.copies++));
    const file = await open(path, "wx+");
    this.files.push(file);
    await rm(path); // so that nothing is left if this process is killed
    return file;
  }

  /**
   * Returns the hashes of the blobs that the nodes hold, both standalone blobs and the data of objects. The data of
   * deleted and overwritten objects is left out. If the list may be incomplete because a node still does not respond at
   * the last attempt, `onUnverified` gets the reason.
   */
  blobs(onUnverified?: (reason: string) => void): Promise<KeyTable> {
    return this.withRetries(async (isLastAttempt) => {
      const { keys, doubt } = await listBlobs(this.cask);
      if (doubt === null) return keys;
      if (!isLastAttempt) throw new CaskError("DONT_KNOW", doubt);
      onUnverified?.(doubt);
      return keys;
    });
  }

  /** Returns the objects and blobs whose bytes can't be read. */
  lost(): Promise<Losses> {
    return this.withRetries(async () => {
      const keyOf = (id: string) => keyOfBytes(Buffer.from(id));
      const ids = new KeyTable();
      const blobs: Key[] = [];
      for await (const loss of requestLosses(this.cask)) {
        if ("key" in loss) blobs.push(loss.key);
        else ids.insert(keyOf(loss.id));
      }
      return { count: ids.count, has: (id) => ids.count > 0 && ids.has(keyOf(id)), blobs };
    });
  }

  private withRetries<T>(work: (isLastAttempt: boolean) => Promise<T>): Promise<T> {
    const pauseMsAfter = (error: unknown, count: number) => {
      if (error instanceof CaskError && !error.retry) throw error;
      if (count < ATTEMPTS) return PAUSE_MS * count;
      throw new CaskError("PEER_FAILED", `could not list what the cluster has: ${messageOf(error)}`, error);
    };
    return retry((count) => work(count === ATTEMPTS), { clock: this.cask.requests.clock, pauseMsAfter });
  }
}

/** What is lost or unavailable. */
export interface Losses {
  /** The number of versions. */
  readonly count: number;
  has(versionId: string): boolean;
  readonly blobs: readonly Key[];
}

/**
 * Yields the position, access keys and the settings of all buckets, then all versions in order, then the bans. With
 * `since`, it yields only the object keys and bans that have changed, and may reject with CURSOR_EXPIRED.
 */
export async function* requestMetadata(cask: Cask, since?: Vector): AsyncGenerator<Listed> {
  const scope = since ? `since=${encodeURIComponent(JSON.stringify(since))}` : "position";
  for await (const line of requestList<BackupLine>(cask, `${pathTo("backup")}?versions&bans&${scope}`)) {
    const listed = decodeListed(line);
    if (listed) yield listed;
  }
}

/** One attempt of `ClusterLists.blobs`. With `isStrict`, nodes that are being rebuilt also give reason for `doubt`. */
export async function listBlobs(
  cask: Cask,
  { isStrict = false } = {},
): Promise<{ readonly keys: KeyTable; readonly doubt: string | null }> {
  const keys = new KeyTable();
  for await (const line of requestList<BackupLine>(cask, `${pathTo("backup")}?blobs${isStrict ? "&strict" : ""}`)) {
    if ("keys" in line) for (const key of line.keys) keys.insert(key as Key);
    if ("ended" in line) for (const key of line.ended) keys.delete(key as Key);
    if ("unverified" in line) return { keys, doubt: line.unverified };
  }
  return { keys, doubt: null };
}

/** Returns the position of a metadata listing. */
export async function positionOf(metadata: AsyncIterable<Listed>): Promise<ListingPosition | undefined> {
  for await (const first of metadata) return first.kind === "position" ? first : undefined;
  return undefined;
}

/** Lets a node search for objects and standalone blobs whose bytes can't be read. */
export async function* requestLosses(cask: Cask): AsyncGenerator<LostFile | LostBlob> {
  for await (const line of requestList<LostLine>(cask, pathTo("files-lost"))) {
    if ("state" in line) yield line;
    if ("blob" in line) yield line.blob;
  }
}

/** Yields the JSON lines of a listing. Rejects if it ends early, so that a truncated listing never looks complete. */
export async function* requestList<Line extends object>(
  { requests }: Cask,
  path: string,
  method = "GET",
): AsyncGenerator<Line> {
  const late = () => new CaskError("PEER_SLOW", "the object listing made no progress");
  const idle = new IdleTimeout(requests.clock, STALL_MS, late);
  try {
    const response = await requests.send(path, { method, signal: idle.signal });
    if (!response?.body) throw new CaskError("NOT_BUILT", `the server has no ${path}: is it a cask node?`);
    for await (const text of linesOf(withIdleTimeout(Readable.fromWeb(response.body), idle), LINE_MAX_BYTES)) {
      const line = JSON.parse(text) as Line;
      if ("error" in line) throw new CaskError("DONT_KNOW", String(line.error));
      if ("done" in line) return;
      yield line;
    }
  } catch (error) {
    throw asCaskError(error, "PEER_FAILED", "the node's response was cut off");
  } finally {
    idle.stop();
  }
  throw new CaskError("PEER_FAILED", "the object listing ended early");
}

/** Runs the idle timeout only while waiting for the node, so that a slow consumer does not trigger it. */
async function* withIdleTimeout(chunks: AsyncIterable<Buffer>, idle: IdleTimeout): AsyncGenerator<Buffer> {
  for await (const chunk of chunks) {
    idle.pause();
    yield chunk;
    idle.progress();
  }
}

async function* linesIn<T>(file: FileHandle): AsyncGenerator<T> {
  const text = createGunzip();
  const source = Readable.from(chunksIn(file));
  source.once("error", (error) => text.destroy(error)).pipe(text);
  try {
    for await (const line of linesOf(text, LINE_MAX_BYTES)) yield JSON.parse(line) as T;
  } finally {
    source.destroy();
    text.destroy();
  }
}

/** Reads by position, because destroying a read stream would close the handle, which is needed again. */
async function* chunksIn(file: FileHandle): AsyncGenerator<Uint8Array> {
  for (let position = 0; ;) {
    const { buffer, bytesRead } = await file.read({ position });
    if (bytesRead === 0) return;
    position += bytesRead;
    yield buffer.subarray(0, bytesRead);
  }
}
