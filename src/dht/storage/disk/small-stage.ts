import { CaskError } from "../../../core/errors.ts";
import type { Key } from "../../../core/key.ts";
import type { CommitOutcome, FilledStage } from "../backend.ts";
import type { StageMemory } from "../fs/stage-memory.ts";

type Commit = (key: Key, bytes: Uint8Array) => Promise<CommitOutcome>;

/**
 * A stage that is nothing but a copy of a small blob. It keeps its memory until its write has ended, because a segment
 * that hangs still needs the bytes after their request has failed.
 */
export class SmallStage implements FilledStage {
  readonly sizeBytes: number;
  /** Undefined after `abort`. */
  private memory: StageMemory | undefined;
  private readonly store: Commit;
  private committing: Promise<CommitOutcome> | undefined;

  constructor(memory: StageMemory, store: Commit) {
    this.sizeBytes = memory.bytes().length;
    this.memory = memory;
    this.store = store;
  }

  inMemory(): Uint8Array | undefined {
    return this.memory?.bytes();
  }

  async *read(): AsyncGenerator<Uint8Array> {
    if (!this.memory) throw ended();
    yield this.memory.copy();
  }

  commit(key: Key): Promise<CommitOutcome> {
    if (!this.memory || this.committing) return Promise.reject(ended());
    this.committing = this.store(key, this.memory.bytes());
    return this.committing;
  }

  abort(): Promise<void> {
    const { memory, committing = Promise.resolve() } = this;
    this.memory = undefined;
    const release = () => memory?.release();
    return committing.then(release, release); // the rejection belongs to the caller of `commit`
  }
}

function ended(): CaskError {
  return new CaskError("STORAGE_FAILED", "the staged upload was committed or discarded");
}
