import { WAIT_MAX_MS } from "../../../core/async/request-limit.ts";
import { formatCount } from "../../../core/format.ts";
import type { Freshness, FreshnessOptions } from "./freshness.ts";
import type { Link } from "./link.ts";

/** How long a starting node waits for a peer that neither answers nor refuses. */
const START_WAIT_MS = 5_000;

/**
 * A node leaves the load balancer once the writes that wait for a backlog begin to fail, however few rows have arrived.
 * It must not leave earlier, because a burst of changes reaches all peers of its writer at once.
 */
const BACKLOG_GRACE_MS = WAIT_MAX_MS;

/** How current this node's metadata is, as far as the node knows. The README of `metadata/` describes each state. */
export type SyncState = "filling" | "incomplete" | "starting" | "catchingUp" | "behind" | "current";

/** What a caller can need of the local metadata, and the states that provide it. */
const STATES_PROVIDING = {
  /** The database may be out of date, but it is not new, lost or restored from a copy. */
  completeCopy: ["starting", "catchingUp", "behind", "current"],
  /** A read barrier would not have to wait for a backlog or for the disk. Otherwise reads go to a peer. */
  barrierReads: ["starting", "current"],
  /** Settings and access keys may be read without a barrier, because their writers wait for this node. */
  localSettings: ["current"],
  /** Clients should use this node. */
  clientService: ["incomplete", "behind", "current"],
} satisfies Record<string, SyncState[]>;

export type Need = keyof typeof STATES_PROVIDING;

export function provides(state: SyncState, need: Need): boolean {
  const states: readonly SyncState[] = STATES_PROVIDING[need];
  return states.includes(state);
}

export interface SyncOptions extends FreshnessOptions {
  readonly freshness: Pick<Freshness, "lacking">;
}

/** Derives the `SyncState`. It sends no request. */
export class Sync {
  private readonly options: SyncOptions;
  private hasStarted = false;

  constructor(options: SyncOptions) {
    this.options = options;
  }

  get state(): SyncState {
    const { members, exchange } = this.options;
    const isHeldUp = this.isStarting() || this.progress !== null;
    if (!members.isComplete) return isHeldUp ? "filling" : "incomplete";
    if (exchange.incoming.mayBeNewer()) return isHeldUp ? "catchingUp" : "behind";
    return isHeldUp ? "starting" : "current";
  }

  provides(need: Need): boolean {
    return provides(this.state, need);
  }

  /** Says how far this node has come with a backlog that holds up its writes, or returns null. */
  get progress(): string | null {
    const { metastore, exchange } = this.options;
    const isOverdue = !this.hasStarted || exchange.incoming.longAnswerAgeMs > BACKLOG_GRACE_MS;
    const progress = metastore.backlog.progress(isOverdue);
    if (!progress) return null;
    const rows = formatCount(progress.rowCount, "row");
    const { appliedShare } = progress;
    const done = appliedShare === null ? `${rows} received` : `${Math.floor(100 * appliedShare)} % of ${rows} applied`;
    return `is fetching metadata: ${done}`;
  }

  /**
   * A start ends when this node has stored what a quorum had. It also ends when all peers have had their chance: after
   * a power cut, one node must be the first, and an orchestrator may start the next only when that one is ready.
   */
  private isStarting(): boolean {
    if (this.hasStarted) return false;
    const { exchange, freshness, members, view } = this.options;
    if (exchange.incoming.hasBacklog) return true;
    if (!members.areKnown && !view().joined) return false; // the start begins when there is somebody to ask
    const isStored = (link: Link) => link.answer !== undefined;
    const isTried = (link: Link) => isStored(link) || link.failure !== undefined || link.unansweredMs > START_WAIT_MS;
    this.hasStarted = exchange.all.every(isTried) || freshness.lacking("quorum", isStored).length === 0;
    return !this.hasStarted;
  }
}
