import type { Clock } from "../../core/async/clock.ts";
import { type CaskError, hasCode } from "../../core/errors.ts";
import { BATCH_MAX_BYTES, BATCH_MAX_COUNT } from "../../core/limits.ts";

export interface Batch<Item> {
  readonly sizeBytes: number;
  /** Aborted once all callers have given up. */
  readonly signal: AbortSignal;
  /**
   * Returns the items whose callers still wait, which may be none. A caller that has given up may have freed its item,
   * so they must be encoded at once.
   */
  readonly take: () => readonly Item[];
}

export interface BatchesOptions<Item, Result> {
  /** Sends items together. Resolves with a result or error for each that it has taken, or rejects for all. */
  readonly send: (batch: Batch<Item>) => Promise<ReadonlyArray<Result | CaskError>>;
  readonly bytesOf: (item: Item) => number;
  /** While batches have at most this many items, as many may run at once. */
  readonly fewCount: number;
  /** So many batches may run at once if they are full, or have waited too long. */
  readonly concurrency: number;
  /** Whether the node has stopped responding. Otherwise a batch that times out had a bad connection. */
  readonly isSilent: () => boolean;
  /** Sends at the end of the event loop's turn. The busier this node is, the more items arrive in one turn. */
  readonly waitsForTurn?: boolean;
  /** Limits the wait for a running batch, whose node may be far away, or whose connection may be broken. */
  readonly waitLimit?: { readonly clock: Clock; readonly ms: number };
}

const BATCH_SIZE_DECAY = 0.75;

interface Waiting<Item, Result> {
  readonly item: Item;
  readonly signal: AbortSignal | undefined;
  readonly resolve: (result: Result) => void;
  readonly reject: (error: unknown) => void;
  readonly onAbort: () => void;
  /** Set once the item is in a batch. */
  running?: { readonly batch: readonly Waiting<Item, Result>[]; readonly unwanted: AbortController };
}

/** Combines small requests to one node. If few are running, the next does not wait for them. */
export class Batches<Item, Result> {
  private readonly options: BatchesOptions<Item, Result>;
  private waiting: Waiting<Item, Result>[] = [];
  private waitingBytes = 0;
  private active = 0;
  private isScheduled = false;
  /** Set from when items begin to wait for a running batch until the next one is sent. */
  private cancelWaitLimit: (() => void) | undefined;
  private isOverdue = false;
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

  /** Rejects with the error for this item, or with the reason of the signal. It is then not sent any more. */
  add(item: Item, signal?: AbortSignal): Promise<Result> {
    if (signal?.aborted) return Promise.reject(signal.reason);
    const { promise, resolve, reject } = Promise.withResolvers<Result>();
    const onAbort = () => {
      reject(signal?.reason);
      if (!waiting.running?.batch.some(isWanted)) waiting.running?.unwanted.abort();
    };
    const waiting: Waiting<Item, Result> = { item, signal, resolve, reject, onAbort };
    signal?.addEventListener("abort", onAbort);
    this.waiting.push(waiting);
    this.waitingBytes += this.options.bytesOf(item);
    this.schedule();
    return promise;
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
    while (this.waiting.length > 0 && this.mayGo()) {
      this.endWait();
      const batch = this.takeBatch();
      if (batch.length === 0) return;
      this.active++;
      this.recentBatchSize = Math.max(batch.length, this.recentBatchSize * BATCH_SIZE_DECAY);
      void this.carry(batch);
    }
    if (this.waiting.length > 0) this.limitWait();
  }

  private mayGo(): boolean {
    const { concurrency, fewCount } = this.options;
    if (this.active === 0) return true;
    if (this.active >= concurrency) return false;
    if (this.isOverdue || this.waiting.length >= BATCH_MAX_COUNT || this.waitingBytes >= BATCH_MAX_BYTES) return true;
    return this.active < fewCount && this.recentBatchSize <= fewCount;
  }

  private limitWait(): void {
    const { waitLimit } = this.options;
    this.cancelWaitLimit ??= waitLimit?.clock.timer(waitLimit.ms, () => {
      this.isOverdue = true;
      this.goOn();
    });
  }

  private endWait(): void {
    this.cancelWaitLimit?.();
    this.cancelWaitLimit = undefined;
    this.isOverdue = false;
  }

  private async carry(batch: readonly Waiting<Item, Result>[]): Promise<void> {
    let taken = batch;
    const take = () => {
      taken = batch.filter(isWanted);
      return taken.map(({ item }) => item);
    };
    const unwanted = new AbortController();
    const running = { batch, unwanted };
    for (const each of batch) each.running = running;
    try {
      const results = await this.options.send({ sizeBytes: this.bytesIn(batch), signal: unwanted.signal, take });
      for (const [i, { resolve, reject }] of taken.entries()) {
        const result = results[i] as Result | CaskError;
        if (result instanceof Error) reject(result);
        else resolve(result);
      }
    } catch (error) {
      for (const { reject } of batch) reject(error);
      // The items in the queue would wait for the same timeout again.
      if (hasCode(error, "PEER_SLOW") && this.options.isSilent()) this.rejectWaiting(error);
    } finally {
      for (const each of batch) detach(each);
      this.active--;
      this.schedule();
    }
  }

  private rejectWaiting(error: unknown): void {
    this.waitingBytes = 0;
    this.endWait();
    for (const each of this.waiting.splice(0)) {
      detach(each);
      each.reject(error);
    }
  }

  private takeBatch(): Waiting<Item, Result>[] {
    const { bytesOf } = this.options;
    if (!this.waiting.every(isWanted)) this.waiting = this.waiting.filter(isWanted);
    let count = 0;
    let bytes = 0;
    for (const { item } of this.waiting) {
      const more = bytesOf(item);
      if (count === BATCH_MAX_COUNT || (count > 0 && bytes + more > BATCH_MAX_BYTES)) break;
      bytes += more;
      count++;
    }
    const batch = this.waiting.splice(0, count);
    this.waitingBytes = this.bytesIn(this.waiting);
    return batch;
  }

  private bytesIn(items: readonly Waiting<Item, Result>[]): number {
    return items.reduce((sum, { item }) => sum + this.options.bytesOf(item), 0);
  }
}

function isWanted({ signal }: { readonly signal: AbortSignal | undefined }): boolean {
  return !signal?.aborted;
}

/** A long-lived signal would collect the listeners. */
function detach<Item, Result>({ signal, onAbort }: Waiting<Item, Result>): void {
  signal?.removeEventListener("abort", onAbort);
}
