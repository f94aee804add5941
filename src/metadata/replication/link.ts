import type { Clock } from "../../core/async/clock.ts";
import type { SharedRun } from "../../core/async/shared-run.ts";
import type { Answers, ChangesRequest, Confirmation, Header, Vector } from "../../peer/replication-protocol.ts";

/** A node reads its own list without asking others for this time after each answer. 0 switches leases off. */
const LEASE_MS = 2_000;

/** The giver of a lease waits longer than its holder, because monotonic clocks differ in rate. */
const LEASE_MARGIN = 1.1;

/** A node that answered within this time probably will again. */
const LATELY_MS = 1_200;

/** A node that has left a request unanswered for this time may have failed. */
export const DOUBT_MS = 400;

/** A node gets no new lease after a request to it is unanswered for this time. Changes would have to wait for it. */
const NO_LEASE_AFTER_MS = 200;

/** An answer to a fetch, whose rows this node has stored. */
export interface Answer {
  /** `Exchange.turn` when it was asked for. */
  readonly turn: number;
  readonly askedMs: number;
  readonly askedWallMs: number;
  readonly seen: Vector;
  readonly hasNames: boolean;
  /** Like `hasNames`, but false from a learner. */
  readonly isComplete: boolean;
  readonly hasLease: boolean;
  /** Undefined from an older node. */
  readonly header: Header | undefined;
  /** See `Members.knowsSameAs`. */
  readonly knowsSame: boolean;
}

/** The requests to a node. Callers that arrive during one share the next. */
interface Requests {
  readonly fetch: SharedRun<void>;
  readonly announce: SharedRun<Confirmation>;
  /** Like `announce`, and asks the node to settle the rows. */
  readonly settle: SharedRun<Confirmation>;
}

/** What this node knows about another one since its start, and the leases between the two. */
export class Link {
  readonly uuid: string;
  readonly fetch: Requests["fetch"];
  readonly announce: Requests["announce"];
  readonly settle: Requests["settle"];
  /** For the next fetch. */
  wantsCurrent: ChangesRequest["wantsCurrent"];
  /** `Answer.turn` of the last answer for which it became current. */
  currentTurn = 0;
  /** The changes that it showed last. */
  versionVector: Vector = {};
  isComplete = false;
  answer: Answer | undefined;
  /** It did not confirm an announcement in time. It gets no lease until it does, and changes don't wait for it. */
  isLate = false;
  /** Why the last request failed. */
  failure: string | undefined;
  /** When it last answered any request. */
  answeredMs = Number.NEGATIVE_INFINITY;
  /** When this node sent it the oldest request that no answer has followed. */
  askedMs: number | undefined;
  /** Which nodes answer it, as it said last. */
  answers: Answers = {};
  /** The start of that node from which the last message came. */
  incarnation: string | undefined;
  private readonly clock: Clock;
  private givenMs = Number.NEGATIVE_INFINITY;
  /** Counts like `givenMs`: that node may have a lease from an earlier start of this one, or not know this one yet. */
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

  get isDoubtful(): boolean {
    return this.unansweredMs > DOUBT_MS;
  }

  get isSilent(): boolean {
    return this.unansweredMs > LATELY_MS;
  }

  private get unansweredMs(): number {
    return this.askedMs === undefined ? 0 : this.clock.nowMs() - this.askedMs;
  }

  /** Must be called before the table is read for the answer. Returns false if the node gets none. */
  giveLease(): boolean {
    if (this.isLate || this.unansweredMs > NO_LEASE_AFTER_MS || LEASE_MS <= 0) return false;
    this.givenMs = this.clock.nowMs();
    return true;
  }

  takeLeaseBack(): void {
    this.givenMs = Number.NEGATIVE_INFINITY;
    this.assumedMs = Number.NEGATIVE_INFINITY;
  }

  /** Called when that node fetches with an incomplete list. Only a lease from before this node started is still assumed. */
  noteNewcomer(startedMs: number): void {
    this.assumedMs = Math.min(this.assumedMs, startedMs);
  }

  /** Until then, that node may read its list without asking this one. */
  get givenUntilMs(): number {
    return Math.max(this.givenMs, this.assumedMs) + LEASE_MS * LEASE_MARGIN;
  }

  /** Whether this node has a lease from that one. The wall clock also counts the time in which the machine slept. */
  get isLeased(): boolean {
    const { answer, clock } = this;
    if (!answer?.hasLease || !answer.isComplete || !answer.knowsSame) return false;
    return clock.nowMs() < answer.askedMs + LEASE_MS && clock.wallMs() < answer.askedWallMs + LEASE_MS;
  }
}
