import { join, resolve } from "node:path";
import type { Clock } from "../../../core/async/clock.ts";
import { KeyedMutex } from "../../../core/async/keyed-mutex.ts";
import { CaskError, messageOf } from "../../../core/errors.ts";
import type { Key } from "../../../core/key.ts";
import { S3_PAGE_MAX_COUNT, WHOLE_BLOB_MAX_BYTES } from "../../../core/limits.ts";
import { memorySizes } from "../../../core/memory/budget.ts";
import { ByteBudget } from "../../../core/memory/byte-budget.ts";
import { InFlight } from "../../../core/memory/in-flight.ts";
import type { Random } from "../../../core/random.ts";
import {
  type Backend,
  type CommitOutcome,
  DamagedReplica,
  type Generation,
  type ReplicaSize,
  type Space,
  type Stage,
  type Stat,
  type StoredBlob,
} from "../backend.ts";
import { FingerprintFiles } from "../disk/fingerprint-files.ts";
import { type FileSystem, syncFoldersAbove, systemFiles } from "../fs/file-system.ts";
import { type HeldLock, lockFolder, type TakeLock } from "../fs/folder-lock.ts";
import { Layout } from "../fs/layout.ts";
import type { StagedBytes } from "../fs/staged-file.ts";
import { Staging } from "../fs/staging.ts";
import { StateFile } from "../fs/state-file.ts";
import { KeyTable } from "../key-table.ts";
import { S3Replica } from "./blob-object.ts";
import { S3_TIMING, S3Connection, type S3Location, type S3Timing } from "./client.ts";
import { S3Commit } from "./commit.ts";
import { S3Removal } from "./delete.ts";
import { hasStatus, s3Failure } from "./errors.ts";
import { S3Layout } from "./layout.ts";
import { S3Objects, type S3Stat, WrongLength } from "./objects.ts";
import { S3Owner } from "./prefix-lease.ts";
import { S3Quarantine } from "./quarantine.ts";
import { S3Uploads, type UploadSource } from "./upload.ts";
import { type S3Figures, S3Traffic } from "./usage.ts";
import { eraseVersions } from "./versions.ts";

export interface S3BackendOptions {
  readonly place: S3Location;
  /** The node that owns the prefix. */
  readonly uuid: string;
  /** For staged uploads, running deletions, fingerprints and the lease. */
  readonly stateDir: string;
  readonly clock: Clock;
  readonly random: Random;
  readonly onNotice: (message: string) => void;
  readonly onLost: (error: CaskError) => void;
  /** The record of the lease had vanished from the bucket, so replicas may be gone too. */
  readonly onRecordMissing?: () => void;
  readonly timing?: Partial<S3Timing>;
  readonly stageBudget?: ByteBudget;
  /** The file system of the state folder. Default: the real one. */
  readonly files?: FileSystem;
  readonly takeLock?: TakeLock;
}

type Parts = ReturnType<typeof assemble>;

export class S3Backend implements Backend {
  readonly store: string;
  private readonly parts: Parts;
  private readonly lock: HeldLock;
  private readonly committing: S3Commit;
  private readonly mutex = new KeyedMutex();
  private readonly active = new InFlight<Promise<unknown>>();
  private closed = false;

  private constructor(parts: Parts, lock: HeldLock) {
    this.parts = parts;
    this.lock = lock;
    this.store = parts.owner.store;
    this.committing = new S3Commit(parts);
  }

  /** Rejects with ROOT_IN_USE, BAD_ROOT or STORAGE_FAILED. */
  static async open(given: S3BackendOptions): Promise<S3Backend> {
    const parts = assemble(given);
    const { state, connection, layout, objects, owner, uploads, quarantine, removal } = parts;
    await makeStateFolder(parts.files, state);
    const { takeLock = lockFolder } = given;
    const lock = takeLock(state.lock, state.root);
    try {
      // an earlier process, which is dead, left them
      for (const name of await parts.files.readdir(state.stage)) await parts.files.unlink(state.staged(name));
      await reach(objects, layout, connection);
      await owner.take();
      await removeUnfinishedUploads(uploads, layout, given.onNotice);
      await quarantine.load();
      await removal.load();
      return new S3Backend(parts, lock);
    } catch (error) {
      await owner.release();
      connection.close();
      lock.release();
      throw s3Failure(error, `opening the bucket ${connection.bucket}`);
    }
  }

  figures(): S3Figures {
    return structuredClone(this.parts.traffic);
  }

  async stage(sizeHint?: number): Promise<Stage> {
    this.assertOpen();
    const staysInMemory = sizeHint !== undefined && sizeHint <= WHOLE_BLOB_MAX_BYTES;
    return this.parts.staging.begin((key, staged) => this.commit(key, staged), staysInMemory ? undefined : sizeHint);
  }

  async get(key: Key): Promise<StoredBlob | null> {
    const { open, layout, fingerprints } = this.parts;
    const replica = await this.track(`reading ${key}`, () => open(layout.blob(key)));
    if (replica && replica.sizeBytes > WHOLE_BLOB_MAX_BYTES) {
      const write = (bytes: Uint8Array) =>
        this.track(`noting ${key}`, () => this.mutex.run(key, () => fingerprints.write(key, bytes)));
      replica.fingerprints = {
        read: (maxBytes) => fingerprints.read(key, maxBytes),
        write: (bytes) => write(bytes).catch(() => undefined), // the backend is closed
      };
    }
    return replica;
  }

  async stat(key: Key): Promise<Stat | null> {
    return this.track(`reading the state of ${key}`, () => this.parts.objects.head(this.parts.layout.blob(key)));
  }

  async delete(key: Key, generation: Generation): Promise<boolean> {
    return this.ifStill(key, generation, (name, stat) => this.parts.removal.remove(key, name, stat));
  }

  async quarantine(key: Key, generation: Generation): Promise<boolean> {
    return this.ifStill(key, generation, async (name, stat) => {
      await this.parts.quarantine.keep(key, name, stat);
      await this.parts.removal.remove(key, name, stat);
    });
  }

  async isQuarantined(key: Key): Promise<boolean> {
    return this.track(`looking for ${key} in quarantine`, () => this.parts.quarantine.holds(key));
  }

  async deleteQuarantined(isChosen: (key: Key) => boolean): Promise<void> {
    return this.track("deleting from the quarantine", () => this.parts.quarantine.delete(isChosen));
  }

  /** See `eraseVersions`. */
  async eraseVersions(isChosen: (key: Key) => boolean): Promise<string | null> {
    return this.track("erasing old versions", () => eraseVersions(this.parts, isChosen));
  }

  async quarantinedCount(): Promise<number> {
    return this.track("counting the quarantine", () => this.parts.quarantine.count());
  }

  quarantinedKeys(): Key[] {
    return this.parts.quarantine.keys();
  }

  async quarantinedTails(key: Key, maxBytes: number): Promise<Uint8Array[]> {
    return this.track(`reading ${key} in quarantine`, () => this.parts.quarantine.tails(key, maxBytes));
  }

  async *keys(from?: Key, to?: Key): AsyncGenerator<Key> {
    this.assertOpen();
    const { objects, layout, traffic, fingerprints } = this.parts;
    const isWhole = from === undefined && to === undefined;
    let count = 0;
    let bytes = 0;
    let foreign = 0;
    // Fingerprints without a replica: it was deleted during a read, or by another program.
    const unused = new KeyTable();
    if (isWhole) for await (const key of fingerprints.keys()) unused.insert(key);
    try {
      for await (const { name, sizeBytes } of objects.listAll(layout.blobs, from && layout.before(from))) {
        const key = layout.keyOf(name);
        if (key === null) foreign++;
        else if (to !== undefined && key >= to) return;
        else if (from === undefined || key >= from) {
          count++;
          bytes += sizeBytes;
          unused.delete(key);
          yield key;
        }
      }
    } catch (error) {
      throw s3Failure(error, "listing the blobs");
    }
    if (!isWhole) return;
    for (const key of unused.keys()) await this.mutex.run(key, () => fingerprints.remove(key));
    traffic.foreign_objects = foreign;
    const pages = Math.max(1, Math.ceil((count + foreign) / S3_PAGE_MAX_COUNT));
    // at its end, a pass compares the listing with the index
    traffic.scrub_pass = { requests: count + 2 * pages, bytes };
  }

  async *sizes(): AsyncGenerator<ReplicaSize> {
    this.assertOpen();
    const { objects, layout } = this.parts;
    try {
      for await (const { name, sizeBytes } of objects.listAll(layout.blobs)) {
        const key = layout.keyOf(name);
        if (key !== null) yield { key, sizeBytes };
      }
    } catch (error) {
      throw s3Failure(error, "listing the blobs");
    }
  }

  get lastSentMs(): number | undefined {
    return this.parts.connection.lastSentMs;
  }

  probe(): Promise<void> {
    return this.parts.owner.renew();
  }

  async space(): Promise<Space> {
    this.assertOpen();
    return { freeBytes: null, totalBytes: null };
  }

  async close(): Promise<void> {
    if (this.closed) return;
    this.closed = true;
    this.parts.closing.abort(new CaskError("STORAGE_FAILED", "the node is stopping: the outcome stays unknown"));
    await this.parts.staging.abortAll();
    await Promise.allSettled(this.active.items());
    await this.parts.owner.release();
    this.parts.connection.close();
    this.lock.release();
  }

  private commit(key: Key, staged: UploadSource & Pick<StagedBytes, "fingerprints">): Promise<CommitOutcome> {
    return this.track(`storing ${key}`, () =>
      this.mutex.run(key, async () => {
        await this.parts.owner.assertOurs();
        const outcome = await this.committing.commit(key, staged);
        if (staged.fingerprints && outcome !== "known") await this.parts.fingerprints.write(key, staged.fingerprints);
        return outcome;
      }),
    );
  }

  /** The mutex excludes this process, the lease others. */
  private ifStill(
    key: Key,
    generation: Generation,
    act: (name: string, stat: S3Stat) => Promise<void>,
  ): Promise<boolean> {
    return this.track(`removing ${key}`, () =>
      this.mutex.run(key, async () => {
        await this.parts.removal.settled(key);
        await this.parts.owner.assertOurs();
        const name = this.parts.layout.blob(key);
        const stat = await this.parts.objects.look(name);
        if (stat?.generation !== generation) return false;
        if (stat.sizeBytes > WHOLE_BLOB_MAX_BYTES) await this.parts.fingerprints.remove(key);
        await act(name, stat);
        return true;
      }),
    );
  }

  private async track<T>(doing: string, act: () => Promise<T>): Promise<T> {
    this.assertOpen();
    const work = act();
    const remove = this.active.add(work);
    try {
      return await work;
    } catch (error) {
      throw error instanceof WrongLength
        ? new DamagedReplica(error.message, error.stat.generation)
        : s3Failure(error, doing);
    } finally {
      remove();
    }
  }

  private assertOpen(): void {
    if (this.closed) throw new CaskError("STORAGE_FAILED", `the bucket ${this.parts.connection.bucket} is closed`);
  }
}

function assemble(given: S3BackendOptions) {
  const timing = { ...S3_TIMING, ...given.timing };
  const { clock, random, onNotice, onLost, uuid, place, files = systemFiles } = given;
  const { stageBudget: budget = new ByteBudget(memorySizes().stagedBytes) } = given;
  const state = new Layout(resolve(given.stateDir));
  // uploads are sent from memory without a file in between, so there are no direct writes
  const onFull = () => undefined; // The local disk only stages uploads, so its space is not the volume's.
  const staging = new Staging(
    { files, direct: null, layout: state, random, budget, readBudget: budget, onNotice, isTemporary: true },
    onFull,
  );
  const layout = new S3Layout(place.prefix);
  const traffic = new S3Traffic();
  const connection = new S3Connection({ place, timing, traffic, clock, random });
  const objects = new S3Objects(connection);
  const uploads = new S3Uploads(connection, objects);
  const closing = new AbortController();
  const folder = join(state.root, "deleting");
  const removal = new S3Removal({ objects, folder, files, timing, clock, closing: closing.signal, onNotice });
  const open = async (name: string) => {
    const opened = await objects.open(name);
    return opened && new S3Replica({ objects, name, opened, timing, traffic, clock });
  };
  const quarantine = new S3Quarantine({ objects, uploads, layout, clock, random, open });
  const nonces = new StateFile(state.root, "s3-claim.json", files);
  const owner = new S3Owner({
    connection,
    objects,
    open,
    layout,
    uuid,
    timing,
    clock,
    random,
    nonces,
    onNotice,
    onLost,
    onRecordMissing: () => given.onRecordMissing?.(),
  });
  return {
    random,
    files,
    state,
    staging,
    fingerprints: new FingerprintFiles(files, state, onNotice),
    layout,
    traffic,
    connection,
    objects,
    uploads,
    removal,
    quarantine,
    owner,
    closing,
    open,
  };
}

async function makeStateFolder(files: FileSystem, state: Layout): Promise<void> {
  try {
    await files.mkdir(state.stage, { recursive: true });
    await syncFoldersAbove(files, state.root);
  } catch (error) {
    throw new CaskError(
      "BAD_ROOT",
      `cannot use ${state.root} (${messageOf(error)}): CASK_STATE_DIR must be a folder that this ` +
        "process can write to",
      error,
    );
  }
}

/** The parts of an unfinished upload only cost storage, so a node runs without the permission to remove them. */
async function removeUnfinishedUploads(
  uploads: S3Uploads,
  layout: S3Layout,
  onNotice: (message: string) => void,
): Promise<void> {
  try {
    const count = await uploads.removeStray(layout.all);
    if (count > 0) onNotice(`removed the parts of ${count} uploads that an earlier process of this node left in S3`);
  } catch (error) {
    if (!hasStatus(error, 403)) throw error;
    onNotice(
      "S3 does not let this node remove the parts of interrupted uploads: allow s3:ListBucketMultipartUploads and " +
        "s3:AbortMultipartUpload, or give the bucket a lifecycle rule that aborts incomplete multipart uploads",
    );
  }
}

/** The first request shows whether the settings are correct. */
export async function reach(objects: S3Objects, layout: S3Layout, { bucket }: S3Connection): Promise<void> {
  try {
    await objects.list(layout.all, { maxCount: 1 });
  } catch (error) {
    const advice =
      "check CASK_S3_BUCKET, CASK_S3_ENDPOINT, CASK_S3_REGION, CASK_S3_FORCE_PATH_STYLE and the " +
      "keys; the bucket must exist, and the keys must allow listing, reading, writing and " +
      "deleting";
    const failure = s3Failure(error, "listing it");
    throw new CaskError("BAD_ROOT", `cannot use the bucket ${bucket} (${failure.message}): ${advice}`, failure);
  }
}
