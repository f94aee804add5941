import { CaskError } from "../../../core/errors.ts";
import type { Key } from "../../../core/key.ts";
import { KIB } from "../../../core/limits.ts";
import { inOwnMemory } from "../../../core/memory/buffer-pool.ts";
import type { ByteBudget } from "../../../core/memory/byte-budget.ts";
import type { CommitOutcome, FilledStage } from "../backend.ts";

/** The least that any stage is charged, because a tiny blob that waits also holds promises and locks. */
const CHARGED_MIN_BYTES = 4 * KIB;

type Commit = (key: Key, bytes: Uint8Array) => Promise<CommitOutcome>;

/**
 * A stage that is nothing but the bytes of a small blob, which are copied only if they are pooled or a slice. They
 * count towards the memory of stages until their write has ended, because a segment that hangs keeps them after their
 * request has failed.
 */
export class AdoptedBytes implements FilledStage {
  readonly sizeBytes: number;
  /** Undefined after `abort`. */
  private bytes: Uint8Array | undefined;
  private readonly budget: ByteBudget;
  private readonly store: Commit;
  private committing: Promise<CommitOutcome> | undefined;

  private constructor(bytes: Uint8Array, budget: ByteBudget, store: Commit) {
    this.sizeBytes = bytes.length;
    this.bytes = inOwnMemory(bytes);
    this.budget = budget;
    this.store = store;
  }

  /** Returns null if the budget is used up. */
  static tryAdopt(bytes: Uint8Array, budget: ByteBudget, store: Commit): AdoptedBytes | null {
    return budget.tryTake(chargeFor(bytes.length)) ? new AdoptedBytes(bytes, budget, store) : null;
  }

  inMemory(): Uint8Array | undefined {
    return this.bytes;
  }

  async *read(): AsyncGenerator<Uint8Array> {
    yield this.held();
  }

  async commit(key: Key): Promise<CommitOutcome> {
    if (this.committing) throw ended();
    this.committing = this.store(key, this.held());
    return this.committing;
  }

  async abort(): Promise<void> {
    if (!this.bytes) return;
    this.bytes = undefined;
    await this.committing?.catch(() => undefined); // the rejection belongs to the caller of `commit`
    this.budget.give(chargeFor(this.sizeBytes));
  }

  private held(): Uint8Array {
    if (!this.bytes) throw ended();
    return this.bytes;
  }
}

function ended(): CaskError {
  return new CaskError("STORAGE_FAILED", "the staged upload was committed or discarded");
}

function chargeFor(sizeBytes: number): number {
  return Math.max(sizeBytes, CHARGED_MIN_BYTES);
}
