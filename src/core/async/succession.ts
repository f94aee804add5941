import type { Clock } from "./clock.ts";

/** The delay before a dead holder is replaced, because a node that has just started may take a running one for dead. */
const DEAD_HOLDER_MS = 2_000;

/** What this node knows about a job. */
export interface JobState {
  readonly self: string;
  /** The UUIDs of the other running nodes that could do the job. */
  readonly peers: readonly string[];
  /** The node that does the job according to its replicated record, or "" if none does. */
  readonly holder: string;
  /** Changes whenever the holder makes progress. Undefined while it reports that it fails. */
  readonly signOfLife: string | number | undefined;
}

/**
 * Chooses the node for a job that one node does for the cluster. The holder stays until it is dead or stalls. Then the
 * others try in the order of their UUIDs. This is no consensus, so the job must tolerate two holders at once.
 */
export class Succession {
  private readonly clock: Clock;
  private readonly stalledMs: number;
  private last: (Pick<JobState, "holder" | "signOfLife"> & { readonly seenMs: number }) | undefined;

  /** Each node gives the one before it `stalledMs` to show a sign of life. */
  constructor(clock: Clock, stalledMs: number) {
    this.clock = clock;
    this.stalledMs = stalledMs;
  }

  /** A holder without work shows no sign of life, and has not stalled. */
  noteIdle(): void {
    this.last = undefined;
  }

  /** Must be called regularly while there is work. */
  isOwnTurn({ self, peers, holder, signOfLife }: JobState): boolean {
    const nowMs = this.clock.nowMs();
    const hasProgressed = signOfLife !== undefined && signOfLife !== this.last?.signOfLife;
    if (this.last?.holder !== holder || hasProgressed) this.last = { holder, signOfLife, seenMs: nowMs };
    if (holder === self) return true;
    const running = [self, ...peers].sort();
    const rank = [...running.filter((uuid) => uuid >= holder), ...running].indexOf(self);
    return nowMs - this.last.seenMs >= rank * this.stalledMs + (holder === "" ? 0 : DEAD_HOLDER_MS);
  }
}
