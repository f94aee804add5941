import { abortable } from "../../core/async/deadlines.ts";
import { type CaskError, hasCode } from "../../core/errors.ts";
import { BATCH_MAX_BYTES, BATCH_MAX_COUNT } from "../../core/limits.ts";

export const BATCHES_CONCURRENCY = 4;

export interface BatchesOptions<Item, Result> {
  /** Sends items together. Resolves with a result or error for each, or rejects for all. */
  readonly send: (items: readonly Item[]) => Promise<ReadonlyArray<Result | CaskError>>;
  readonly bytesOf: (item: Item) => number;
  /** While batches have at most this many items, as many may run at once. */
  readonly fewCount: number;
  /** Sends at the end of the event loop's turn. The busier this node is, the more items arrive in one turn. */
  readonly waitsForTurn?: boolean;
}

const BATCH_SIZE_DECAY = 0.75;

interface Waiting<Item, Result> {
  readonly item: Item;
  readonly resolve: (result: Result) => void;
  readonly reject: (error: unknown) => void;
  isGivenUp: boolean;
}

/** Combines small requests to one node. If few are running, the next does not wait for them. */
export class Batches<Item, Result> {
  private readonly options: BatchesOptions<Item, Result>;
  private waiting: Waiting<Item, Result>[] = [];
  private waitingBytes = 0;
  private active = 0;
  private isScheduled = false;
  /** A decaying maximum of batch sizes. The last size would mislead: even under load, a round starts with one item. */
  private recentBatchSize = 0;

  constructor(options: BatchesOptions<Item, Result>) {
    this.options = options;
  }

  /** True also after large batches, because their callers are likely to return together. */
  get isBusy(): boolean {
    return this.active > 0 || this.recentBatchSize > 1;
  }

  get waitingCount(): number {
    return this.waiting.length;
  }

  /** Rejects with the error for this item, or with the reason of the signal. */
  add(item: Item, signal?: AbortSignal): Promise<Result> {
    const { promise, resolve, reject } = Promise.withResolvers<Result>();
    const waiting = { item, resolve, reject, isGivenUp: false };
    this.waiting.push(waiting);
    this.waitingBytes += this.options.bytesOf(item);
    this.schedule();
    if (!signal) return promise;
    return abortable(promise, signal).finally(() => {
      waiting.isGivenUp = true; // an item that was not sent yet is dropped
    });
  }

  private schedule(): void {
    if (!this.options.waitsForTurn) this.goOn();
    else if (!this.isScheduled && this.waiting.length > 0) {
      this.isScheduled = true;
      setImmediate(() => this.goOn());
    }
  }

  private goOn(): void {
    this.isScheduled = false;
    while (this.mayGo()) {
      const items = this.take();
      if (items.length === 0) return;
      this.active++;
      this.recentBatchSize = Math.max(items.length, this.recentBatchSize * BATCH_SIZE_DECAY);
      void this.carry(items);
    }
  }

  private mayGo(): boolean {
    if (this.active === 0) return true;
    if (this.active >= BATCHES_CONCURRENCY) return false;
    if (this.waiting.length >= BATCH_MAX_COUNT || this.waitingBytes >= BATCH_MAX_BYTES) return true;
    return this.active < this.options.fewCount && this.recentBatchSize <= this.options.fewCount;
  }

  private async carry(batch: readonly Waiting<Item, Result>[]): Promise<void> {
    const { send } = this.options;
    try {
      const results = await send(batch.map(({ item }) => item));
      for (const [i, { resolve, reject }] of batch.entries()) {
        const result = results[i] as Result | CaskError;
        if (result instanceof Error) reject(result);
        else resolve(result);
      }
    } catch (error) {
      for (const { reject } of batch) reject(error);
      // The node has stopped responding: items in the queue would wait for the same timeout again.
      if (hasCode(error, "PEER_SLOW")) for (const { reject } of this.takeAll()) reject(error);
    } finally {
      this.active--;
      this.schedule();
    }
  }

  private takeAll(): Waiting<Item, Result>[] {
    this.waitingBytes = 0;
    return this.waiting.splice(0);
  }

  private take(): Waiting<Item, Result>[] {
    const { bytesOf } = this.options;
    if (this.waiting.some(({ isGivenUp }) => isGivenUp)) {
      this.waiting = this.waiting.filter((each) => !each.isGivenUp);
      this.waitingBytes = this.waiting.reduce((sum, { item }) => sum + bytesOf(item), 0);
    }
    let count = 0;
    let bytes = 0;
    for (const { item } of this.waiting) {
      const more = bytesOf(item);
      if (count === BATCH_MAX_COUNT || (count > 0 && bytes + more > BATCH_MAX_BYTES)) break;
      bytes += more;
      count++;
    }
    this.waitingBytes -= bytes;
    return this.waiting.splice(0, count);
  }
}
