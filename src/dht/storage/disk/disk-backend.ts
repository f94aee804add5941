import type { Clock } from "../../../core/async/clock.ts";
import { KeyedMutex } from "../../../core/async/keyed-mutex.ts";
import type { RateLimit } from "../../../core/async/rate-limit.ts";
import { Pacer } from "../../../core/async/steps.ts";
import { CaskError, hasCode } from "../../../core/errors.ts";
import { type Key, keyOfBytes } from "../../../core/key.ts";
import { type KeyRange, WHOLE_RANGE } from "../../../core/key-range.ts";
import { WHOLE_BLOB_MAX_BYTES } from "../../../core/limits.ts";
import { InFlight } from "../../../core/memory/in-flight.ts";
import { copyRoomOf, segmentBytesOf, type VolumeSpace } from "../../../core/space-policy.ts";
import type {
  Backend,
  CommitOutcome,
  FilledStage,
  Generation,
  Space,
  Stage,
  Stat,
  StoredBlob,
  WholeReplica,
} from "../backend.ts";
import { commitOver, compare } from "../fs/commit-rule.ts";
import { SEGMENTS_FORMAT } from "../fs/layout.ts";
import { readPooled } from "../fs/read-range.ts";
import type { StagedBytes } from "../fs/staged-file.ts";
import { isUnreadable, storageFailure } from "../fs/storage-error.ts";
import type { KnownKeys } from "../inventory.ts";
import { inMemory } from "../memory.ts";
import { BlobIndex } from "../segments/blob-index.ts";
import { type Compacted, Compaction } from "../segments/compaction.ts";
import { generationOfRecord, type RecordLocation } from "../segments/record-format.ts";
import { Segments } from "../segments/segments.ts";
import { BALLAST_STEP_BYTES } from "./ballast.ts";
import { emptiedFiles } from "./emptied-files.ts";
import { FileStore, type FileStoreOptions } from "./file-store.ts";
import { HiddenLimit } from "./hidden-limit.ts";
import { mergeKeys } from "./merge-keys.ts";
import { writeSettings } from "./open-folder.ts";
import { SmallStage } from "./small-stage.ts";

export interface DiskBackendOptions extends FileStoreOptions {
  readonly clock: Pick<Clock, "nowMs" | "wallMs">;
  /** Blobs up to this size go to segments. With 0 none do, but existing ones are still served. */
  readonly segmentBlobMaxBytes: number;
  /** CASK_KEEP_FREE, of which the ballast is a part. Default: 0. */
  readonly keepFreeBytes?: number;
  /** By default, it follows from the size of the volume. */
  readonly maxSegmentBytes?: number;
  readonly checkpointEveryBytes?: number;
  /** Limit for copying during compaction. */
  readonly compactionRate: RateLimit;
}

const READ_ATTEMPTS_MAX_COUNT = 3;

/** Far more files than a node deletes between reading a folder and using its names. */
const REMOVED_FILES_MAX_COUNT = 10_000;

/** The generation of a replica that is readable now but not after a restart, so that nobody relies on it. */
const LOST_AT_RESTART = "lost at the next restart" as Generation;

/** Small blobs are in segments, large ones are files. The index knows both once it has listed. */
export class DiskBackend implements Backend {
  private readonly options: DiskBackendOptions;
  private readonly disk: FileStore;
  private readonly segments: Segments;
  private readonly index: BlobIndex;
  /** Shared with the inventory, so that blobs in segments need no listing. */
  readonly known: KnownKeys;
  private readonly compaction: Compaction;
  private readonly hiddenLimit: HiddenLimit;
  private readonly mutex = new KeyedMutex();
  private allFilesListed = false;
  /** The files that were last removed before `allFilesListed`. */
  private readonly removedEarly = new Set<Key>();
  private readonly active = new InFlight<Promise<unknown>>();
  private closed = false;

  private constructor(options: DiskBackendOptions, disk: FileStore, segments: Segments) {
    this.options = options;
    this.disk = disk;
    this.segments = segments;
    this.index = segments.set.index;
    this.known = {
      table: this.index,
      listedBefore: () => this.index.keysWhere((place) => place === null, new Pacer(options.clock)),
      list: () => this.allFiles(),
    };
    this.hiddenLimit = new HiddenLimit({ ...options, layout: disk.layout, ballast: disk.ballast });
    const { mutex } = this;
    this.compaction = new Compaction({
      segments,
      mutex,
      clock: options.clock,
      rate: options.compactionRate,
      volume: () => this.volume(),
    });
  }

  /** Rejects with ROOT_IN_USE, BAD_ROOT, NO_SPACE or STORAGE_FAILED. */
  static async open(options: DiskBackendOptions): Promise<DiskBackend> {
    let backend: DiskBackend | undefined;
    const disk = await FileStore.open(options, () => backend?.hiddenLimit.noteFailedWrite());
    try {
      const { files, layout, ballast } = disk;
      await ballast.measure();
      const volume = await volumeOf(disk, options);
      // A start writes state files, and those of SQLite.
      if (volume && volume.freeBytes - ballast.sizeBytes < BALLAST_STEP_BYTES / 4) await ballast.release();
      const settings = { ...disk.root.settings, format: SEGMENTS_FORMAT };
      // Older versions reject the folder from now on; they would take blobs in segments for absent.
      if (options.segmentBlobMaxBytes > 0 && disk.root.settings.format !== SEGMENTS_FORMAT)
        await writeSettings(files, layout, settings);
      const segments = await Segments.open({
        ...(volume && { maxSegmentBytes: segmentBytesOf(volume.totalBytes) }),
        ...options,
        hasRoomFor: async (bytes) => {
          const now = await volumeOf(disk, options);
          return !now || bytes <= Math.min(copyRoomOf(now), now.freeBytes - ballast.sizeBytes);
        },
        files,
        root: layout.root,
        index: new BlobIndex(),
        lastSegment: settings.lastSegment ?? 0,
        onCreated: (id) => writeSettings(files, layout, { ...settings, lastSegment: id }),
      });
      backend = new DiskBackend(options, disk, segments);
      return backend;
    } catch (error) {
      disk.release();
      throw storageFailure(error, `opening ${options.root}`);
    }
  }

  get store(): string {
    return this.disk.root.settings.store;
  }

  /** An unknown set of replicas may have been lost since the last start. */
  get hasLost(): boolean {
    return this.segments.hasLost;
  }

  /** Call it when the loss is recorded elsewhere: the next start does not report it again. */
  noteLoss(): Promise<void> {
    return this.segments.noteLoss();
  }

  async stage(sizeHint?: number): Promise<Stage> {
    this.assertOpen();
    // space for small blobs is checked when they are written
    const isSmall = sizeHint !== undefined && this.isForSegments(sizeHint);
    return this.disk.staging.begin((key, staged) => this.commit(key, staged), isSmall ? undefined : sizeHint);
  }

  tryStageSmall(bytes: Uint8Array): FilledStage | null {
    // Until all files are listed, no key is certainly new, so each commit would need an ordinary stage anyway.
    if (this.closed || !this.allFilesListed || !this.isForSegments(bytes.length)) return null;
    const memory = this.disk.staging.tryCopy(bytes);
    return memory && new SmallStage(memory, (key, held) => this.commitSmall(key, held));
  }

  async get(key: Key): Promise<StoredBlob | null> {
    const place = this.segments.find(key);
    return this.track(() => (place ? this.open(key, place) : this.openFile(key)));
  }

  tryReadSmall(key: Key, maxBytes = Number.POSITIVE_INFINITY): Promise<WholeReplica> | null {
    const place = this.segments.find(key);
    if (!place || place.sizeBytes > maxBytes) return null;
    return this.track(() => this.read(key, place, readPooled));
  }

  async stat(key: Key): Promise<Stat | null> {
    const place = this.segments.find(key);
    return this.track(async () =>
      place ? { sizeBytes: place.sizeBytes, generation: generationOfRecord(place) } : this.disk.stat(key),
    );
  }

  delete(key: Key, generation: Generation): Promise<boolean> {
    return this.change(key, async () => {
      const place = this.segments.find(key);
      if (!place) return this.removeFile(key, () => this.disk.delete(key, generation));
      if (generationOfRecord(place) !== generation) return false;
      await this.disk.ballast.spendOn(() => this.segments.delete(key, place));
      return true;
    });
  }

  quarantine(key: Key, generation: Generation): Promise<boolean> {
    return this.change(key, async () => {
      const place = this.segments.find(key);
      if (!place) return this.removeFile(key, () => this.disk.quarantine(key, generation));
      if (generationOfRecord(place) !== generation) return false;
      await this.disk.quarantineBytes(key, await this.readable(key, place));
      await this.segments.delete(key, place);
      return true;
    });
  }

  isQuarantined(key: Key): Promise<boolean> {
    return this.track(() => this.disk.quarantined.holds(key));
  }

  quarantinedCount(): Promise<number> {
    return this.track(() => this.disk.quarantined.count());
  }

  quarantinedKeys(): Key[] {
    return this.disk.quarantined.keys();
  }

  quarantinedTails(key: Key, maxBytes: number): Promise<Uint8Array[]> {
    return this.track(() => this.disk.quarantined.tails(key, maxBytes));
  }

  deleteQuarantined(isChosen: (key: Key) => boolean): Promise<void> {
    return this.track(() => this.disk.quarantined.delete(isChosen));
  }

  async *keys(from?: Key, to?: Key): AsyncGenerator<Key> {
    const files = from === undefined && to === undefined ? this.allFiles() : this.fileKeys(from, to);
    yield* mergeKeys(this.recordKeys({ from: from ?? WHOLE_RANGE.from, to }), files);
  }

  async space(): Promise<Space> {
    const { keepFreeBytes = 0 } = this.options;
    const forecast = await this.track(() => this.disk.staging.space());
    const freeBytes = await this.track(() => this.hiddenLimit.freeBytes({ ...forecast, keepFreeBytes }));
    const space = { ...forecast, freeBytes };
    const soonFreeBytes = this.compaction.soonFreeBytes({ ...space, keepFreeBytes });
    return { ...space, reclaimableBytes: this.segments.set.deletedBytes, soonFreeBytes };
  }

  releaseBallast(keptBytes = 0): Promise<boolean> {
    return this.track(() => this.disk.ballast.release(keptBytes));
  }

  probe(): Promise<void> {
    return this.track(() => this.disk.probe());
  }

  /** Must be called every few seconds, because it also looks after the ballast and the checkpoint. */
  async compact(signal: AbortSignal): Promise<Compacted> {
    const { ballast } = this.disk;
    await ballast.spendOn(() => this.segments.finishRecovery());
    const volume = await this.volume();
    if (volume) {
      this.segments.adaptTo(volume);
      await ballast.rebuild(volume);
    }
    const compacted = await ballast.spendOn(() => this.compaction.step(signal));
    if (compacted.segment !== null) this.hiddenLimit.noteFreed();
    await this.segments.checkpointIfDue();
    await ballast.spendOn(() => this.segments.deleteLeftovers());
    return compacted;
  }

  get hasSuspects(): boolean {
    return this.segments.inspection.hasSuspects;
  }

  /**
   * Finds losses that a listing misses, see `Inspection` and `emptiedFiles`. `verify` must read the replica, and
   * quarantine a bad one.
   */
  async inspect(verify: (key: Key) => Promise<void>): Promise<void> {
    await this.segments.inspection.run(async (ids) => {
      const isSuspect = (place: RecordLocation | null) => place !== null && ids.has(place.segment);
      for await (const key of this.index.keysWhere(isSuspect, new Pacer(this.options.clock))) await verify(key);
    });
    const files = this.index.keysWhere((place) => place === null, new Pacer(this.options.clock));
    for await (const key of emptiedFiles(files, (each) => this.stat(each))) await verify(key);
  }

  /** Makes `compact` rewrite each segment that holds deleted data now, however little. A restart forgets it. */
  beginErasure(): void {
    this.compaction.beginErasure();
  }

  /** The segments that remain since `beginErasure`. */
  get unerasedCount(): number {
    return this.compaction.unerasedCount;
  }

  async close(): Promise<void> {
    this.closed = true;
    await this.disk.staging.abortAll(); // running commits finish first
    await Promise.allSettled(this.active.items());
    await this.segments.close();
    this.disk.release();
  }

  private async volume(): Promise<VolumeSpace | null> {
    const forecast = await volumeOf(this.disk, this.options);
    return forecast && { ...forecast, freeBytes: await this.hiddenLimit.freeBytes(forecast) };
  }

  /** With segments turned off, the format of the folder may not allow them. */
  private isForSegments(sizeBytes: number): boolean {
    const { segmentBlobMaxBytes } = this.options;
    return segmentBlobMaxBytes > 0 && sizeBytes <= segmentBlobMaxBytes;
  }

  /** Bytes that must be compared with a replica, or may replace a file, get an ordinary stage after all. */
  private async commitSmall(key: Key, bytes: Uint8Array): Promise<CommitOutcome> {
    // A running change of the key may be about to store it.
    const isAbsent = !this.mutex.isBusy(key) && this.index.lacks(key);
    if (!isAbsent) return this.commitCopy(key, bytes);
    try {
      await this.change(key, () => this.segments.store(key, bytes, null));
      return "stored";
    } catch (error) {
      if (hasCode(error, "NO_SPACE")) this.hiddenLimit.noteFailedWrite();
      throw error;
    }
  }

  private async commitCopy(key: Key, bytes: Uint8Array): Promise<CommitOutcome> {
    const stage = await this.stage(bytes.length);
    try {
      await stage.write(bytes);
      return await stage.commit(key);
    } finally {
      void stage.abort(); // a hanging disk must not fail a replica that is durable
    }
  }

  private commit(key: Key, staged: StagedBytes): Promise<CommitOutcome> {
    return this.change(key, async () => {
      const bytes = this.isForSegments(staged.sizeBytes) ? staged.inMemory() : undefined;
      const place = this.segments.find(key);
      if (place) return this.replace(key, place, { staged, bytes });
      if (!bytes) return this.commitFile(key, staged, this.isNoFile(key));
      if (await this.isFile(key)) return this.commitFile(key, staged);
      await this.segments.store(key, bytes, null);
      return "stored";
    });
  }

  private async commitFile(key: Key, staged: StagedBytes, isAbsent = false): Promise<CommitOutcome> {
    const outcome = await this.disk.commit(key, staged, isAbsent);
    this.index.noteFile(key);
    if (staged.fingerprints && outcome !== "known") await this.disk.fingerprints.write(key, staged.fingerprints);
    return outcome;
  }

  private async openFile(key: Key): Promise<StoredBlob | null> {
    const blob = await this.disk.get(key);
    if (!blob || blob.sizeBytes <= WHOLE_BLOB_MAX_BYTES) return blob;
    const { fingerprints } = this.disk;
    const write = (bytes: Uint8Array) =>
      this.change(key, async () => {
        if ((await this.disk.stat(key))?.generation === blob.generation) await fingerprints.write(key, bytes);
      }).catch(() => undefined); // the next read reports a failing disk
    return { ...blob, fingerprints: { read: (maxBytes) => fingerprints.read(key, maxBytes), write } };
  }

  /** A power cut may leave fingerprints without a replica, and so do earlier versions when they delete one. */
  private async removeUnusedFingerprints(): Promise<void> {
    const { fingerprints } = this.disk;
    for await (const key of fingerprints.keys()) {
      if (!this.isNoFile(key)) continue;
      await this.change(key, async () => (this.isNoFile(key) ? fingerprints.remove(key) : undefined));
    }
  }

  private async replace(
    key: Key,
    place: RecordLocation,
    { staged, bytes }: { staged: StagedBytes; bytes: Uint8Array | undefined },
  ): Promise<CommitOutcome> {
    return commitOver(key, await this.examine(key, place, staged), {
      place: () => Promise.resolve(), // not reached, because the index has the key
      replace: async () => {
        await this.disk.quarantineBytes(key, await this.readable(key, place));
        if (bytes) return this.segments.store(key, bytes, place);
        await this.disk.commit(key, staged);
        await this.segments.delete(key, place);
        this.index.noteFile(key);
      },
    });
  }

  private async examine(key: Key, place: RecordLocation, staged: StagedBytes): Promise<"equal" | "other" | "corrupt"> {
    let read: { readonly bytes: Buffer; readonly isIntact: boolean };
    try {
      read = await this.segments.read(key, place);
    } catch (error) {
      if (isUnreadable(error)) return "corrupt";
      throw error;
    }
    const { bytes, isIntact } = read;
    const chunks = async function* () {
      yield bytes;
    };
    const is = await compare(key, { sizeBytes: bytes.length, chunks }, staged);
    // otherwise the next start would not find the blob that is acknowledged here
    if (is === "equal" && !(isIntact && (await this.segments.isInPlace(place)))) await this.segments.move(key, place);
    return is;
  }

  private async open(key: Key, place: RecordLocation): Promise<StoredBlob> {
    const { bytes, generation } = await this.read(key, place);
    const now = this.segments.find(key) ?? place;
    // The read has moved a sound replica out of a missing segment. One that is still there must be fit for quarantine.
    if (this.segments.set.get(now.segment)?.isMissing) return inMemory(bytes, generation);
    const isInPlace = this.segments.isInPlace(now);
    return inMemory(bytes, (await isInPlace.catch(() => false)) ? generation : LOST_AT_RESTART);
  }

  /** The blob may be moved during the read. */
  private async read(
    key: Key,
    place: RecordLocation,
    how?: typeof readPooled,
    attempts = READ_ATTEMPTS_MAX_COUNT,
  ): Promise<WholeReplica> {
    const movedTo = () => {
      const now = this.segments.find(key);
      return now && attempts > 1 && generationOfRecord(now) !== generationOfRecord(place) ? now : null;
    };
    try {
      const { bytes, isIntact } = await this.segments.read(key, place, how);
      const isLost = !isIntact && keyOfBytes(bytes) === key && !(await this.rewrite(key, place));
      return { bytes, generation: isLost ? LOST_AT_RESTART : generationOfRecord(place) };
    } catch (error) {
      const now = movedTo();
      if (now) return this.read(key, now, how, attempts - 1);
      throw error;
    }
  }

  /** Writes a record again that recovery would not find. Returns whether that succeeded. */
  private async rewrite(key: Key, place: RecordLocation): Promise<boolean> {
    try {
      return await this.change(key, () => this.segments.move(key, place));
    } catch (error) {
      this.options.onNotice(storageFailure(error, `rewriting ${key}`).message);
      return false;
    }
  }

  /** Returns the readable bytes of a corrupt replica, for quarantine. */
  private async readable(key: Key, place: RecordLocation): Promise<Uint8Array> {
    try {
      return (await this.segments.read(key, place)).bytes;
    } catch (error) {
      if (isUnreadable(error)) return new Uint8Array(0);
      throw error;
    }
  }

  private async removeFile(key: Key, act: () => Promise<boolean>): Promise<boolean> {
    const isRemoved = await act();
    if (isRemoved) this.index.remove(key);
    if (isRemoved && !this.allFilesListed) this.noteRemovedEarly(key);
    this.hiddenLimit.noteFreed();
    return isRemoved;
  }

  private noteRemovedEarly(key: Key): void {
    const [oldest] = this.removedEarly;
    if (oldest && this.removedEarly.size >= REMOVED_FILES_MAX_COUNT) this.removedEarly.delete(oldest);
    this.removedEarly.add(key);
  }

  private async isFile(key: Key): Promise<boolean> {
    if (this.isNoFile(key)) return false;
    return (await this.disk.stat(key)) !== null;
  }

  private isNoFile(key: Key): boolean {
    return this.allFilesListed && !this.index.mayBeFile(key);
  }

  private recordKeys(range: KeyRange): AsyncGenerator<Key> {
    return this.index.keysWhere((place) => place !== null, new Pacer(this.options.clock), range);
  }

  /** Called by the inventory to compare the disk with the index. */
  private async *allFiles(): AsyncGenerator<Key> {
    await this.segments.restoreHeaders();
    yield* this.fileKeys(undefined, undefined);
    this.allFilesListed = true;
    this.removedEarly.clear();
    await this.removeUnusedFingerprints();
  }

  private async *fileKeys(from: Key | undefined, to: Key | undefined): AsyncGenerator<Key> {
    this.assertOpen();
    for await (const key of this.disk.keys(from, to)) {
      if (!this.isNoFile(key) && !this.removedEarly.has(key)) this.index.noteFile(key);
      else if (!(await this.noteFileIfPresent(key))) continue;
      yield key;
    }
  }

  /**
   * This node may have deleted the file since the listing read its folder. Back in the index, it would later count as
   * vanished.
   */
  private noteFileIfPresent(key: Key): Promise<boolean> {
    return this.change(key, async () => {
      const isAbsent = await this.disk.stat(key).then(
        (stat) => stat === null,
        (_reportedByTheNextRead) => false,
      );
      if (!isAbsent) this.index.noteFile(key);
      return !isAbsent;
    });
  }

  private change<T>(key: Key, work: () => Promise<T>): Promise<T> {
    return this.track(() => this.mutex.run(key, work));
  }

  private async track<T>(act: () => Promise<T>): Promise<T> {
    this.assertOpen();
    const work = act();
    const remove = this.active.add(work);
    try {
      return await work;
    } finally {
      remove();
    }
  }

  private assertOpen(): void {
    if (this.closed) throw new CaskError("STORAGE_FAILED", `the data folder ${this.options.root} is closed`);
  }
}

/** Null if the file system does not tell. `space` reports that error. */
async function volumeOf(disk: FileStore, { keepFreeBytes = 0 }: DiskBackendOptions): Promise<VolumeSpace | null> {
  const space = await disk.staging.diskSpace().catch(() => null);
  return space && space.totalBytes > 0 ? { ...space, keepFreeBytes } : null;
}
