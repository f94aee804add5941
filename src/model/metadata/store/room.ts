import { CaskError, SPACE_ADVICE } from "../../../core/errors.ts";
import { groupsOf } from "../../../core/groups.ts";
import { KIB } from "../../../core/limits.ts";
import { SYSTEM_BUCKET } from "../object-version.ts";
import type { VersionRecord } from "../protocol/replication-protocol.ts";
import { isObjectSize } from "./format/codec.ts";
import { PARTS } from "./format/predicates.ts";
import { FEW_ROWS_BYTES, storedBytesOf, WITH_LOG_FACTOR } from "./row-space.ts";
import type { BallastShare } from "./writes.ts";

/** On a full disk, a batch of a backlog has this size, or this share of the batches before it. */
const SMALL_BATCH_BYTES = 32 * KIB;
const SMALL_BATCH_SHARE = 1 / 16;

interface Refusal {
  readonly kind: "peer" | "write";
  /** The rows did not fit although they could use the ballast. */
  readonly hadBallast: boolean;
}

export interface FullDiskHooks {
  /** Whether so many voters are full or down that the others form no quorum. */
  isQuorumFull(): boolean;
  isLive(uuid: string): boolean;
  /** See `WriteState.isJustFilled`. */
  isJustFilled(): boolean;
  /** Called when a write has found the disk full. If it resolves with true, the write is repeated. */
  freeSpace(ballast: BallastShare): Promise<boolean>;
  /** Called when the database turns out to be full. */
  onFull(): void;
  /** See `MetadataRoom.refresh`. */
  refreshRoom(): Promise<void>;
}

/** Decides which rows of peers may use the last space of the disk, and remembers what has found no room. */
export class MetadataRoom {
  /** A write has found no room, and the disk has not gained enough since. */
  isFull = false;
  /** The free space that the largest of these writes needs, as far as it is known. */
  wantedBytes = 0;
  /** The UUIDs of the peers whose last answer did not fit, and the names of the own writes that didn't. */
  private readonly failing = new Map<string, Refusal>();
  private readonly hasRow: (id: string) => boolean;
  private readonly hooks: FullDiskHooks;

  constructor(hasRow: (id: string) => boolean, hooks: FullDiskHooks) {
    this.hasRow = hasRow;
    this.hooks = hooks;
  }

  /** Brings `isFull` up to date if space has been freed since the last periodic check. Never rejects. */
  refresh(): Promise<void> {
    return this.hooks.refreshRoom();
  }

  /**
   * This node lacks changes that it can't store, or can't even record a deletion. Rows that were refused to spare the
   * ballast don't count while they may use it, or a cluster whose drives fill up together would have no ready node.
   */
  get isStuck(): boolean {
    if (this.failing.size === 0) return false;
    return !this.mayAllRowsUseBallast || [...this.failing.values()].some(({ hadBallast }) => hadBallast);
  }

  private get mayAllRowsUseBallast(): boolean {
    return this.isFull && this.hooks.isQuorumFull();
  }

  /**
   * Returns the free space that must exist before these rows are written, or 0 if they may use the ballast. A few new
   * objects may do so if a deletion arrives with them, because an answer is stored whole. Any rows may if no deletion
   * could reach its quorum without the full nodes. Uploads are refused then, so no further ones follow.
   */
  neededBytesFor(versions: readonly VersionRecord[], stagedBytes = 0): number {
    if (this.mayAllRowsUseBallast) return 0;
    // A row that arrives already ended, such as that of a refused upload, takes as much space as any other.
    const isDeletion = ({ id, state }: VersionRecord) => state === "gone" && (!this.isFull || this.hasRow(id));
    const added = versions.filter((version) => isOfObject(version) && !isDeletion(version));
    const addedBytes = added.reduce((sum, version) => sum + storedBytesOf(version), 0);
    const areFew = stagedBytes + addedBytes <= FEW_ROWS_BYTES;
    // An upload whose replica was accepted must not fail because that replica took the room for its row.
    if (areFew && !this.isFull && this.hooks.isJustFilled()) return 0;
    return areFew && (addedBytes === 0 || versions.some(isDeletion)) ? 0 : stagedBytes + WITH_LOG_FACTOR * addedBytes;
  }

  /** Whether to store even a short answer as a backlog, because one transaction would need twice its space. */
  needsSteps(versions: readonly VersionRecord[]): boolean {
    return this.isFull && this.neededBytesFor(versions) > WITH_LOG_FACTOR * FEW_ROWS_BYTES;
  }

  /** Divides a batch of a backlog if the disk is full, so that the log stays small beside the rows. */
  batchesOf(versions: VersionRecord[], stagedBytes = 0): Iterable<VersionRecord[]> {
    if (!this.needsSteps(versions)) return [versions];
    return groupsOf(versions, storedBytesOf, {
      maxBytes: Math.max(SMALL_BATCH_BYTES, SMALL_BATCH_SHARE * stagedBytes),
    });
  }

  /** Throws NO_SPACE if the row of a new object could not be stored. */
  assertTakesObjects(): void {
    if (!this.isFull && !this.hooks.isQuorumFull()) return;
    const subject = this.isFull ? "the disk of this node has" : "too many disks have";
    throw new CaskError("NO_SPACE", `${subject} no room for metadata: ${SPACE_ADVICE}`);
  }

  /**
   * `source` is the UUID of a peer whose answer did not fit, or the name of a write that this node can't do without.
   */
  noteRefused(kind: Refusal["kind"], source: string): void {
    this.failing.set(source, { kind, hadBallast: kind === "write" || this.mayAllRowsUseBallast });
  }

  noteStored(source: string): void {
    if (this.failing.delete(source)) this.wantedBytes = 0;
  }

  /** A peer's answer was stored. This also settles the answers of dead peers, which can't be fetched again. */
  noteCaughtUp(sender: string): void {
    for (const [source, { kind }] of this.failing) {
      if (kind === "peer" && (source === sender || !this.hooks.isLive(source))) this.noteStored(source);
    }
  }

  noteFull(neededBytes: number): void {
    const wasFull = this.isFull;
    this.isFull = true;
    this.wantedBytes = Math.max(this.wantedBytes, neededBytes);
    if (!wasFull) this.hooks.onFull();
  }

  /** Must be called when the disk has room for `wantedBytes`. */
  noteRoom(): void {
    this.isFull = false;
    this.wantedBytes = 0;
    this.failing.clear();
  }
}

function isOfObject({ bucket, name, sizeBytes }: VersionRecord): boolean {
  return isObjectSize(sizeBytes) && (bucket !== SYSTEM_BUCKET || name.startsWith(PARTS));
}
