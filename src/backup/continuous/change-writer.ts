import type { Cask } from "../../client/cask-on-node.ts";
import type { Clock } from "../../core/async/clock.ts";
import { RateLimit } from "../../core/async/rate-limit.ts";
import { CaskError, hasCode } from "../../core/errors.ts";
import { SystemRandom } from "../../core/random.ts";
import type { Vector } from "../../peer/replication-protocol.ts";
import type { ListingPosition } from "../../protocol/backup.ts";
import { whileHeld } from "../announcement.ts";
import { newestIntactChain } from "../changes/chain.ts";
import { type ChangeFile, changeMs, changeName, listChanges, writeChanges } from "../changes/change-file.ts";
import { ClusterLists, positionOf, requestMetadata } from "../cluster-lists.ts";
import { Contents } from "../contents.ts";
import { Lock } from "../lock.ts";
import { Saver, type SaverOptions } from "../saver.ts";
import { type CatalogEntry, stateMsOf } from "../snapshots/catalog.ts";
import type { Target } from "../target.ts";

/** A new chain begins after this many files. That limits what a restore reads, and for how long a lost file matters. */
const CHAIN_MAX_COUNT = 60;
const SUFFIX_BYTES = 4;

/** What a round works with. */
export interface RoundContext extends SaverOptions {
  readonly target: Target;
  /** A clock with the cluster's time of day. */
  readonly clock: Clock;
  readonly bytesPerSecond: number;
  readonly onNote: (text: string) => void;
}

export interface SavedChanges {
  /** The number of changed versions whose data could not be read. */
  readonly unreadable: number;
  /** Whether any version was saved. */
  readonly hasVersions: boolean;
}

/** This writer's last complete file. */
interface Head {
  readonly name: string;
  /** The number of files in its chain. */
  readonly count: number;
  /** The file has all changes up to here. */
  readonly position: Vector;
  /** The digest of its settings, or null if the next round must write a file even without a change. */
  readonly digest: string | null;
}

interface Probe extends ListingPosition {
  readonly hasChangedKeys: boolean;
}

/**
 * Writes the change files of one snapshot. Its first file builds on the snapshot alone, and is written even if nothing has
 * changed. So it supersedes all that other runners have left, including states that the cluster has since lost.
 */
export class ChangeWriter {
  private readonly snapshot: CatalogEntry;
  private readonly snapshotPosition: Vector;
  private head: Head | undefined;

  constructor(snapshot: CatalogEntry, position: Vector) {
    this.snapshot = snapshot;
    this.snapshotPosition = position;
  }

  /** Saves all changes so far, and sends the target no request if there are none. Rejects with CURSOR_EXPIRED if that needs a new snapshot. */
  async save(context: RoundContext): Promise<SavedChanges> {
    const { cask, target, clock, onNote } = context;
    const probe = await this.probe(cask);
    const { head } = this;
    if (head && !probe.hasChangedKeys && probe.digest === head.digest) {
      this.head = { ...head, position: probe.position };
      return { unreadable: 0, hasVersions: false };
    }
    // Even a write that fails may store its file. If a setting then returns to its former value, that file must not stay the newest.
    if (head) this.head = { ...head, digest: null };
    return Lock.hold(target, "backup", clock, (lock) => {
      const write = () => ClusterLists.use(cask, (lists) => this.writeFile(context, { lock, lists, probe }));
      return whileHeld({ cask, clock, onNote }, write);
    });
  }

  /** Finds out whether anything has changed since the head, or since the snapshot if the node can't go on from the head. */
  private async probe(cask: Cask): Promise<Probe> {
    try {
      return await probeSince(cask, this.head?.position ?? this.snapshotPosition);
    } catch (error) {
      if (!this.head || !hasCode(error, "CURSOR_EXPIRED")) throw error;
      this.head = undefined;
      return this.probe(cask);
    }
  }

  private async writeFile(
    context: RoundContext,
    { lock, lists, probe }: { readonly lock: Lock; readonly lists: ClusterLists; readonly probe: Probe },
  ): Promise<SavedChanges> {
    const { target, clock, bytesPerSecond } = context;
    const { head, snapshot } = this;
    const recent = await listChanges(target, snapshot.name, head?.name);
    const isHeadUsable = head && recent[0]?.name === head.name && head.count < CHAIN_MAX_COUNT;
    const parent = isHeadUsable ? head : undefined;
    const file = this.fileAfter(recent.at(-1), clock);
    const changes = await lists.metadata(parent?.position ?? this.snapshotPosition);
    // What the target has is asked anew under each lock, because contents may have been pruned in between.
    const saver = new Saver(context, new Contents(target, new RateLimit(bytesPerSecond, clock)));
    const lines = lock.guard(await lists.copy(saver.saveChanges(changes)));
    const saved = { unreadable: saver.unreadableVersions, hasVersions: saver.totals.files + saver.totals.old > 0 };
    if (saved.unreadable > 0) {
      // The unreadable objects must keep their last saved versions, which may be later than those in the snapshot.
      const lastComplete = parent?.name ?? (await lastCompleteOf(target, recent));
      await writeChanges(target, file, { parent: lastComplete, partial: true }, lines);
      return saved;
    }
    await writeChanges(target, file, { parent: parent?.name ?? null }, lines);
    // The head advances only to the probe, which preceded the time in the file's name. Changes after that time are saved
    // again by the next round, because a second runner may have written a file with a later name that lacks them.
    const isSameDigest = (await positionOf(changes))?.digest === probe.digest;
    this.head = {
      name: file.name,
      count: (parent?.count ?? 0) + 1,
      position: probe.position,
      digest: isSameDigest ? probe.digest : null,
    };
    return saved;
  }

  /** Names the next file. A restore takes the greatest name, so times must increase even if the clock goes back. */
  private fileAfter(newest: ChangeFile | undefined, clock: Clock): ChangeFile {
    const { snapshot, head } = this;
    const previous = newest ?? (head && { snapshot: snapshot.name, name: head.name });
    const timeMs = Math.max(clock.wallMs(), 1 + (previous ? changeMs(previous) : stateMsOf(snapshot)));
    return { snapshot: snapshot.name, name: changeName(timeMs, new SystemRandom().hex(SUFFIX_BYTES)) };
  }
}

/** Reads a listing of changes only as far as its first object key. */
async function probeSince(cask: Cask, since: Vector): Promise<Probe> {
  let first: ListingPosition | undefined;
  for await (const line of requestMetadata(cask, since)) {
    if ("position" in line) first = line;
    if (first && "key" in line) return { ...first, hasChangedKeys: true };
  }
  if (!first) throw new CaskError("NOT_BUILT", "this node can't list changes: upgrade it");
  return { ...first, hasChangedKeys: false };
}

async function lastCompleteOf(target: Target, files: readonly ChangeFile[]): Promise<string | null> {
  const chain = await newestIntactChain(target, files);
  return chain.findLast(({ partial }) => !partial)?.name ?? null;
}
