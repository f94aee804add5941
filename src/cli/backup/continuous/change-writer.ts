import type { ListingPosition } from "../../../api/schemas/backup.ts";
import type { Cask } from "../../../client/cask-on-node.ts";
import type { Clock } from "../../../core/async/clock.ts";
import type { RateLimit } from "../../../core/async/rate-limit.ts";
import { CaskError, hasCode, ignoring } from "../../../core/errors.ts";
import { MIB } from "../../../core/limits.ts";
import { SystemRandom } from "../../../core/random.ts";
import type { Vector } from "../../../model/metadata/protocol/replication-protocol.ts";
import { whileHeld } from "../announcement.ts";
import {
  asPartial,
  type ChangeFile,
  changeMs,
  changeName,
  changePath,
  listChanges,
  verifyChanges,
  writeChanges,
} from "../changes/change-file.ts";
import { findRollback } from "../changes/rollback.ts";
import { SavedVersions } from "../changes/saved-versions.ts";
import { isForeign, SecondWriterFound } from "../changes/second-writer.ts";
import { ClusterLists, positionOf, requestMetadata } from "../cluster-lists.ts";
import { ContentHashes } from "../content-hashes.ts";
import { Contents } from "../contents.ts";
import { listErasureMarks, precedesErasure } from "../erasure-marks.ts";
import { hasData, sizeOf } from "../lines.ts";
import { Lock } from "../lock.ts";
import { Saver, type SaverOptions } from "../saver.ts";
import { readSnapshot } from "../snapshot.ts";
import { type CatalogEntry, stateMsOf } from "../snapshots/catalog.ts";
import type { SharedTarget } from "../targets/shared-target.ts";
import type { Target } from "../targets/target.ts";

/** A new chain begins after this many files. That limits what a restore reads, and for how long a lost file matters. */
const CHAIN_MAX_COUNT = 60;
const SUFFIX_BYTES = 4;

/** What a round works with. */
export interface RoundContext extends SaverOptions {
  readonly target: Target;
  readonly shared: SharedTarget;
  /** A clock with the cluster's time of day. */
  readonly clock: Clock;
  readonly rate: RateLimit;
  readonly onNote: (text: string) => void;
}

export interface SavedChanges {
  /** The number of changed versions whose data could not be read. */
  readonly unreadable: number;
  /** Whether any version was saved. */
  readonly hasVersions: boolean;
  /** When the changes were listed, if a file was written. */
  readonly listedMs?: number;
}

/** What this writer's last complete file has. */
interface Head extends ListingPosition {
  /** That file and its ancestors, the oldest first. */
  readonly chain: readonly ChangeFile[];
  /**
   * The target may have other settings than `digest` says, so the next round must write a file even without a change.
   */
  readonly isInDoubt: boolean;
}

interface Probe extends ListingPosition {
  readonly hasChangedKeys: boolean;
}

/**
 * Writes the change files of one snapshot. Its first file builds on the snapshot alone, and is written even if nothing
 * has changed. So it supersedes all that other runners have left, including broken chains.
 */
export class ChangeWriter {
  private readonly snapshot: CatalogEntry;
  private readonly snapshotPosition: Vector;
  private head: Head | undefined;
  private isSnapshotVerified = false;
  private savedVersions = new SavedVersions();
  private hashes = new ContentHashes();
  /** The names in the last listing of change files, which are all from this cluster. */
  private examined = new Set<string>();

  constructor(snapshot: CatalogEntry, position: Vector) {
    this.snapshot = snapshot;
    this.snapshotPosition = position;
  }

  /**
   * Saves all changes so far, and sends the target no request if there are none. Rejects with CURSOR_EXPIRED if that
   * needs a new snapshot.
   */
  async save(context: RoundContext): Promise<SavedChanges> {
    const { cask, target, clock, onNote } = context;
    const probe = await this.probe(context);
    const { head } = this;
    if (head && hasAll(head, probe)) {
      this.head = { ...head, position: probe.position };
      return { unreadable: 0, hasVersions: false };
    }
    // Even a write that fails may store its file. If a setting then returns to its former value, that file must not
    // stay the newest.
    if (head) this.head = { ...head, isInDoubt: true };
    const work = (lock: Lock) => {
      const write = () => ClusterLists.use(cask, (lists) => this.writeFile(context, { lock, lists, probe }));
      return whileHeld({ cask, clock, onNote }, write);
    };
    return Lock.hold(target, "backup", clock, work, context.shared.locks);
  }

  /**
   * Whether there is nothing to save, and the target still has this writer's last file. Sends it at most one request.
   */
  async isUpToDate(context: RoundContext): Promise<boolean> {
    const { head } = this;
    const probe = head && (await probeSince(context.cask, head.position).catch(ignoring("CURSOR_EXPIRED")));
    if (!head || !probe || !hasAll(head, probe)) return false;
    try {
      const recent = await this.listRecent(context);
      return recent.some(({ name }) => name === head.chain.at(-1)?.name);
    } catch (error) {
      if (!(error instanceof SecondWriterFound)) throw error;
      this.head = { ...head, isInDoubt: true }; // so `save` looks too
      return false;
    }
  }

  /**
   * Finds out whether anything has changed since the head, or since the snapshot if the node can't go on from the head.
   */
  private async probe(context: RoundContext): Promise<Probe> {
    try {
      if (this.head) return await probeSince(context.cask, this.head.position);
    } catch (error) {
      if (!hasCode(error, "CURSOR_EXPIRED")) throw error;
      this.head = undefined;
      this.isSnapshotVerified = false;
    }
    if (await findRollback(context.cask, context.target, this.snapshot)) {
      throw new CaskError(
        "CURSOR_EXPIRED",
        "the backup has changes that the cluster lacks, so it needs a new snapshot",
      );
    }
    await this.verifySnapshot(context.target);
    return probeSince(context.cask, this.snapshotPosition);
  }

  /** Reads the snapshot once, because no change file can be restored without it. */
  private async verifySnapshot(target: Target): Promise<void> {
    if (this.isSnapshotVerified) return;
    const savedVersions = new SavedVersions();
    const hashes = new ContentHashes();
    try {
      for await (const line of readSnapshot(target, this.snapshot.name)) {
        // Any other object costs one small read and one request when it changes, which is not worth the memory.
        if (!hasData(line) || !(line.version || sizeOf(line) > MIB)) continue;
        savedVersions.add(line);
        hashes.add(line);
      }
    } catch (error) {
      if (!hasCode(error, "CORRUPT") && !hasCode(error, "BAD_KEY")) throw error;
      throw new CaskError("CURSOR_EXPIRED", `${error.message}. The backup needs a new snapshot`, error);
    }
    await hashes.addChanges(target, this.snapshot.name);
    this.savedVersions = savedVersions;
    this.hashes = hashes;
    this.isSnapshotVerified = true;
  }

  /** Lists the change files since the head's chain began, or all. Rejects with `SecondWriterFound`. */
  private async listRecent({ cask, target }: RoundContext): Promise<ChangeFile[]> {
    const chain = this.head?.chain.map(({ name }) => name);
    const recent = await listChanges(target, this.snapshot.name, chain?.[0]);
    if (!chain) return recent;
    for (const file of recent) {
      if (chain.includes(file.name) || this.examined.has(file.name)) continue;
      const header = await verifyChanges(target, file).catch(ignoring("CORRUPT", "NOT_FOUND"));
      if (await isForeign(cask, header?.position)) throw new SecondWriterFound();
    }
    this.examined = new Set(recent.map(({ name }) => name));
    return recent;
  }

  private async writeFile(
    context: RoundContext,
    { lock, lists, probe }: { readonly lock: Lock; readonly lists: ClusterLists; readonly probe: Probe },
  ): Promise<SavedChanges> {
    const { target, clock, rate, shared } = context;
    const { head } = this;
    // A whole erasure may have run since the round's inventory. Only now does the lock keep one out.
    if (precedesErasure(this.snapshot, await listErasureMarks(target))) {
      throw new CaskError("CURSOR_EXPIRED", "something was erased from the backup, so it needs a new snapshot");
    }
    const recent = await this.listRecent(context);
    const isInTarget = (file: ChangeFile) => recent.some(({ name }) => name === file.name);
    const isIntact = head?.chain.every(isInTarget);
    // The contents that only a lost file named may have been pruned.
    if (head && !isIntact) this.savedVersions = new SavedVersions();
    const base = head && isIntact && head.chain.length < CHAIN_MAX_COUNT ? head : undefined;
    const parent = base?.chain.at(-1)?.name ?? null;
    const listedMs = clock.wallMs();
    const file = this.fileAfter(recent.at(-1) ?? head?.chain.at(-1), listedMs);
    const changes = await lists.metadata(base?.position ?? this.snapshotPosition);
    const { position, digest } = (await positionOf(changes)) ?? probe;
    const contents = new Contents(target, rate, shared);
    const saver = new Saver(context, contents, { hashes: this.hashes, savedVersions: this.savedVersions });
    const lines = await lists.copy(saver.saveChanges(changes));
    const saved = {
      unreadable: saver.unreadableVersions,
      hasVersions: saver.totals.files + saver.totals.old > 0,
      listedMs,
    };
    const isPartial = saved.unreadable > 0;
    const written = isPartial ? asPartial(file) : file;
    await writeChanges(target, written, { parent, position }, lock.guard(lines));
    shared.lastWritten.set("changes", changePath(written));
    if (isPartial) return saved;
    for await (const line of lines) this.savedVersions.add(line);
    // The head advances only to the probe, which preceded the time in the file's name. Changes after that time are
    // saved again by the next round, because a second runner may have written a file with a later name that lacks them.
    this.head = {
      chain: [...(base?.chain ?? []), file],
      position: probe.position,
      digest: probe.digest,
      isInDoubt: digest !== probe.digest,
    };
    return saved;
  }

  /** Names the next file. A restore takes the greatest name, so times must increase even if the clock goes back. */
  private fileAfter(newest: ChangeFile | undefined, nowMs: number): ChangeFile {
    const { snapshot } = this;
    const timeMs = Math.max(nowMs, 1 + (newest ? changeMs(newest) : stateMsOf(snapshot)));
    return { snapshot: snapshot.name, name: changeName(timeMs, new SystemRandom().hex(SUFFIX_BYTES)) };
  }
}

function hasAll(head: Head, probe: Probe): boolean {
  return !head.isInDoubt && !probe.hasChangedKeys && probe.digest === head.digest;
}

/** Reads a listing of changes only as far as its first object key or ban. */
async function probeSince(cask: Cask, since: Vector): Promise<Probe> {
  let first: ListingPosition | undefined;
  for await (const line of requestMetadata(cask, since)) {
    if (line.kind === "position") first = line;
    if (first && (line.kind === "changedKey" || line.kind === "ban")) return { ...first, hasChangedKeys: true };
  }
  if (!first) throw new CaskError("DONT_KNOW", "the listing of changes has no position");
  return { ...first, hasChangedKeys: false };
}
