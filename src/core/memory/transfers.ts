import { type Clock, SystemClock } from "../async/clock.ts";
import { WAIT_MAX_MS } from "../async/request-limit.ts";
import { CaskError } from "../errors.ts";
import { KIB, MIB } from "../limits.ts";
import { type MemorySizes, memorySizes, PROGRAM_BYTES } from "./budget.ts";
import { containerRoomBytes } from "./container.ts";
import { InFlight } from "./in-flight.ts";
import { usedBytes } from "./usage.ts";

/** A smaller transfer holds no more memory while it runs than while it waits, so it never waits. */
const LARGE_MIN_BYTES = 64 * KIB + 1;

/** At its peak, a transfer holds three buffers, which are no larger than its content or than 1 MiB. */
const PEAK_BUFFER_COUNT = 3;
const BUFFER_MAX_BYTES = MIB;

/** The connection, the request and a few small chunks of a transfer that goes at its client's pace. */
const STREAM_BYTES = 256 * KIB;

/** A measurement reads several files, so it is used for this time. */
export const MEASURE_EVERY_MS = 50;

/** By this time, a transfer that goes at its client's pace has its buffers, so they are part of the measured memory. */
export const MEASURED_AFTER_MS = 500;

/** A transfer that lasts this long keeps no others waiting unless the whole container is short of memory. */
export const SLOW_AFTER_MS = 5_000;

/** A transfer waits no longer than this for its turn while memory is free. */
export const TURN_MAX_MS = 1_000;

/** A waiting download holds only its request, so more of them may wait. */
export const WAITING_DOWNLOADS_MIN_COUNT = 1_024;

export function isLargeTransfer(sizeBytes: number | undefined): boolean {
  return sizeBytes === undefined || sizeBytes >= LARGE_MIN_BYTES;
}

export interface Transfer {
  /** A copy counts as an upload. */
  readonly direction: "upload" | "download";
  /** Without it, the transfer is charged for buffers of the full size. */
  readonly sizeBytes?: number | undefined;
  /**
   * While the client sets the pace, returns the bytes that are buffered for it. Returns null while the node opens,
   * copies or replicates the content.
   */
  bufferedBytes(): number | null;
}

/** Ends a transfer. Further calls have no effect. */
export type EndTransfer = () => void;

export interface TransfersOptions {
  readonly sizes: () => Pick<MemorySizes, "budgetBytes" | "transferBytes" | "waitingUploadCount">;
  readonly usedBytes: () => number;
  readonly containerRoomBytes: () => number;
  readonly clock: Clock;
}

interface Running {
  readonly transfer: Transfer;
  readonly begunMs: number;
  /** Whether the last measurement included its buffers. Otherwise, its peak is deducted from the free memory. */
  isMeasured: boolean;
}

interface Waiting extends PromiseWithResolvers<EndTransfer> {
  readonly transfer: Transfer;
  readonly sinceMs: number;
}

/**
 * Lets the large uploads and downloads of clients wait for memory, in the order of their arrival. A transfer is charged
 * for its peak at first, and then for the bytes that it holds, so that slow clients cost little (decision 126).
 *
 * Transfers between nodes never wait here. Their sender is charged already, so two nodes would wait for each other.
 */
export class Transfers {
  readonly waitingCounts = { upload: 0, download: 0 };
  refusedCount = 0;
  /**
   * The part of the container's free memory that transfers may use when this node has used up its share of the budget.
   */
  borrowableFraction = 0;
  private readonly options: TransfersOptions;
  private readonly running = new InFlight<Running>();
  private readonly waiting: Waiting[] = [];
  /** The sum of the peaks of all running transfers. */
  private peakBytes = 0;
  /** What the last measurement has left for further transfers. */
  private roomBytes = 0;
  private measuredMs = Number.NEGATIVE_INFINITY;
  private isWatching = false;

  constructor(options: TransfersOptions) {
    this.options = options;
  }

  /** Returns null if the caller must `wait`. */
  tryBegin(transfer: Transfer): EndTransfer | null {
    return this.waiting.length === 0 && this.hasRoomFor(transfer) ? this.begin(transfer) : null;
  }

  /** Rejects with OVERLOADED if the transfer can't begin in time. */
  wait(transfer: Transfer): Promise<EndTransfer> {
    const { direction } = transfer;
    const forUploads = this.options.sizes().waitingUploadCount;
    const maxCount = direction === "download" ? Math.max(forUploads, WAITING_DOWNLOADS_MIN_COUNT) : forUploads;
    if (this.waitingCounts[direction] >= maxCount) return Promise.reject(this.refuse());
    const sinceMs = this.options.clock.nowMs();
    const waiting = { ...Promise.withResolvers<EndTransfer>(), sinceMs, transfer };
    this.waiting.push(waiting);
    this.waitingCounts[direction]++;
    if (!this.isWatching) this.watch();
    return waiting.promise;
  }

  private begin(transfer: Transfer): EndTransfer {
    const bytes = peakBytesOf(transfer);
    const running = { transfer, begunMs: this.options.clock.nowMs(), isMeasured: false };
    const remove = this.running.add(running);
    this.peakBytes += bytes;
    this.roomBytes -= bytes;
    let hasEnded = false;
    return () => {
      if (hasEnded) return;
      hasEnded = true;
      remove();
      this.peakBytes -= bytes;
      if (!running.isMeasured) this.roomBytes += bytes;
      this.serveQueue();
    };
  }

  private hasRoomFor(transfer: Transfer): boolean {
    const { sizes, clock } = this.options;
    const bytes = peakBytesOf(transfer);
    if (this.peakBytes + bytes <= sizes().transferBytes) return true;
    if (clock.nowMs() >= this.measuredMs + MEASURE_EVERY_MS) {
      this.measuredMs = clock.nowMs();
      this.roomBytes = this.measureRoom();
    }
    return bytes <= this.roomBytes;
  }

  private measureRoom(): number {
    const { budgetBytes, transferBytes } = this.options.sizes();
    const { unmeasuredBytes, heldBytes, heldBySlowBytes } = this.updateCharges();
    const freeInContainer = this.options.containerRoomBytes();
    const freeInBudget = budgetBytes - this.options.usedBytes();
    // The allowance holds even if the budget looks used up, because malloc keeps what earlier transfers have freed.
    const freeInAllowance = transferBytes - heldBytes;
    const withinAllowance = Math.min(freeInAllowance, freeInContainer);
    // `containerRoomBytes` keeps room for half of the program's code. To go beyond the allowance, all of it must fit.
    const spareInContainer = freeInContainer - PROGRAM_BYTES / 2;
    const borrowable = Number.isFinite(spareInContainer) ? this.borrowableFraction * spareInContainer : 0;
    const permitted = Math.max(freeInBudget, borrowable, freeInAllowance + heldBySlowBytes);
    const beyondAllowance = Math.min(permitted, spareInContainer);
    const freeBytes = Math.max(withinAllowance, beyondAllowance);
    return Math.min(freeBytes, this.windowBytes(unmeasuredBytes)) - unmeasuredBytes;
  }

  /**
   * Limits the peaks of the unmeasured transfers. Fast ones take turns within the allowance, because more at a time
   * would exhaust the buffer pools, which costs CPU time. As in TCP's slow start, each one that proves to last widens
   * the window.
   */
  private windowBytes(unmeasuredBytes: number): number {
    const [oldest] = this.waiting;
    if (oldest && oldest.sinceMs + TURN_MAX_MS <= this.measuredMs) return Number.POSITIVE_INFINITY;
    const measuredPeakBytes = this.peakBytes - unmeasuredBytes;
    return this.options.sizes().transferBytes + measuredPeakBytes;
  }

  /** Decides which transfers a measurement includes now. Adds up what those hold, and the peaks of the others. */
  private updateCharges() {
    const charges = { unmeasuredBytes: 0, heldBytes: 0, heldBySlowBytes: 0 };
    for (const running of this.running.items()) {
      const ageMs = this.measuredMs - running.begunMs;
      const isSlow = ageMs >= SLOW_AFTER_MS;
      const peakBytes = peakBytesOf(running.transfer);
      const bufferedBytes = running.transfer.bufferedBytes();
      const heldBytes = bufferedBytes === null ? peakBytes : Math.min(peakBytes, STREAM_BYTES + bufferedBytes);
      running.isMeasured = isSlow || (bufferedBytes !== null && ageMs >= MEASURED_AFTER_MS);
      if (running.isMeasured) charges.heldBytes += heldBytes;
      else charges.unmeasuredBytes += peakBytes;
      if (isSlow) charges.heldBySlowBytes += heldBytes;
    }
    return charges;
  }

  private serveQueue(): void {
    while (this.waiting[0]) {
      const { transfer, sinceMs, resolve, reject } = this.waiting[0];
      if (this.hasRoomFor(transfer)) resolve(this.begin(transfer));
      else if (sinceMs + WAIT_MAX_MS <= this.options.clock.nowMs()) reject(this.refuse());
      else return;
      this.waiting.shift();
      this.waitingCounts[transfer.direction]--;
    }
  }

  private watch(): void {
    this.isWatching = this.waiting.length > 0;
    if (!this.isWatching) return;
    this.options.clock.timer(MEASURE_EVERY_MS, () => {
      this.serveQueue();
      this.watch();
    });
  }

  private refuse(): CaskError {
    this.refusedCount++;
    return new CaskError(
      "OVERLOADED",
      "this node has no memory for another large transfer: send fewer at a time, or give it more (CASK_MEMORY)",
    );
  }
}

function peakBytesOf({ sizeBytes = BUFFER_MAX_BYTES }: Transfer): number {
  return PEAK_BUFFER_COUNT * Math.min(sizeBytes, BUFFER_MAX_BYTES);
}

/** Like the memory itself, it is shared by the whole process. The simulator sets no budget, so nothing waits there. */
export const TRANSFERS = new Transfers({
  sizes: memorySizes,
  usedBytes,
  containerRoomBytes,
  clock: new SystemClock(),
});

/** Runs `work` once there is memory for a copy of this size. */
export async function asTransfer<T>(sizeBytes: number, work: () => Promise<T>): Promise<T> {
  if (!isLargeTransfer(sizeBytes)) return work();
  const transfer: Transfer = { direction: "upload", sizeBytes, bufferedBytes: () => null };
  const end = TRANSFERS.tryBegin(transfer) ?? (await TRANSFERS.wait(transfer));
  try {
    return await work();
  } finally {
    end();
  }
}
