import { messageOf, SPACE_ADVICE } from "../../../core/errors.ts";
import { ballastBytesOf, isExhausted } from "../../../core/space-policy.ts";
import type { ClusterView } from "../../../dht/cluster/cluster-view.ts";
import type { WriteState } from "../../../dht/replica/write-state.ts";
import type { BallastShare } from "../../metadata/store/writes.ts";
import type { Uses } from "../services.ts";

type LogSize = "normal" | "small";

export interface FullDiskOptions extends Uses<"metastore" | "log"> {
  readonly writes: Pick<WriteState, "volume" | "isLow" | "look">;
  readonly releaseBallast: ((keptBytes: number) => Promise<boolean>) | undefined;
}

/**
 * Keeps the metadata database writeable on a full disk, without letting its write-ahead log take all of the ballast.
 */
export class FullDisk {
  private readonly options: FullDiskOptions;
  private logSize: LogSize = "normal";
  private refreshing: Promise<void> | undefined;

  constructor(options: FullDiskOptions) {
    this.options = options;
  }

  /** Frees space for a write that has found the disk full. Returns whether the write is worth repeating. */
  async freeSpace(ballast: BallastShare): Promise<boolean> {
    // The ballast comes first, because the database grows when it takes over the pages of its log.
    const hasReleased = await this.release(ballast);
    const hasShrunk = this.logSize === "normal" && (await this.resizeLog("small"));
    return hasReleased || hasShrunk;
  }

  /** Warns the operator, and measures the free space at once, so that peers learn of the shortage. */
  noteFull(): void {
    const { writes, log } = this.options;
    log.warn({}, `the disk has no room for the metadata of new objects; ${SPACE_ADVICE}`);
    void writes.look(0);
  }

  /** Must be called every few seconds. Never rejects. */
  async check(): Promise<void> {
    const { metastore, writes } = this.options;
    const { volume, isLow } = writes;
    const isFull = metastore.room.isFull || metastore.room.isStuck;
    // A write that has failed leaves its pages in the log.
    if (isFull || (volume && isExhausted(volume))) await this.resizeLog("small");
    else if (!isLow && this.logSize === "small") await this.resizeLog("normal");
    if (isFull) await this.lookForRoom();
    await metastore.unlockIfRoom(isLow);
  }

  /** A node that accepts blobs again must not refuse their metadata until the next `check`. Never rejects. */
  async refresh(): Promise<void> {
    if (this.options.writes.isLow) return;
    this.refreshing ??= this.lookForRoom().finally(() => {
      this.refreshing = undefined;
    });
    await this.refreshing;
  }

  private async release(ballast: BallastShare): Promise<boolean> {
    const { releaseBallast, writes } = this.options;
    if (!releaseBallast || ballast === "none") return false;
    return releaseBallast(ballast === "half" && writes.volume ? Math.floor(ballastBytesOf(writes.volume) / 2) : 0);
  }

  private async lookForRoom(): Promise<void> {
    const { metastore, log } = this.options;
    try {
      await metastore.write("requireRoom", metastore.room.wantedBytes);
      metastore.room.noteRoom();
      log.info({}, "the disk has room for metadata again");
    } catch (error) {
      log.debug({ err: error }, `the disk still has no room for metadata: ${messageOf(error)}`);
    }
  }

  private async resizeLog(size: LogSize): Promise<boolean> {
    const { metastore, log } = this.options;
    this.logSize = size;
    try {
      await metastore.write("resizeLog", size);
      return true;
    } catch (error) {
      log.debug({ err: error }, `could not resize the log of the metadata database: ${messageOf(error)}`);
      return false;
    }
  }
}

/** Whether metadata changes need the confirmation of a voter that has no room for new rows. */
export function isQuorumFull(view: ClusterView, voting: () => { voters: readonly string[]; quorum: number }): boolean {
  if (!view.nodes.some(({ shortage }) => shortage === "metadata")) return false;
  const { voters, quorum } = voting();
  const live = view.nodes.filter((node) => node.live && voters.includes(node.uuid));
  return live.length >= quorum && live.filter(({ shortage }) => shortage !== "metadata").length < quorum;
}
