import type { Clock } from "../../../core/async/clock.ts";
import type { SharedRun } from "../../../core/async/shared-run.ts";
import { RepeatedFetches } from "../protocol/repeated-fetches.ts";
import type { Answers, ChangesRequest, Confirmation, Header, Vector } from "../protocol/replication-protocol.ts";

/** How long after a fetch a node may read its metadata without asking that peer again. 0 disables leases. */
const LEASE_MS = 2_000;

/** The grantor of a lease waits longer than its holder, to allow for clock drift. */
const LEASE_MARGIN = 1.1;

/** A node that answered within this time probably will again. */
const LATELY_MS = 1_200;

/** A node that has left a request unanswered for this time may have failed. */
export const UNRESPONSIVE_MS = 400;

/** A node gets no new lease after a request to it is unanswered for this time. Changes would have to wait for it. */
const NO_LEASE_AFTER_MS = 200;

/** An answer to a fetch, whose rows this node has stored. */
export interface Answer {
  /** `Exchange.turn` when the request was sent. */
  readonly turn: number;
  readonly askedMs: number;
  readonly askedWallMs: number;
  readonly versionVector: Vector;
  readonly hasMetadata: boolean;
  /** Whether the answer counts toward a quorum: the peer has complete metadata and is not a learner. */
  readonly isComplete: boolean;
  readonly hasLease: boolean;
  readonly header: Header;
  /** See `Members.knowsSameAs`. */
  readonly knowsSame: boolean;
}

/** The requests to a node. Callers that arrive during one share the next. */
interface Requests {
  readonly fetch: SharedRun<void>;
  readonly announce: SharedRun<Confirmation>;
  /** Announces this node's rows, and asks the peer to settle them. */
  readonly settle: SharedRun<Confirmation>;
}

/**
 * What this node has learned about one peer since starting, and the leases between the two. `Exchange` writes the
 * public fields as messages come and go. Besides, `Settling` sets `isLate`, and `Delegation` sets `wantsCurrent`.
 *
 * **Leases.** A node that holds a lease from every other voter reads its own table without asking anybody. That is safe
 * because a write is settled only when each peer has confirmed it, or that peer's lease has run out. The two nodes
 * share no clock, so both count to their own disadvantage. The holder counts from when it sent the fetch. The grantor
 * counts from when it answered, which is later, and adds a margin for clocks that run at different rates. So the holder
 * has always stopped using a lease before the grantor stops waiting for it. Leases are not stored, and a process
 * therefore assumes that it has just given one to every peer.
 *
 * **Unresponsive, silent and late** say how far this node gives up on a peer. They only save time: no write skips a
 * lease because of them, and no quorum counts a peer that has not answered.
 *
 * - *Unresponsive* and *silent* measure the same thing, the age of the oldest unanswered request, and end with the next
 *   answer. An unresponsive peer is passed over when a node is chosen for a task. A silent one is not waited for once a
 *   quorum has confirmed.
 * - *Late* is about rows: the peer may answer promptly, but has missed an announcement or is fetching a backlog. It
 *   gets no new lease, so writes stop waiting for it as soon as its last one has run out. This ends only when it
 *   confirms an announcement, which proves that it has caught up.
 */
export class Link {
  readonly uuid: string;
  readonly fetch: Requests["fetch"];
  readonly announce: Requests["announce"];
  readonly settle: Requests["settle"];
  readonly repeatedFetches = new RepeatedFetches();
  /** Makes the next fetch ask the peer to run a read barrier first. */
  wantsCurrent: ChangesRequest["wantsCurrent"];
  /** The turn of the last answer that the peer gave after a read barrier. */
  currentTurn = 0;
  /** The changes that the peer had when it last reported them. */
  versionVector: Vector = {};
  isComplete = false;
  answer: Answer | undefined;
  /** With that answer, the peer has said that it may be an old copy. */
  isInDoubt = false;
  /** The peer missed an announcement. It gets no new lease until it confirms one. */
  isLate = false;
  /** Why the last request failed. */
  failure: string | undefined;
  /** When the peer last answered any request. */
  answeredMs = Number.NEGATIVE_INFINITY;
  /** When the oldest request since the peer's last answer was sent. */
  askedMs: number | undefined;
  /** Which nodes the peer reaches, as it last reported. */
  answers: Answers = {};
  /** The incarnation in the peer's last message. */
  incarnation: string | undefined;
  /** How long the peer took to answer the last request of each kind. */
  readonly tookMs = { fetch: 0, announcement: 0 };
  /** True from the moment a fetch is sent until the end of its answer has arrived. */
  isFetching = false;
  /** This node's `MetadataStore.recordChanges` at the last announcement that the peer has confirmed. */
  confirmedRecordChanges = -1;
  /** When that announcement was sent. The peer has stored all that this node had then. */
  confirmedUntilMs = Number.NEGATIVE_INFINITY;
  private readonly clock: Clock;
  private returnedMs = Number.NEGATIVE_INFINITY;
  private givenMs = Number.NEGATIVE_INFINITY;
  /** The start of an assumed lease: the peer may hold one from an earlier incarnation, or not know this node yet. */
  private assumedMs: number;

  constructor(uuid: string, clock: Clock, { fetch, announce, settle }: Requests) {
    this.uuid = uuid;
    this.clock = clock;
    this.fetch = fetch;
    this.announce = announce;
    this.settle = settle;
    this.assumedMs = clock.nowMs();
  }

  get hasAnsweredLately(): boolean {
    return this.failure === undefined && this.clock.nowMs() < this.answeredMs + LATELY_MS;
  }

  get isUnresponsive(): boolean {
    return this.unansweredMs > UNRESPONSIVE_MS;
  }

  get isSilent(): boolean {
    return this.unansweredMs > LATELY_MS;
  }

  get unansweredMs(): number {
    return this.askedMs === undefined ? 0 : this.clock.nowMs() - this.askedMs;
  }

  /**
   * Must be called before the table is read for the answer. Then each write is either in that answer, or finds the
   * lease and waits for the peer. Returns false if the peer gets none.
   */
  giveLease(): boolean {
    if (this.isLate || this.unansweredMs > NO_LEASE_AFTER_MS || LEASE_MS <= 0) return false;
    this.givenMs = this.clock.nowMs();
    return true;
  }

  /** The peer has said that it is shutting down, and serves no more reads under its lease. */
  takeLeaseBack(): void {
    this.givenMs = Number.NEGATIVE_INFINITY;
    this.assumedMs = Number.NEGATIVE_INFINITY;
  }

  /** Gives up the lease from the peer, and any that is still on its way. */
  returnLease(): void {
    this.returnedMs = this.clock.nowMs();
  }

  /**
   * The peer has returned its lease in answer to a request sent at `sentMs`. One that it got since then stays valid.
   */
  noteLeaseReturned(sentMs: number): void {
    if (this.givenMs < sentMs) this.givenMs = Number.NEGATIVE_INFINITY;
  }

  /**
   * Shortens the assumed lease, so that writes don't wait for a peer that has just joined. Called when the peer fetches
   * while its metadata is incomplete. In that state it serves no reads under a lease, and since it now knows this node,
   * it will need one from `giveLease` before it does. What remains is a lease that this node gave in its previous
   * process, so no later than `startedMs`.
   */
  noteNewcomer(startedMs: number): void {
    this.assumedMs = Math.min(this.assumedMs, startedMs);
  }

  /** Until this time, the peer may serve reads without asking this node. */
  get givenUntilMs(): number {
    return Math.max(this.givenMs, this.assumedMs) + LEASE_MS * LEASE_MARGIN;
  }

  /**
   * Whether this node holds a lease from the peer. A lease vouches only for what the peer knows, so it counts only if
   * the peer has complete metadata and the same members. The monotonic clock may stand still while a machine is
   * suspended, and the wall clock may be set back, so the lease ends as soon as either says so.
   */
  get isLeased(): boolean {
    const { answer, clock } = this;
    if (!answer?.hasLease || !answer.isComplete || !answer.knowsSame) return false;
    if (answer.askedMs <= this.returnedMs) return false;
    return clock.nowMs() < answer.askedMs + LEASE_MS && clock.wallMs() < answer.askedWallMs + LEASE_MS;
  }
}

/** Returns the changes that a node had when it gave this answer, if the answer counts. */
export function confirmedBy(answer: Link["answer"]): Vector {
  return answer?.hasMetadata && answer.knowsSame ? answer.versionVector : {};
}
