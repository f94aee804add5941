import type { MetadataServices } from "../metadata/replication/replicator.ts";
import type { Progress } from "../metadata/store/events/queues.ts";

/**
 * A sender that reports nothing for this long is replaced. The time exceeds an attempt plus the longest pause after it.
 */
const STALLED_MS = 30_000;

/** The delay before a dead sender is replaced, because a node that has just started may take a running one for dead. */
const DEAD_SENDER_MS = 2_000;

type SenderElectionOptions = Pick<MetadataServices, "replicator" | "view" | "clock">;

/**
 * Decides whether this node sends a queue. The sender stays until it is dead, or reports nothing for a while: it may
 * lack the target, or not reach it. Then the next voter by UUID takes over. If two nodes send, events are only repeated.
 */
export class SenderElection {
  private readonly options: SenderElectionOptions;
  private last: { readonly text: string; readonly sinceMs: number } | undefined;

  constructor(options: SenderElectionOptions) {
    this.options = options;
  }

  noteIdle(): void {
    this.last = undefined;
  }

  /** Whether this node is the sender. Call it regularly while the queue has a backlog. */
  isMine({ sender = "", cursor, failure, heartbeat }: Progress): boolean {
    const { replicator, view, clock } = this.options;
    if (replicator.isLearner) return false; // a learner receives changes seconds after the voters
    const { self } = view();
    const text = JSON.stringify([sender, cursor, failure, heartbeat]);
    const nowMs = clock.nowMs();
    if (this.last?.text !== text) this.last = { text, sinceMs: nowMs };
    if (sender === self) return true;
    const peers = replicator.exchange.all.flatMap(({ uuid }) => (view().node(uuid)?.live ? uuid : []));
    const running = [self, ...peers].sort();
    const rank = [...running.filter((uuid) => uuid >= sender), ...running].indexOf(self);
    return nowMs - this.last.sinceMs >= rank * STALLED_MS + (sender === "" ? 0 : DEAD_SENDER_MS);
  }
}
