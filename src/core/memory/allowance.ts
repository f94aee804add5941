import type { Clock } from "../async/clock.ts";
import { WAIT_MAX_MS } from "../async/request-limit.ts";
import { CaskError } from "../errors.ts";
import { InFlight } from "./in-flight.ts";

/** A client may pause its request for this long, or take this long to read its response, even if others wait. */
export const GRACE_MS = 2_000;

/** The same for a client that keeps sending. It is short enough for those that wait to get their turn. */
export const SENDING_GRACE_MS = WAIT_MAX_MS / 2;

/** While requests wait, they look this often for holders whose grace has ended. */
export const LOOK_EVERY_MS = 250;

/** What a request needs of an allowance. */
export interface Claim {
  readonly bytes: number;
  /** Whether the request can't go on until its client sends or reads more. */
  waitsForClient(): boolean;
  /** When the client last sent a part of its body. */
  lastSentMs?(): number | undefined;
  /** Ends the request, because its client is too slow. Its memory counts as free at once. */
  cancel(): void;
}

/** Gives the memory back. Further calls have no effect. */
export type Release = () => void;

export interface Turn {
  /** Rejects with OVERLOADED if the queue is full, if the wait is too long, or after `leave`. */
  readonly granted: Promise<Release>;
  /** Has no effect once the claim is granted. */
  leave(): void;
}

export interface AllowanceOptions {
  readonly maxBytes: () => number;
  /** While this holds, claims are granted one at a time. */
  readonly isShort: () => boolean;
  readonly clock: Clock;
}

interface Holder {
  readonly claim: Claim;
  readonly sinceMs: number;
  readonly release: Release;
}

interface Waiter extends PromiseWithResolvers<Release> {
  readonly claim: Claim;
  readonly sinceMs: number;
  readonly heldBytes: number;
}

/**
 * A part of the memory budget that requests share. It admits claims for as long as it is not used up, so the last one
 * may overdraw it, and even a claim that is larger than the whole allowance gets its turn. Further claims wait in the
 * order of their arrival.
 *
 * A client could keep its memory for ever by sending or reading slowly. So when a claim does not fit, holders that wait
 * for their clients are canceled. They first get a grace period: without it, each new request of a flood would cancel
 * one that is about to finish, and none would succeed.
 */
export class Allowance {
  private readonly options: AllowanceOptions;
  private readonly holders = new InFlight<Holder>();
  private readonly waiters: Waiter[] = [];
  private usedBytes = 0;
  /** What the waiting requests hold meanwhile. It has the same limit. */
  private waitingBytes = 0;
  private isWatching = false;

  constructor(options: AllowanceOptions) {
    this.options = options;
  }

  /** Returns null if the caller must `wait`, or do without. */
  tryTake(claim: Claim): Release | null {
    if (this.waiters.length > 0) return null;
    if (this.isUsedUp()) this.cancelSlow();
    return this.isUsedUp() ? null : this.grant(claim);
  }

  /** `heldBytes` is the memory that the request already has, and keeps while it waits. */
  wait(claim: Claim, heldBytes: number): Turn {
    if (this.waitingBytes >= this.options.maxBytes())
      return { granted: Promise.reject(noMemory()), leave: () => undefined };
    const waiter: Waiter = {
      ...Promise.withResolvers<Release>(),
      claim,
      heldBytes,
      sinceMs: this.options.clock.nowMs(),
    };
    this.waiters.push(waiter);
    this.waitingBytes += heldBytes;
    if (!this.isWatching) this.watch();
    return { granted: waiter.promise, leave: () => this.refuse(waiter) };
  }

  private isUsedUp(): boolean {
    const { maxBytes, isShort } = this.options;
    return this.usedBytes >= maxBytes() || (this.usedBytes > 0 && isShort());
  }

  /** Charges memory that is already in use, even if the allowance is used up. */
  grant(claim: Claim): Release {
    let isHeld = true;
    const release = () => {
      if (!isHeld) return;
      isHeld = false;
      remove();
      this.usedBytes -= claim.bytes;
      this.serveQueue();
    };
    const remove = this.holders.add({ claim, release, sinceMs: this.options.clock.nowMs() });
    this.usedBytes += claim.bytes;
    return release;
  }

  /** Begins with the largest holders, so that as few clients as possible lose their request. */
  private cancelSlow(): void {
    const nowMs = this.options.clock.nowMs();
    const slow = this.holders.items().filter((holder) => graceEndOf(holder) <= nowMs && holder.claim.waitsForClient());
    slow.sort((a, b) => b.claim.bytes - a.claim.bytes);
    for (const { claim, release } of slow) {
      if (!this.isUsedUp() && this.waiters.length === 0) return;
      release();
      claim.cancel();
    }
  }

  private serveQueue(): void {
    while (this.waiters[0] && !this.isUsedUp()) {
      const waiter = this.waiters[0];
      this.leaveQueue(waiter);
      waiter.resolve(this.grant(waiter.claim));
    }
  }

  private refuse(waiter: Waiter): void {
    this.leaveQueue(waiter);
    waiter.reject(noMemory());
  }

  private leaveQueue(waiter: Waiter): void {
    const at = this.waiters.indexOf(waiter);
    if (at < 0) return;
    this.waiters.splice(at, 1);
    this.waitingBytes -= waiter.heldBytes;
  }

  private watch(): void {
    this.isWatching = this.waiters.length > 0;
    if (!this.isWatching) return;
    this.options.clock.timer(LOOK_EVERY_MS, () => {
      this.serveQueue();
      if (this.waiters.length > 0) this.cancelSlow();
      const overdueMs = this.options.clock.nowMs() - WAIT_MAX_MS;
      while (this.waiters[0] && this.waiters[0].sinceMs <= overdueMs) this.refuse(this.waiters[0]);
      this.watch();
    });
  }
}

function graceEndOf({ claim, sinceMs }: Holder): number {
  return Math.min((claim.lastSentMs?.() ?? sinceMs) + GRACE_MS, sinceMs + SENDING_GRACE_MS);
}

export function noMemory(): CaskError {
  return new CaskError(
    "OVERLOADED",
    "this node has no memory for another such request: send fewer at a time, or give it more (CASK_MEMORY)",
  );
}
