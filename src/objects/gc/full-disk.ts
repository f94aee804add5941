import { messageOf } from "../../core/errors.ts";
import { isExhausted } from "../../core/space-policy.ts";
import type { WriteState } from "../../replica/write-state.ts";
import type { Uses } from "../services.ts";

type LogSize = "normal" | "small";

export interface FullDiskOptions extends Uses<"metastore" | "log"> {
  readonly writes: Pick<WriteState, "volume" | "isLow">;
  readonly releaseBallast: () => Promise<boolean>;
}

/** Keeps the metadata database writeable on a full disk, without letting its write-ahead log take all of the ballast. */
export class FullDisk {
  private readonly options: FullDiskOptions;
  private logSize: LogSize = "normal";

  constructor(options: FullDiskOptions) {
    this.options = options;
  }

  /** Frees space for a write that has found the disk full. Returns whether the write is worth repeating. */
  async freeSpace(): Promise<boolean> {
    // The ballast comes first, because the database grows when it takes over the pages of its log.
    const hasReleased = await this.options.releaseBallast();
    const hasShrunk = this.logSize === "normal" && (await this.resizeLog("small"));
    return hasReleased || hasShrunk;
  }

  /** Must be called every few seconds. Never rejects. */
  async check(): Promise<void> {
    const { volume, isLow } = this.options.writes;
    if (volume && isExhausted(volume)) await this.resizeLog("small");
    else if (!isLow && this.logSize === "small") await this.resizeLog("normal");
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
