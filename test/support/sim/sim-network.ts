import { CaskError } from "../../../src/core/errors.ts";
import type { Key } from "../../../src/core/key.ts";
import type { Random } from "../../../src/core/random.ts";
import type { SimTime } from "./sim-clock.ts";

/** How long a caller waits for a response. */
const NO_ANSWER_MS = 3_000;

export interface Faults {
  /** The probability that a message is lost. */
  loss: number;
  duplication: number;
  /** The maximum delay of a slow message. */
  slowMs: number;
  /** The probability that a body ends early. */
  cut: number;
  /** The probability that one bit of a body changes. */
  flip: number;
  /** How long it takes to send one version of a file to a node that fetches changes. */
  versionMs: number;
}

export const NO_FAULTS: Faults = { loss: 0, duplication: 0, slowMs: 0, cut: 0, flip: 0, versionMs: 0 };

export interface Reached {
  /** Returns whether the process for which the message was meant still runs. */
  isAlive(): boolean;
  /** Calls `then` now, or when the process is no longer suspended. */
  whenAwake(then: () => void): void;
}

export interface CallEnds {
  readonly from: string;
  readonly to: string;
  readonly caller: Reached;
  readonly target: Reached;
  /** The timeout. Default: `NO_ANSWER_MS`. */
  readonly patienceMs?: number;
}

/**
 * Messages between processes. They can be delayed, lost, repeated, reordered, or blocked in one
 * direction. Messages to an ended process are lost.
 */
export class SimNetwork {
  readonly faults: Faults = { ...NO_FAULTS };
  readonly counts = { messages: 0, lost: 0, duplicated: 0, blocked: 0, cut: 0, late: 0, flipped: 0 };
  private readonly time: SimTime;
  private readonly random: Random;
  private readonly blocked = new Set<string>();
  private lastTroubleMs = Number.NEGATIVE_INFINITY;
  /** How often links were blocked or repaired. */
  linkChanges = 0;
  /** How long a replica takes on a link, beyond the usual delay. */
  replicaMs: (from: string, to: string) => number = () => 0;
  /** How long every message takes on a link, beyond the usual delay. */
  latencyMs: (from: string, to: string) => number = () => 0;
  /** How long each metadata row takes on a link when a node fetches changes. The answer arrives part by part. */
  rowMs: (from: string, to: string) => number = () => 0;
  /** Called when a node begins to send a replica. */
  onReplica: (key: Key, to: string) => void = () => undefined;

  constructor(time: SimTime, random: Random) {
    this.time = time;
    this.random = random;
  }

  /** When a link was last blocked, or a message was last lost or late. */
  get troubledMs(): number {
    return this.blocked.size > 0 ? this.time.nowMs : this.lastTroubleMs;
  }

  block(from: string, to: string): void {
    this.linkChanges++;
    this.blocked.add(`${from} > ${to}`);
  }

  healLinks(): void {
    this.lastTroubleMs = this.troubledMs;
    this.linkChanges++;
    this.blocked.clear();
  }

  isOpen(from: string, to: string): boolean {
    return !this.blocked.has(`${from} > ${to}`);
  }

  /** Sends a request. Rejects with PEER_FAILED or PEER_SLOW, or with the error of `serve`. */
  call<T>(ends: CallEnds, serve: () => Promise<T>, signal?: AbortSignal): Promise<T> {
    const { caller, target: to } = ends;
    const link = { from: ends.from, to: ends.to };
    return new Promise<T>((resolve, reject) => {
      if (signal?.aborted) return reject(signal.reason);
      // An ended process receives no result. A suspended one receives it when it continues.
      const settle = (then: () => void) => {
        if (!caller.isAlive()) return;
        cancel();
        signal?.removeEventListener("abort", onAbort);
        caller.whenAwake(then);
      };
      const slow = () => settle(() => reject(new CaskError("PEER_SLOW", `${link.to} made no progress`)));
      const cancel = this.time.at(this.time.nowMs + (ends.patienceMs ?? NO_ANSWER_MS), slow);
      const onAbort = () => settle(() => reject(signal?.reason));
      signal?.addEventListener("abort", onAbort, { once: true });
      const arrive = () => {
        if (!to.isAlive()) {
          this.back(link, () => settle(() => reject(new CaskError("PEER_FAILED", `${link.to} refuses connections`))));
          return;
        }
        to.whenAwake(() => {
          if (!to.isAlive()) return;
          serve().then(
            (result) => to.isAlive() && this.back(link, () => settle(() => resolve(result))),
            (error: unknown) => to.isAlive() && this.back(link, () => settle(() => reject(error))),
          );
        });
      };
      this.send(link.from, link.to, arrive);
    });
  }

  /** Resolves when a part of a long body has arrived. An ended process never receives it. */
  transfer(caller: Reached, ms: number): Promise<void> {
    return new Promise((resolve) => {
      this.time.at(this.time.nowMs + ms, () => caller.isAlive() && caller.whenAwake(resolve));
    });
  }

  /** Returns whether this body ends early. */
  cuts(): boolean {
    const cut = this.random.next() < this.faults.cut;
    if (cut) this.lastTroubleMs = this.time.nowMs;
    if (cut) this.counts.cut++;
    return cut;
  }

  /** Returns a body as it arrives, perhaps with a changed bit. */
  arrived(bytes: Buffer): Buffer {
    if (bytes.length === 0 || this.random.next() >= this.faults.flip) return bytes;
    this.counts.flipped++;
    const wrong = Buffer.from(bytes);
    const at = Math.floor(this.random.next() * wrong.length);
    wrong[at] = (wrong[at] as number) ^ 4;
    return wrong;
  }

  private back({ from, to }: { from: string; to: string }, then: () => void): void {
    this.send(to, from, then);
  }

  private send(from: string, to: string, arrive: () => void): void {
    this.counts.messages++;
    if (!this.isOpen(from, to)) {
      this.lastTroubleMs = this.time.nowMs;
      this.counts.blocked++;
      return;
    }
    if (this.random.next() < this.faults.loss) {
      this.lastTroubleMs = this.time.nowMs;
      this.counts.lost++;
      return;
    }
    this.time.at(this.time.nowMs + this.latencyMs(from, to) + this.delayMs(), arrive);
    if (this.random.next() < this.faults.duplication) {
      this.counts.duplicated++;
      this.time.at(this.time.nowMs + this.latencyMs(from, to) + this.delayMs(), arrive);
    }
  }

  private delayMs(): number {
    if (this.faults.slowMs > 0 && this.random.next() < 0.02) {
      this.counts.late++;
      this.lastTroubleMs = this.time.nowMs + this.faults.slowMs;
      return this.random.next() * this.faults.slowMs;
    }
    return 0.2 + this.random.next() * 2;
  }
}
