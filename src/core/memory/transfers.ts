import { type Clock, SystemClock } from "../async/clock.ts";
import { WAIT_MAX_MS } from "../async/request-limit.ts";
import { CaskError } from "../errors.ts";
import { KIB, MIB } from "../limits.ts";
import { type MemorySizes, memorySizes, PROGRAM_BYTES } from "./budget.ts";
import { containerRoomBytes } from "./container.ts";
import { usedBytes } from "./usage.ts";

/** A smaller transfer holds no more memory while it runs than while it waits, so it never waits. */
const LARGE_MIN_BYTES = 64 * KIB + 1;

/** The most that a transfer adds to the memory in use. */
const TRANSFER_BYTES = 3 * MIB;

/** A waiting upload holds the first chunk of its body. */
export const WAITING_PER_SLOT_COUNT = 32;

/** By this time, the buffers of a transfer are part of the measured memory. */
export const MEASURED_AFTER_MS = 500;

/** A transfer that lasts this long has a slow client, and gives up its slot unless the whole container is short of memory. */
export const SLOW_AFTER_MS = 5_000;

/** A waiting download holds only its request, so more of them may wait. */
export const WAITING_DOWNLOADS_MIN_COUNT = 1_024;

export function isLargeTransfer(sizeBytes: number | undefined): boolean {
  return sizeBytes === undefined || sizeBytes >= LARGE_MIN_BYTES;
}

/** Ends a transfer. Further calls have no effect. */
export type EndTransfer = () => void;

export interface TransfersOptions {
  readonly sizes: () => Pick<MemorySizes, "budgetBytes" | "transferCount">;
  readonly usedBytes: () => number;
  readonly containerRoomBytes: () => number;
  readonly clock: Clock;
}

interface Waiting extends PromiseWithResolvers<EndTransfer> {
  readonly untilMs: number;
  readonly isDownload: boolean;
}

/**
 * Lets the large uploads and downloads of clients wait for memory. A fixed number of slots would let a few slow clients
 * block all others. So while transfers wait, the oldest running ones give up their slots as far as memory is really free.
 *
 * Transfers between nodes never wait here. Their sender holds a slot, so two nodes would wait for each other.
 */
export class Transfers {
  private readonly options: TransfersOptions;
  /** The transfers that hold a slot, from the oldest. */
  private readonly running = new Set<{ readonly begunMs: number }>();
  private readonly waiting: Waiting[] = [];
  private isWatching = false;

  constructor(options: TransfersOptions) {
    this.options = options;
  }

  /** Returns null if the caller must `wait`. */
  tryBegin(): EndTransfer | null {
    const { sizes, clock } = this.options;
    if (this.running.size >= sizes().transferCount) return null;
    const transfer = { begunMs: clock.nowMs() };
    this.running.add(transfer);
    return () => {
      this.running.delete(transfer);
      this.admitWaiting();
    };
  }

  /** Rejects with OVERLOADED if the transfer can't begin in time. */
  wait({ isDownload = false } = {}): Promise<EndTransfer> {
    const forUploads = WAITING_PER_SLOT_COUNT * this.options.sizes().transferCount;
    const maxCount = isDownload ? Math.max(forUploads, WAITING_DOWNLOADS_MIN_COUNT) : forUploads;
    const isFull =
      this.waiting.length >= maxCount &&
      this.waiting.filter((each) => each.isDownload === isDownload).length >= maxCount;
    if (isFull) return Promise.reject(outOfMemory());
    const untilMs = this.options.clock.nowMs() + WAIT_MAX_MS;
    const waiting = { ...Promise.withResolvers<EndTransfer>(), untilMs, isDownload };
    this.waiting.push(waiting);
    if (!this.isWatching) this.watch();
    return waiting.promise;
  }

  private admitWaiting(): void {
    while (this.waiting.length > 0) {
      const end = this.tryBegin();
      if (!end) return;
      this.waiting.shift()?.resolve(end);
    }
  }

  private watch(): void {
    const { clock } = this.options;
    this.isWatching = this.waiting.length > 0;
    if (!this.isWatching) return;
    clock.timer(MEASURED_AFTER_MS, () => {
      this.freeSlots();
      this.admitWaiting();
      while (this.waiting[0] && this.waiting[0].untilMs <= clock.nowMs()) this.waiting.shift()?.reject(outOfMemory());
      this.watch();
    });
  }

  private freeSlots(): void {
    const { sizes, clock } = this.options;
    const freeInBudget = sizes().budgetBytes - this.options.usedBytes();
    // `containerRoomBytes` keeps room for half of the program's code. A transfer may take long, so all of it must fit.
    const freeInContainer = this.options.containerRoomBytes() - PROGRAM_BYTES / 2;
    let neededBytes = 0;
    for (const transfer of this.running) {
      const ageMs = clock.nowMs() - transfer.begunMs;
      const freeBytes = ageMs >= SLOW_AFTER_MS ? Math.max(freeInBudget, freeInContainer) : freeInBudget;
      neededBytes += TRANSFER_BYTES;
      if (neededBytes > freeBytes || ageMs < MEASURED_AFTER_MS) return;
      this.running.delete(transfer);
    }
  }
}

function outOfMemory(): CaskError {
  return new CaskError(
    "OVERLOADED",
    "this node has no memory for another large transfer: send fewer at a time, or give it more (CASK_MEMORY)",
  );
}

/** Like the memory itself, it is shared by the whole process. The simulator sets no budget, so nothing waits there. */
export const TRANSFERS = new Transfers({
  sizes: memorySizes,
  usedBytes,
  containerRoomBytes,
  clock: new SystemClock(),
});

/** Runs `work` once there is memory for a transfer of this size. */
export async function asTransfer<T>(sizeBytes: number, work: () => Promise<T>): Promise<T> {
  if (!isLargeTransfer(sizeBytes)) return work();
  const end = TRANSFERS.tryBegin() ?? (await TRANSFERS.wait());
  try {
    return await work();
  } finally {
    end();
  }
}
