import { CaskError, hasCode } from "../../../../core/errors.ts";
import {
  type Bookmark,
  CHANGES_PART_CHARS,
  CHANGES_PART_COUNT,
  type ChangesEnd,
  type ChangesPart,
  type VersionRecord,
} from "../../protocol/replication-protocol.ts";
import type { MetadataRoom } from "../room.ts";
import { catchingUp } from "../sqlite-file.ts";
import type { MetadataTable } from "../table.ts";
import type { WriteName } from "../writes.ts";
import type { BacklogState } from "./staged.ts";

/** An answer with this many parts is *long*: its receiver was away, or has lost its metadata. */
export const LONG_ANSWER_PARTS_COUNT = 5;

/** Numbers of rows. Simulations use small ones. */
export const BACKLOG_SIZES = {
  /** A part of an answer. */
  partCount: CHANGES_PART_COUNT,
  /** A transaction of a backlog. */
  stepCount: 2_000,
  /**
   * A complete node applies this much in one transaction, so that a burst of writes elsewhere doesn't hide its rows.
   */
  atOnceCount: 20_000,
};

export type BacklogSizes = typeof BACKLOG_SIZES;

/** Ends a batch early, because one row may list 10,000 parts. */
const BATCH_MAX_CHARS = 2 * CHANGES_PART_CHARS;

/** Whether an answer turns out to be a backlog with this part. `partNumber` begins at 1. */
export function beginsBacklog({ isResumed, end }: ChangesPart, partNumber: number): boolean {
  return partNumber === LONG_ANSWER_PARTS_COUNT || isResumed === true || end?.isComplete === true;
}

/** What a backlog needs of `MetadataStore`. */
interface Store {
  readonly table: Pick<MetadataTable, "backlogState" | "hidesRows">;
  readonly isComplete: boolean;
  readonly room: Pick<MetadataRoom, "neededBytesFor" | "batchesOf">;
  write<K extends WriteName>(name: K, ...args: Parameters<MetadataTable[K]>): Promise<unknown>;
}

/**
 * A *backlog* is an answer to a fetch that is too long for one transaction: what a node has missed while it was away,
 * or a full copy.
 *
 * Half an answer is not a state that any node ever had. It may contain an overwritten version without the row that
 * replaced it, and so bring back a deleted object. A backlog therefore goes through two phases (decision 131):
 *
 * 1. *Staging* stores the answer beside the rows, and changes none of them. The sender may fail at any point, and this
 *    node stays consistent, though behind. An interrupted download is resumed or discarded.
 * 2. *Applying* begins when the end of the answer is on disk, and merges the rows in steps. It needs no peer, so it can
 *    always be finished, also after a restart. Meanwhile the table hides its rows, and callers get "unknown". The
 *    version vector advances in the last transaction, so this node never claims changes that it has only in part.
 *
 * A node has at most one backlog, because there is one place for staging.
 */
export class Backlog {
  readonly sizes: BacklogSizes;
  /** What the database had after the last write. */
  state: BacklogState | undefined;
  private readonly store: Store;
  private readonly onApplied: (end: ChangesEnd) => void;
  private isReceiving = false;
  private finishing: Promise<void> | undefined;

  constructor(store: Store, onApplied: (end: ChangesEnd) => void, sizes = BACKLOG_SIZES) {
    this.store = store;
    this.onApplied = onApplied;
    this.sizes = sizes;
    this.reload();
  }

  /** While this is true, rows can't be read, and writes to them wait. */
  get isHalfApplied(): boolean {
    return this.state?.end !== undefined;
  }

  get isInProgress(): boolean {
    return this.isReceiving || this.isHalfApplied;
  }

  /**
   * Returns how far a backlog has come that keeps this node from serving clients for a while, or null. With
   * `isOverdue`, any running download counts as such.
   */
  progress(isOverdue = false): { readonly rowCount: number; readonly appliedShare: number | null } | null {
    if (!this.state) return null;
    const { rowCount, batchCount, progress } = this.state;
    if (this.isHalfApplied) return { rowCount, appliedShare: (progress?.mergedCount ?? 0) / (batchCount + 1) };
    // A complete node goes on serving during a download that it will apply in one transaction.
    const isHeldUp = !this.store.isComplete || (this.isReceiving && (isOverdue || rowCount > this.sizes.atOnceCount));
    return isHeldUp ? { rowCount, appliedShare: null } : null;
  }

  /** The space that the rest of a backlog needs. Replicas must leave it free. */
  get reservedBytes(): number {
    if (!this.isInProgress) return 0;
    const appliedShare = this.progress()?.appliedShare ?? 0;
    return Math.ceil((1 - appliedShare) * (this.state?.neededBytes ?? 0));
  }

  /**
   * The space that a running download has taken. It is freed if the download fails, but the next one needs it again.
   */
  get downloadedBytes(): number {
    return this.isReceiving && !this.isHalfApplied ? (this.state?.packedBytes ?? 0) : 0;
  }

  /** Only the sender can resume its answer, because other nodes may have the same rows under other numbers. */
  bookmarkFor(sender: string): Bookmark | undefined {
    return this.state?.sender === sender ? this.state.bookmark : undefined;
  }

  /**
   * Takes the phase from the database, which is the only place where it survives a crash, and hides the rows
   * accordingly. Must be called after each write of a backlog, and when the database was replaced.
   */
  reload(): void {
    const { table } = this.store;
    this.state = table.backlogState();
    table.hidesRows = this.isHalfApplied;
  }

  /** Stages and applies an answer. `first` is its first part, which `parts` yields too. */
  async receive(sender: string, first: ChangesPart, parts: AsyncIterable<ChangesPart>): Promise<void> {
    const { store, sizes } = this;
    if (this.isInProgress || (first.isResumed && !this.bookmarkFor(sender))) throw catchingUp();
    this.isReceiving = true;
    try {
      if (!first.isResumed) await this.reloadAfter(store.write("beginBacklog", sender, first.bookmark));
      const end = await this.stage(parts);
      await this.reloadAfter(store.write("endBacklog", end, store.isComplete ? sizes.atOnceCount : sizes.stepCount));
      if (!this.isHalfApplied) this.onApplied(end);
    } catch (error) {
      // What has arrived is kept if the sender can resume, unless it fills the disk. A half-applied backlog is never
      // discarded: the database refuses that.
      if (!this.state?.bookmark || hasCode(error, "NO_SPACE")) await this.discard();
      throw error;
    } finally {
      this.isReceiving = false;
    }
    await this.finish();
  }

  /** Resolves when no backlog is half applied. If it rejects, the next call goes on. */
  finish(): Promise<void> {
    const end = this.state?.end;
    if (!end) return Promise.resolve();
    this.finishing ??= this.runSteps(end).finally(() => {
      this.finishing = undefined;
    });
    return this.finishing;
  }

  /** Frees the space of an interrupted download if its sender won't resume it. Never rejects. */
  async abandonIf(isObsolete: (sender: string) => boolean): Promise<void> {
    if (this.state && !this.isInProgress && isObsolete(this.state.sender)) await this.discard();
  }

  private async discard(): Promise<void> {
    // If the disk fails, the next backlog replaces this one.
    await this.reloadAfter(this.store.write("discardBacklog")).catch(() => undefined);
  }

  /** One batch arrives while the previous one is written. */
  private async stage(parts: AsyncIterable<ChangesPart>): Promise<ChangesEnd> {
    let writing = Promise.resolve();
    let batch: VersionRecord[] = [];
    let chars = 0;
    try {
      for await (const { versions, end } of parts) {
        batch.push(...versions);
        chars += versions.reduce((sum, { details }) => sum + details.length, 0);
        if (!end && batch.length < this.sizes.stepCount && chars < BATCH_MAX_CHARS) continue;
        await writing;
        writing = this.stageBatch(batch);
        writing.catch(() => undefined); // it is awaited later
        if (end) return end;
        batch = [];
        chars = 0;
      }
      throw endedEarly();
    } finally {
      await writing;
    }
  }

  private async stageBatch(versions: VersionRecord[]): Promise<void> {
    const { store } = this;
    for (const batch of store.room.batchesOf(versions, this.state?.neededBytes)) {
      const roomBytes = store.room.neededBytesFor(batch, this.state?.neededBytes);
      await this.reloadAfter(store.write("stageBacklog", batch, roomBytes));
    }
  }

  private async runSteps(end: ChangesEnd): Promise<void> {
    try {
      while (this.isHalfApplied) await this.reloadAfter(this.store.write("stepBacklog", this.sizes.stepCount));
    } finally {
      if (!this.isHalfApplied) this.onApplied(end);
    }
  }

  /** A write that has failed may have been made all the same. */
  private async reloadAfter(write: Promise<unknown>): Promise<void> {
    await write.finally(() => this.reload());
  }
}

export function endedEarly(): CaskError {
  return new CaskError("PEER_FAILED", "the list of metadata changes ended early");
}
