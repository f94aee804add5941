import { untilAny, withTimeout } from "../../core/async/deadlines.ts";
import { patient } from "../../core/async/patient-clock.ts";
import { asCaskError, CaskError, hasCode, messageOf, SPACE_ADVICE, systemCode } from "../../core/errors.ts";
import { PEER_SYNC_MIN_BYTES_PER_MS, WHOLE_BLOB_MAX_BYTES } from "../../core/limits.ts";
import type { Services } from "../../core/services.ts";
import {
  admitsReplica,
  isShortOf,
  RESUME_FACTOR,
  type ReplicaPurpose,
  reserveFor,
  reserveForAllUploads,
  roomFor,
  type Shortage,
  shortageOf,
  type VolumeSpace,
} from "../../core/space-policy.ts";
import type { Backend, Space } from "../storage/backend.ts";

/** After another live node with the same UUID was seen, this node is read-only for this time. */
export const CONFLICT_READ_ONLY_MS = 30_000;

/** An upload fails if it isn't durable by then, even if others become durable. */
export const COMMIT_TIMEOUT_MS = 60_000;

/** Storage that completes no write for this time is taken to hang. */
export const DISK_STALL_MS = 5_000;

/** Before an upload, free space is checked again if the last check is older. */
const SPACE_LOOK_MAX_AGE_MS = 1_000;

/** `testDrive` trusts a completed write for this time. It waits TEST_WAIT_MS for a write of its own. */
const WRITE_TRUSTED_MS = 1_000;
const TEST_WAIT_MS = 200;

/** A step of staging that takes this long causes a test write. */
export const SLOW_STEP_MS = 1_000;

/**
 * A test write waits behind the bytes that uploads have staged, so a slow disk can look like a hanging one. Uploads
 * get the time that a disk of this speed needs for those bytes, but at most half of what S3 clients usually wait.
 */
const SLOWEST_DISK_BYTES_PER_MS = 2_000;
export const BACKLOG_WAIT_MAX_MS = 30_000;

const LACK_REMEMBERED_MS = 60_000;

/** The metadata of an upload usually follows its replica within this time. */
const ROW_FOLLOWS_MS = 2_000;

/** After a replica was too large to be rebalanced here, peers look for another place for this time. */
const TOO_LARGE_REMEMBERED_MS = 600_000;

export interface WriteStateHooks {
  /** See `WriteState.makeRoom`. */
  makeRoom(sizeBytes: number): Promise<void>;
  onShortageChange(): void;
  /** See `VolumeSize`. */
  sparesHistory(): boolean;
}

export interface WriteStateOptions extends Services, WriteStateHooks {
  readonly backend: Pick<Backend, "space" | "probe" | "lastSentMs">;
  /** Whether the backend is an S3 bucket, so that no advice is about a disk. */
  readonly isInBucket?: boolean;
  readonly keepFreeBytes: number;
  readonly writeable: boolean;
  readonly isDraining: () => boolean;
  /** Free space that the metadata is about to take. */
  readonly reservedBytes: () => number;
  /** See `MetadataRoom`. */
  readonly metadata: { readonly isFull: boolean; readonly isStuck: boolean };
}

/** Only a small write (`probe`) proves that writes fail: uploads may wait or hit a bad sector. */
export class WriteState {
  /** Less than CASK_KEEP_FREE is free. */
  isLow = false;
  isHanging = false;
  private readonly options: WriteStateOptions;
  private readonly failureListeners: Array<() => void> = [];
  private measuredShortage: Shortage | undefined;
  private tooLargeMs = Number.NEGATIVE_INFINITY;
  private space: Space = { freeBytes: null, totalBytes: null };
  /**
   * Space was low while nothing was staged. Only then does RESUME_FACTOR apply: a discarded upload can cause a brief
   * dip.
   */
  private isSurelyLow = false;
  private lookedAtMs = Number.NEGATIVE_INFINITY;
  /** All bytes that were charged, and those of them that `space` includes. */
  private chargedBytes = 0;
  private seenBytes = 0;
  /** What the uploads that are within `unlessHanging` have staged. */
  private backlogBytes = 0;
  private failure: string | null = null;
  private probing: Promise<void> | undefined;
  private begunSinceCommit = false;
  private committedMs = Number.NEGATIVE_INFINITY;
  private lackedRoomMs = Number.NEGATIVE_INFINITY;
  private filledByUploadMs = Number.NEGATIVE_INFINITY;
  private testedMs = Number.NEGATIVE_INFINITY;
  private conflictUntilMs = Number.NEGATIVE_INFINITY;

  constructor(options: WriteStateOptions) {
    this.options = { ...options, clock: patient(options.clock) };
  }

  /** Tries to free space for an upload. */
  makeRoom(sizeBytes: number): Promise<void> {
    return this.options.makeRoom(sizeBytes);
  }

  get isWriteable(): boolean {
    return this.reason === null;
  }

  /** Null if the backend can't tell. Unknown is not zero. */
  get freeBytes(): number | null {
    return this.space.freeBytes;
  }

  get totalBytes(): number | null {
    return this.space.totalBytes;
  }

  /** Deleted data that waits for compaction. */
  get reclaimableBytes(): number {
    return this.space.reclaimableBytes ?? 0;
  }

  /** See `Space`. */
  get soonFreeBytes(): number {
    return this.space.soonFreeBytes ?? 0;
  }

  /**
   * The figures for the space policy, as of the last check and without what the metadata is about to take. Null if the
   * backend can't tell.
   */
  get volume(): VolumeSpace | null {
    return this.volumeWith((this.space.freeBytes ?? 0) - this.reservedBytes);
  }

  private get reservedBytes(): number {
    return this.options.reservedBytes();
  }

  /** The disk is so full that this node can't store the metadata changes that it needs to serve objects. */
  get isMetadataStuck(): boolean {
    return this.options.metadata.isStuck;
  }

  private volumeWith(freeBytes: number | null): VolumeSpace | null {
    if (freeBytes === null || this.space.freeBytes === null) return null;
    return {
      freeBytes,
      totalBytes: this.space.totalBytes ?? Number.POSITIVE_INFINITY,
      keepFreeBytes: this.options.keepFreeBytes,
      sparesHistory: this.options.sparesHistory(),
    };
  }

  /** What this node tells its peers about its space. "upload" promises that it still takes a blob's last replica. */
  get shortage(): Shortage | undefined {
    return this.measuredShortage === "upload" && this.obstacle !== null ? "rescue" : this.measuredShortage;
  }

  /** What must be freed, so that this node still accepts blobs after an upload. At most 0 if there is enough room. */
  lackingBytes(sizeBytes: number): number {
    const { volume } = this;
    return volume ? sizeBytes + reserveForAllUploads(volume) - volume.freeBytes : 0;
  }

  /** Why this node accepts no new blobs; null if it does. */
  get reason(): string | null {
    const isAllowed = this.options.writeable && !this.inConflict;
    return isAllowed && this.isLow ? this.lackOfSpace : this.obstacle;
  }

  /** What keeps this node from storing blobs, apart from its free space. */
  private get obstacle(): string | null {
    if (this.inConflict) return "another node with the same UUID is alive";
    if (!this.options.writeable) return "CASK_WRITEABLE is false";
    return this.failure ?? (this.isDraining ? "it is draining" : null);
  }

  private get lackOfSpace(): string {
    const { keepFreeBytes } = this.options;
    const reserved = this.reservedBytes > 0 ? ` and metadata needs ${this.reservedBytes}, which leaves` : "";
    const isResuming = this.isSurelyLow && this.freeOrStagedBytes >= keepFreeBytes;
    const margin = isResuming
      ? `the ${Math.round(keepFreeBytes * RESUME_FACTOR)} at which uploads resume, a margin above `
      : "";
    return `only ${this.space.freeBytes} bytes are free,${reserved} less than ${margin}CASK_KEEP_FREE (${keepFreeBytes})`;
  }

  /** Throws NO_SPACE or READ_ONLY if this node, called `uuid`, is read-only for such replicas. */
  assertAccepts(purpose: ReplicaPurpose, uuid: string): void {
    const reason = purpose === "rescue" ? this.obstacle : this.reason;
    if (reason === null) return;
    throw new CaskError(this.isLow ? "NO_SPACE" : "READ_ONLY", `node ${uuid} accepts no new blobs: ${reason}`);
  }

  /** An upload was refused lately because it could not be staged here. Another drive may have room for it. */
  get hasLackedRoom(): boolean {
    return this.options.clock.nowMs() < this.lackedRoomMs + LACK_REMEMBERED_MS;
  }

  /** The replica of an upload has just taken the last space for uploads, and perhaps that for its own metadata too. */
  get isJustFilled(): boolean {
    return this.options.clock.nowMs() < this.filledByUploadMs + ROW_FOLLOWS_MS;
  }

  /** The drive refuses even small writes, so the node can't confirm metadata changes either. */
  get isFailing(): boolean {
    return this.failure !== null;
  }

  /** A test write is running, and has not taken long enough yet to tell whether the drive hangs. */
  get isTestingDrive(): boolean {
    return this.probing !== undefined && this.failure === null;
  }

  get isDraining(): boolean {
    return this.options.isDraining();
  }

  get inConflict(): boolean {
    return this.options.clock.nowMs() < this.conflictUntilMs;
  }

  /** Makes this node read-only for a while. Called each time the other process is seen. */
  noteConflict(): void {
    this.conflictUntilMs = this.options.clock.nowMs() + CONFLICT_READ_ONLY_MS;
  }

  /**
   * Must be called before a replica is committed. If it may be the one that reaches the limit of its purpose, returns a
   * promise, which rejects with NO_SPACE if there is no room. Fast writers would otherwise go far beyond the limit
   * between two checks.
   */
  charge(sizeBytes: number, purpose: ReplicaPurpose = "upload"): Promise<void> | undefined {
    const volume = this.volumeWith(this.unchargedBytes);
    if (volume && roomFor(purpose, volume) < sizeBytes) return this.chargeNearLimit(sizeBytes, purpose);
    this.chargedBytes += sizeBytes;
    return undefined;
  }

  private async chargeNearLimit(sizeBytes: number, purpose: ReplicaPurpose): Promise<void> {
    await this.readSpace();
    const volume = this.volumeWith(this.unchargedBytes);
    if (!volume || admitsReplica(purpose, sizeBytes, volume)) {
      this.chargedBytes += sizeBytes;
      if (purpose === "upload") this.filledByUploadMs = this.options.clock.nowMs();
      return;
    }
    if (this.reservedBytes > 0) {
      throw new CaskError("NO_SPACE", "this node needs its free space for the metadata that it is fetching");
    }
    if (purpose === "upload") {
      // Peers must learn this at once: each failed upload leaves a row, which this node must store too.
      await this.look(0);
      throw new CaskError("NO_SPACE", `${this.lackOfSpace}; ${SPACE_ADVICE}`);
    }
    if (purpose === "rebalance" && roomFor(purpose, volume) >= 0) this.tooLargeMs = this.options.clock.nowMs();
    this.updateShortage();
    const problem = `only ${volume.freeBytes} bytes are free, which leaves no room to ${purpose} a blob of ${sizeBytes} bytes`;
    throw new CaskError("NO_SPACE", `${problem}; ${SPACE_ADVICE}`);
  }

  private updateShortage(): void {
    const before = this.measuredShortage;
    this.measuredShortage = this.measureShortage();
    if (this.measuredShortage !== before) this.options.onShortageChange();
  }

  private measureShortage(): Shortage | undefined {
    const volume = this.volumeWith(this.freeOrStagedBytes);
    if (!volume) return undefined;
    if (this.isLow && this.options.metadata.isFull) return "metadata";
    const shortage = shortageOf(volume, this.measuredShortage);
    if (this.isLow && !isShortOf("upload", shortage)) return "upload";
    const wasTooLarge = this.options.clock.nowMs() < this.tooLargeMs + TOO_LARGE_REMEMBERED_MS;
    return wasTooLarge && !isShortOf("rebalance", shortage) ? "rebalance" : shortage;
  }

  /** Staged uploads count as free space, or concurrent ones would get each other refused although some fit. */
  private get freeOrStagedBytes(): number {
    return (this.space.freeBytes ?? Number.POSITIVE_INFINITY) + (this.space.stagedBytes ?? 0) - this.reservedBytes;
  }

  private get unchargedBytes(): number {
    return this.freeOrStagedBytes - (this.chargedBytes - this.seenBytes);
  }

  /** Must be called when a blob is about to be written. */
  begun(): void {
    this.begunSinceCommit = true;
  }

  /**
   * Rejects with STORAGE_FAILED if no blob became durable for `DISK_STALL_MS`, or after
   * `COMMIT_TIMEOUT_MS`: on a busy disk a commit may only wait for its turn. Neither applies while bytes move to a
   * remote store.
   */
  async durable<T>(commit: Promise<T>, sizeBytes: number): Promise<T> {
    const { backend, clock } = this.options;
    const allowedMs = DISK_STALL_MS + sizeBytes / PEER_SYNC_MIN_BYTES_PER_MS;
    const latestMs = clock.nowMs() + COMMIT_TIMEOUT_MS - allowedMs;
    const lastProgressMs = () =>
      Math.max(Math.min(this.committedMs, latestMs), backend.lastSentMs ?? Number.NEGATIVE_INFINITY);
    try {
      const result = await withTimeout(clock, allowedMs, commit, () => late("complete a write"), lastProgressMs);
      this.begunSinceCommit = false;
      this.committedMs = clock.nowMs();
      return result;
    } catch (error) {
      const failure = asCaskError(error, "STORAGE_FAILED", "storing a blob");
      if (failure.code === "STORAGE_FAILED") void this.probe();
      throw failure;
    }
  }

  /**
   * For a step of staging an upload. On a busy disk it may take long, so it has no time limit of its own. But if it is
   * slow, a test write follows, and once that hangs too, this rejects with STORAGE_FAILED. The step continues.
   * `stagedBytes`: what the upload has written before, and the disk may still be busy with.
   */
  async unlessHanging<T>(step: Promise<T>, stagedBytes = 0): Promise<T> {
    const { clock } = this.options;
    const begunMs = clock.nowMs();
    const lastHopeMs = () => {
      void this.testDrive();
      const backlogMs = Math.min(this.backlogBytes / SLOWEST_DISK_BYTES_PER_MS, BACKLOG_WAIT_MAX_MS);
      const isOverdue = this.isHanging && clock.nowMs() >= begunMs + backlogMs;
      return isOverdue ? Number.NEGATIVE_INFINITY : clock.nowMs();
    };
    this.backlogBytes += stagedBytes;
    try {
      return await withTimeout(clock, SLOW_STEP_MS, step, () => late("complete a write"), lastHopeMs);
    } finally {
      this.backlogBytes -= stagedBytes;
    }
  }

  /** Calls `listener` whenever the drive begins to fail or hang. */
  onFailure(listener: () => void): void {
    this.failureListeners.push(listener);
  }

  /** Must be called every few seconds. */
  async check(): Promise<void> {
    await this.look(0);
    void this.makeRoom(0);
    await this.probe();
  }

  /** Reads the free space if the last figure is older than `maxAgeMs`. Keeps it on errors. */
  async look(maxAgeMs = SPACE_LOOK_MAX_AGE_MS): Promise<void> {
    const { clock, log, keepFreeBytes } = this.options;
    if (clock.nowMs() - this.lookedAtMs < maxAgeMs) return;
    this.lookedAtMs = clock.nowMs();
    await this.readSpace();
    const free = this.space.freeBytes;
    const wasLow = this.isLow;
    this.isLow = this.freeOrStagedBytes < keepFreeBytes * (this.isSurelyLow ? RESUME_FACTOR : 1);
    this.isSurelyLow = this.isLow && (this.isSurelyLow || !this.space.hasStages);
    this.updateShortage();
    if (this.isLow === wasLow) return;
    const advice = `${SPACE_ADVICE}, or lower CASK_KEEP_FREE`;
    if (this.isLow) log.warn({ freeBytes: free, keepFreeBytes }, `read-only: ${this.lackOfSpace}; ${advice}`);
    else log.info({ freeBytes: free }, "enough space is free again: this node accepts new blobs");
  }

  /** Brings `isFailing` up to date. An idle node would notice a failed drive only at the next upload. */
  async testDrive(): Promise<void> {
    const { clock, writeable } = this.options;
    // A backend without free space figures is no drive, and may charge for each write.
    if (!writeable || this.freeBytes === null) return;
    if (clock.nowMs() < Math.max(this.testedMs, this.committedMs) + WRITE_TRUSTED_MS) return;
    this.testedMs = clock.nowMs();
    await untilAny(clock, TEST_WAIT_MS, [this.probe(true)], () => false);
  }

  /** Unless forced, does nothing while blobs become durable, or none are written, unless the last one failed. */
  async probe(isForced = false): Promise<void> {
    const { backend, clock } = this.options;
    if (!backend.probe || (this.failure === null && !this.begunSinceCommit && !isForced)) return;
    this.probing ??= backend.probe().finally(() => {
      this.probing = undefined;
    });
    // On a busy disk this write waits for those of uploads. As long as they end, the disk works.
    const lastCommitMs = () => this.committedMs;
    let hangs = false;
    const onLate = () => {
      hangs = true;
      return late("complete a write");
    };
    try {
      await withTimeout(clock, DISK_STALL_MS, this.probing, onLate, lastCommitMs);
      this.note(null, false);
    } catch (error) {
      // `reason` names CASK_KEEP_FREE
      if (this.isLow && hasCode(error, "NO_SPACE")) this.note(null, false);
      else this.note(reasonOf(error, this.options.isInBucket === true), hangs);
    }
  }

  /** Rejects with NO_SPACE if there is no room to stage an upload. Small ones stay in memory. */
  async admit(sizeBytes: number | undefined): Promise<void> {
    this.begun();
    await this.look();
    const { volume } = this;
    if (!volume || (sizeBytes !== undefined && sizeBytes <= WHOLE_BLOB_MAX_BYTES)) return;
    if (roomFor("stage", volume) < (sizeBytes ?? 0)) {
      this.lackedRoomMs = this.options.clock.nowMs();
      throw new CaskError(
        "NO_SPACE",
        `only ${Math.max(0, volume.freeBytes)} bytes are free on this node, and it needs ${reserveFor("stage", volume)} for itself: try another node, or ${SPACE_ADVICE}`,
      );
    }
  }

  private async readSpace(): Promise<void> {
    const { backend, clock, log } = this.options;
    const { chargedBytes } = this;
    try {
      this.space = await withTimeout(clock, DISK_STALL_MS, backend.space(), () => late("report its free space"));
    } catch (error) {
      log.warn({ err: error }, "could not read the free space; using the last value");
      this.begun(); // `probe` finds out whether the storage still works
      return;
    }
    this.seenBytes = chargedBytes;
  }

  private note(failure: string | null, hangs: boolean): void {
    const before = this.failure;
    this.failure = failure;
    this.isHanging = hangs;
    const { log } = this.options;
    if (failure !== null && before === null) {
      log.error({}, `read-only until a write succeeds: ${failure}`);
      for (const listener of this.failureListeners) listener();
    }
    if (failure === null && before !== null) log.info({}, "writes succeed again: this node accepts new blobs");
  }
}

/** Free bytes do not help without free inodes, or when a quota is used up. */
const REASONS: Readonly<Record<string, string>> = {
  ENOENT: "its data folder is missing. Mount its disk",
  ENOSPC: "its disk is full or has no free inodes (df -i). Delete objects, or use a larger disk",
  EDQUOT: "the disk quota of its user is used up. Delete objects, or raise the quota",
};

function reasonOf(error: unknown, isInBucket: boolean): string {
  if (isInBucket) return `${messageOf(error)}. Check the S3 server, and this node's credentials for its bucket`;
  const code = error instanceof CaskError ? systemCode(error.cause) : undefined;
  return REASONS[code ?? ""] ?? `${messageOf(error)}. Check the disk and how it is mounted`;
}

function late(what: string): CaskError {
  return new CaskError("STORAGE_FAILED", `the storage did not ${what} within ${DISK_STALL_MS} ms`);
}
