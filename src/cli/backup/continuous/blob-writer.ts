import { pathTo } from "../../../api/schemas/routes.ts";
import { messageOf } from "../../../core/errors.ts";
import { formatCount } from "../../../core/format.ts";
import { SystemRandom } from "../../../core/random.ts";
import type { JournalLine } from "../../../dht/blobs/upload-journal.ts";
import type { JournalCursors } from "../../../dht/peer/journal-protocol.ts";
import { KeyTable } from "../../../dht/storage/key-table.ts";
import { Backlog } from "../backlog.ts";
import { type BlobList, blobListPath, folderOf, writeBlobList } from "../changes/blob-lists.ts";
import { changeName } from "../changes/change-file.ts";
import { ClusterLists, requestList } from "../cluster-lists.ts";
import { Contents } from "../contents.ts";
import { Lock } from "../lock.ts";
import { Saver } from "../saver.ts";
import { snapshotPath } from "../snapshot.ts";
import type { CatalogEntry } from "../snapshots/catalog.ts";
import { type BlobSearch, searchUnsavedBlobs } from "./blob-search.ts";
import type { RoundContext } from "./change-writer.ts";
import { Chore } from "./chore.ts";

const ID_BYTES = 8;
/** With this many blobs waiting, the journals are not read. If they overflow meanwhile, a search makes up for it. */
const PENDING_MAX_COUNT = 1_000_000;
/** After a search, the next one waits this many times as long as it took. */
const SEARCH_PAUSE_FACTOR = 10;
const SEARCH_PAUSE_MAX_MS = 3_600_000;
const STALLED_AFTER_MS = 600_000;

interface FinishedSearch extends BlobSearch {
  readonly begunMs: number;
  /** The value of `gapsCount` at its beginning. */
  readonly gapsCount: number;
}

/**
 * Saves the standalone blobs that the members' upload journals name. Where the journals may lack some, it searches all
 * replicas in the background, and claims no later time until it has saved what that finds.
 */
export class BlobWriter {
  /** All blobs that were acknowledged before this time are saved. Null until the first search has ended. */
  savedUntilMs: number | null = null;
  readonly searches = new Chore();
  /** Blobs are sent beside later rounds, so that they don't delay the changes of objects. */
  readonly sending = new Chore();
  readonly backlog = new Backlog();
  /** The outcome of `sending`, until a round has taken it. */
  private sent: Promise<boolean> | undefined;
  private hasFailed = false;
  private hasStalled = false;
  /** The contents of the last list, and how far they had got when a round last saw them advance. */
  private transfer: { readonly contents: Contents; progress: number; advancedMs: number } | undefined;
  private readonly id = new SystemRandom().hex(ID_BYTES);
  private cursors: JournalCursors = {};
  /** Hashes to save. Between rounds, these are unreadable, or the target has failed. */
  private pending = new KeyTable();
  private gapsCount = 0;
  private closedGapsCount = 0;
  private finished: FinishedSearch | undefined;
  /** The hashes that are saved, pending or part of an object. They are kept only while searches must be repeated. */
  private handled: KeyTable | undefined;
  private snapshot: CatalogEntry | undefined;
  private lastList: BlobList | undefined;
  private lastNameMs = 0;

  /** Why `savedUntilMs` stands still after a round, if the operator can do something about it. */
  get problem(): string | null {
    if (this.hasStalled) return "the sending of blobs has stalled or is very slow. Check the target and the link to it";
    return this.sending.problem ?? this.searches.problem;
  }

  /**
   * Whether blobs are being sent, or that has failed and no round has learned it yet. Pruning must spare them until
   * then.
   */
  get needsReservations(): boolean {
    return this.sending.running !== undefined || (this.sent !== undefined && this.hasFailed);
  }

  /** Whether an earlier attempt may have left contents in the target that no list names yet. */
  get isUnfinished(): boolean {
    return this.savedUntilMs === null || this.hasFailed;
  }

  /**
   * Saves the blobs that were acknowledged before `atMs`, which must have passed. `snapshot` is the cluster's newest
   * one. Returns whether a list was written since the last call, and rejects if that failed. If no blob is new, it
   * sends the target no request.
   */
  async save(context: RoundContext, snapshot: CatalogEntry, atMs: number): Promise<boolean> {
    this.checkProgress(context.clock.nowMs());
    if (this.sending.running) return false;
    const hadWritten = await this.takeSent();
    const hasAllMembers = this.pending.count < PENDING_MAX_COUNT && (await this.readJournals(context));
    await this.followTarget(context, snapshot);
    const hasAllHashes = () => hasAllMembers && this.closedGapsCount === this.gapsCount;
    // A search that has ended since the last round may be outdated already, and must not delay the next one.
    const earlierUntilMs = this.takeSearchResult();
    if (!hasAllHashes() && this.searches.isDue(context.clock)) {
      await this.searches.start(context.clock, () => this.search(context, snapshot, atMs, hasAllMembers));
    }
    const searchedUntilMs = this.takeSearchResult() ?? earlierUntilMs;
    if (hasAllHashes()) {
      this.handled = undefined;
      this.searches.problem = null;
    }
    const untilMs = hasAllHashes() ? atMs : (searchedUntilMs ?? this.savedUntilMs);
    const send = async () => {
      const hasWritten = this.pending.count > 0 && (await this.writeList(context, snapshot, atMs));
      if (this.pending.count === 0) this.savedUntilMs = untilMs;
      const { count } = this.pending;
      const unreadable = `${formatCount(count, "blob")} could not be read. Upload or delete what "cask lost" lists`;
      this.sending.problem = count > 0 ? unreadable : null;
      this.hasFailed = false;
      return hasWritten;
    };
    const hasEnded = await this.sending.start(context.clock, async () => {
      this.sent = send();
      await this.sent.catch((error: unknown) => {
        this.sending.problem = `could not save blobs: ${messageOf(error)}`;
        this.hasFailed = true;
      });
    });
    return (hasEnded && (await this.takeSent())) || hadWritten;
  }

  /** Keeps a sending that has failed from failing a later round. `problem` still reports it until a retry succeeds. */
  dismissFailure(): void {
    if (this.hasFailed && !this.sending.running) this.sent = undefined;
  }

  /** Rounds still succeed while the write of a blob hangs, so the node would not notice it. */
  private checkProgress(nowMs: number): void {
    const { transfer, backlog } = this;
    this.hasStalled = false;
    if (!transfer || !this.sending.running) return;
    const progress = transfer.contents.sentBytes - backlog.blobs;
    if (progress !== transfer.progress) transfer.advancedMs = nowMs;
    transfer.progress = progress;
    this.hasStalled = nowMs - transfer.advancedMs >= STALLED_AFTER_MS;
  }

  private async takeSent(): Promise<boolean> {
    const { sent } = this;
    this.sent = undefined;
    return sent ?? false;
  }

  /** Returns whether all members have answered. */
  private async readJournals({ cask }: RoundContext): Promise<boolean> {
    const path = `${pathTo("backup")}?uploads=${encodeURIComponent(JSON.stringify(this.cursors))}`;
    let hasAllMembers = false;
    for await (const line of requestList<JournalLine>(cask, path)) {
      if ("keys" in line) {
        for (const key of line.keys) {
          this.pending.insert(key);
          this.handled?.insert(key);
        }
      } else {
        this.cursors = line.cursors;
        if (line.hasGap) this.gapsCount++;
        hasAllMembers = line.hasAllMembers;
      }
    }
    return hasAllMembers;
  }

  /**
   * Starts afresh if the target has lost files, as when its disk was swapped, or if the operator has accepted a loss.
   */
  private async followTarget({ target, clock }: RoundContext, snapshot: CatalogEntry): Promise<void> {
    const former = this.snapshot ?? snapshot;
    const isNewSnapshot = snapshot.name !== former.name;
    const mustCheck = isNewSnapshot || this.pending.count > 0;
    const isListGone = mustCheck && this.lastList && !(await target.exists(blobListPath(this.lastList)));
    const isSnapshotGone = isNewSnapshot && !(await target.exists(snapshotPath(former.name)));
    const isLossAccepted = isNewSnapshot && snapshot.accepted;
    this.snapshot = snapshot;
    if (isListGone) this.lastList = undefined;
    if (isLossAccepted) this.pending = new KeyTable();
    if (isListGone || isSnapshotGone || isLossAccepted) {
      this.searches.postpone(clock, 0);
      this.gapsCount++;
      this.handled = undefined;
    }
  }

  private async search(
    context: RoundContext,
    snapshot: CatalogEntry,
    begunMs: number,
    hasAllMembers: boolean,
  ): Promise<void> {
    const { clock } = context;
    const { gapsCount } = this;
    const startMs = clock.nowMs();
    let problem: string | null;
    try {
      const found = await searchUnsavedBlobs(context, snapshot, { handled: this.handled, hasAllMembers });
      this.finished = { ...found, begunMs, gapsCount };
      problem = this.finished.doubt;
    } catch (error) {
      problem = `could not search for new blobs: ${messageOf(error)}`;
    }
    const pauseMs = SEARCH_PAUSE_FACTOR * (clock.nowMs() - startMs);
    this.searches.postpone(clock, Math.min(pauseMs, SEARCH_PAUSE_MAX_MS), problem);
  }

  /** Returns the time before which all blobs are now saved or pending, if a search has just shown that. */
  private takeSearchResult(): number | undefined {
    const { finished } = this;
    if (!finished) return undefined;
    this.finished = undefined;
    for (const key of finished.unsaved.keys()) this.pending.insert(key);
    if (finished.gapsCount === this.gapsCount) this.handled = finished.listed;
    if (finished.doubt !== null) return undefined;
    this.closedGapsCount = finished.gapsCount;
    return finished.begunMs;
  }

  private writeList(context: RoundContext, snapshot: CatalogEntry, atMs: number): Promise<boolean> {
    const { cask, target, clock, rate, shared } = context;
    // Names must increase even if the clock goes back, or a snapshot would seem to include a later list.
    this.lastNameMs = Math.max(atMs, this.lastNameMs + 1);
    const list = { folder: folderOf(snapshot), name: changeName(this.lastNameMs, this.id) };
    const contents = new Contents(target, rate, shared);
    this.transfer = { contents, progress: 0, advancedMs: clock.nowMs() };
    const write = async (lock: Lock, lists: ClusterLists) => {
      this.backlog.bytes = 0;
      const saver = new Saver({ ...context, backlog: this.backlog }, contents);
      const lines = await lists.copy(saver.saveBlobs(this.pending));
      const hasBlobs = saver.totals.blobs.count > 0;
      if (hasBlobs) {
        await writeBlobList(target, list, { previous: this.lastList?.name }, lock.guard(lines));
        this.lastList = list;
        shared.lastWritten.set("blobs", blobListPath(list));
      }
      this.pending = saver.unreadableBlobs;
      this.backlog.bytes = 0;
      return hasBlobs;
    };
    return ClusterLists.use(cask, (lists) =>
      Lock.hold(target, "backup", clock, (lock) => write(lock, lists), shared.locks),
    );
  }
}
