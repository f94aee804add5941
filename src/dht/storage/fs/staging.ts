import { CaskError, SPACE_ADVICE } from "../../../core/errors.ts";
import { SPACE_CHECK_EVERY_BYTES, WHOLE_BLOB_MAX_BYTES } from "../../../core/limits.ts";
import { memorySizes } from "../../../core/memory/budget.ts";
import { BufferPool } from "../../../core/memory/buffer-pool.ts";
import { InFlight } from "../../../core/memory/in-flight.ts";
import { stageReserveOf } from "../../../core/space-policy.ts";
import type { Space, Stage } from "../backend.ts";
import { StageMemory } from "./stage-memory.ts";
import { DiskStage, type DiskStageOptions } from "./staged-file.ts";
import { storageFailure } from "./storage-error.ts";

/** With less free space, it is checked for each upload. */
const PLENTY_BYTES = 8 * SPACE_CHECK_EVERY_BYTES;

/** The staged uploads of a folder. They must leave some space on its disk. */
export class Staging {
  /** Called when an upload has found the disk full, and its staged bytes are removed. */
  private readonly onFull: () => void;
  private readonly options: Omit<DiskStageOptions, "pool" | "large" | "diskSpace" | "commit" | "onEnd">;
  private readonly ballast: { readonly sizeBytes: number };
  private readonly pool: BufferPool;
  private readonly stages = new InFlight<DiskStage>();
  /** Bytes that may be accepted before free space is checked again. */
  private uncheckedBytes = 0;

  constructor(options: Staging["options"], onFull: () => void, ballast = { sizeBytes: 0 }) {
    this.onFull = onFull;
    this.ballast = ballast;
    this.options = options;
    this.pool = new BufferPool(WHOLE_BLOB_MAX_BYTES, memorySizes().stageBufferCount, {
      aligned: options.direct !== null,
    });
  }

  /** Rejects with NO_SPACE if `sizeHint` bytes cannot fit. */
  async begin(commit: DiskStageOptions["commit"], sizeHint?: number): Promise<Stage> {
    const large = sizeHint !== undefined && sizeHint > WHOLE_BLOB_MAX_BYTES;
    if (sizeHint !== undefined) await this.mustFit(sizeHint, large);
    const diskSpace = () => this.diskSpace();
    const onEnd = (hasLackedSpace: boolean): void => {
      remove();
      if (hasLackedSpace) this.onFull();
    };
    const stage = new DiskStage({ ...this.options, pool: this.pool, large, diskSpace, commit, onEnd });
    const remove = this.stages.add(stage);
    return stage;
  }

  /** Returns null if the memory of stages is used up. */
  tryCopy(bytes: Uint8Array): StageMemory | null {
    const memory = new StageMemory(this.options.budget, this.pool);
    return memory.tryAppend(bytes) ? memory : null;
  }

  async abortAll(): Promise<void> {
    await Promise.all(this.stages.items().map((stage) => stage.abort()));
  }

  async space(): Promise<Space & { freeBytes: number; totalBytes: number }> {
    const staged = this.stages.items().map((stage) => ({ stage, bytes: stage.uncommittedBytes }));
    const space = await this.diskSpace();
    // The bytes of a stage that was aborted meanwhile may already count as free.
    const stagedBytes = staged.reduce((sum, { stage, bytes }) => sum + (stage.isAborted ? 0 : bytes), 0);
    return { ...space, stagedBytes, hasStages: staged.length > 0 };
  }

  /** The ballast counts as free. */
  async diskSpace(): Promise<{ freeBytes: number; totalBytes: number }> {
    const { files, layout } = this.options;
    const ballastBeforeBytes = this.ballast.sizeBytes;
    try {
      // The counts are in units of `frsize`. On FUSE, `bsize` may be a far larger transfer size.
      const { bavail, bfree, blocks, frsize: blockBytes } = await files.statfs(layout.root);
      const used = blocks - bfree;
      // If it has changed meanwhile, the difference must not count twice.
      const ballastBytes = Math.min(ballastBeforeBytes, this.ballast.sizeBytes);
      return { freeBytes: bavail * blockBytes + ballastBytes, totalBytes: (used + bavail) * blockBytes };
    } catch (error) {
      throw storageFailure(error, `reading the free space of ${layout.root}`);
    }
  }

  /** Small blobs need no check while the last one found plenty of space. */
  private async mustFit(bytes: number, isLarge: boolean): Promise<void> {
    this.uncheckedBytes -= bytes;
    if (this.uncheckedBytes >= 0 && bytes <= WHOLE_BLOB_MAX_BYTES) return;
    const { freeBytes, totalBytes } = await this.diskSpace();
    const reserveBytes = isLarge ? stageReserveOf(totalBytes) : 0;
    const roomy = freeBytes - reserveBytes - bytes > PLENTY_BYTES;
    this.uncheckedBytes = roomy ? SPACE_CHECK_EVERY_BYTES : 0;
    if (bytes <= freeBytes - reserveBytes) return;
    const { root } = this.options.layout;
    const reserved = reserveBytes > 0 ? `, of which the node needs ${reserveBytes} for itself` : "";
    throw new CaskError(
      "NO_SPACE",
      `${bytes} bytes do not fit: the disk of ${root} has ${freeBytes} free${reserved}; ${SPACE_ADVICE}`,
    );
  }
}
