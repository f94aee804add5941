import type { SharedPacer } from "../../core/async/steps.ts";
import { Succession } from "../../core/async/succession.ts";
import { messageOf } from "../../core/errors.ts";
import { KIB } from "../../core/limits.ts";
import { memorySizes } from "../../core/memory/budget.ts";
import type { Vector } from "../metadata/protocol/replication-protocol.ts";
import type { MetadataServices } from "../metadata/replication/replicator.ts";
import { type EventRule, matches, type ObjectEvent } from "../metadata/store/events/event.ts";
import { cursorAfter } from "../metadata/store/events/pages.ts";
import type { Failure, Queue, QueueName, Span } from "../metadata/store/events/queues.ts";
import { hasStamp } from "../metadata/store/events/stamps.ts";
import type { MetadataStore } from "../metadata/store/metadata-store.ts";
import { Batch, type Refusal } from "./batch.ts";
import { PACE_MS } from "./change-signal.ts";
import type { EventReader, SettledPage } from "./reader.ts";

/**
 * A sender that reports nothing for this long is replaced. The time exceeds an attempt plus the longest pause after it.
 */
const STALLED_MS = 30_000;

/** The most events per queue that are held in memory. */
const PAGE_COUNT = 250;

/** While the pages of all queues fill their memory, further ones have this many events, one for each lane. */
export const SHORT_PAGE_COUNT = 8;

const EVENT_BYTES = 2 * KIB;

/** The sender saves its cursor at this interval, and the other nodes look at it while there is a backlog. */
const TICK_MS = 1_000;

/** While its requests neither succeed nor fail, the sender still saves at this interval. */
const HEARTBEAT_MS = 10_000;

const IDLE_MS = 600_000;

const HELD = "not sent while the backup is held, because this cluster may be a test copy";

export type Outcome = "delivered" | "failed" | "expired";

export interface DeliveryOptions extends Omit<MetadataServices, "random"> {
  readonly reader: EventReader;
  /**
   * Makes one delivery attempt, with a time limit. Resolves with null if the target has accepted the event. Never
   * rejects.
   */
  readonly send: (event: ObjectEvent, rule: EventRule) => Promise<Refusal | null>;
  readonly count: (target: string, outcome: Outcome) => void;
  /** Whether this cluster may be a copy of the one for which the webhooks are meant. Its events then wait. */
  readonly isHeld: () => boolean;
  /** How long an undelivered event is kept (CASK_EVENTS_KEEP). */
  readonly keepMs: number;
  /** The number of events in a page, by default PAGE_COUNT. */
  readonly pageCount?: number;
}

/** Returns a function that finds the queue's first rule that matches an event. */
export function spanFinder({ table }: MetadataStore, { spans }: Queue): (event: ObjectEvent) => Span | undefined {
  const all = spans.map((span) => ({
    ...span,
    since: table.expanded(span.since),
    ...(span.until && { until: table.expanded(span.until) }),
  }));
  return (event) =>
    all.find(({ rule, since, until, replay }) => {
      const isWithin = !hasStamp(since, event.stamp) && (!until || hasStamp(until, event.stamp));
      return isWithin && event.timeMs >= (replay?.fromMs ?? 0) && matches(rule, event);
    });
}

/** When the event entered the queue. */
export function queuedAtMs({ timeMs }: ObjectEvent, { replay }: Span): number {
  return replay?.askedMs ?? timeMs;
}

/** Counts the events that all queues of a node hold. A queue keeps its page for as long as its target fails. */
export interface HeldEvents {
  count: number;
}

/** A queue without its rules. Those of all queues may not fit into memory, so no function keeps them while it waits. */
type Position = Omit<Queue, "spans">;

/** A page, with the rule that wants each of its events. */
interface Work {
  readonly position: Position;
  readonly page: SettledPage;
  readonly spans: ReadonlyMap<ObjectEvent, Span | undefined>;
}

function withoutRules({ spans: _spans, ...position }: Queue): Position {
  return position;
}

/**
 * The loop for one queue. It runs on every node, and sends on one.
 *
 * Each event is delivered at least once. A queue stores no events: it is a replicated cursor into the metadata, which
 * every node has. The cursor passes an event only when the target has accepted it, no rule wants it, an operator skips
 * it, or it has expired. So whichever cursor another node finds after a crash, it can only be too old, and the events
 * after it are sent again.
 *
 * For the same reason the sender needs no lock. During a partition two nodes may both send, which repeats events but
 * loses none. `Succession` only keeps that rare, and replaces a sender whose saved progress has stopped changing.
 */
export class Delivery {
  /** Why this node can't read or save the queue. */
  problem: string | null = null;
  private readonly options: DeliveryOptions;
  private readonly name: QueueName;
  private readonly held: HeldEvents;
  /** Shared by all queues of the node. Each step of a queue reads its rules, which may be long. */
  private readonly pacer: SharedPacer;
  private readonly succession: Succession;
  private readonly stopping = new AbortController();
  private batch: Batch | undefined;
  /** What this node has sent. It may be ahead of the saved cursor. */
  private cursor: Vector = {};
  private failure: Failure | undefined;
  private isSaved = true;
  private savedMs = Number.NEGATIVE_INFINITY;
  private expiredCount = 0;

  constructor(options: DeliveryOptions, name: QueueName, held: HeldEvents, pacer: SharedPacer) {
    this.options = options;
    this.name = name;
    this.held = held;
    this.pacer = pacer;
    this.succession = new Succession(options.clock, STALLED_MS);
  }

  /** The queue as it is now. Undefined if it has no rules any more. */
  queue(): Queue | undefined {
    const { table } = this.options.metastore;
    const saved = table.queuesOf(this.name.source)?.find(({ target }) => target === this.name.target);
    return saved && { ...saved, cursor: table.joinCursors(saved.cursor, this.cursor) };
  }

  /** Resolves after `stop`, when the cursor is saved. */
  async run(): Promise<void> {
    while (!this.stopping.signal.aborted) {
      try {
        await this.save();
        await this.pacer.run(() => this.step());
      } catch (error) {
        this.report(error);
        await this.pause(TICK_MS);
      }
    }
    await this.save(0);
  }

  stop(): void {
    this.stopping.abort("stopped");
    this.batch?.stop();
  }

  private step(): Promise<void> {
    const queue = this.queue();
    if (!queue) return this.pause(TICK_MS);
    if (!this.hasWork(queue)) return this.rest(queue);
    if (this.options.isHeld()) {
      this.problem = HELD;
      return this.pause(TICK_MS);
    }
    if (this.problem === HELD) this.problem = null;
    if (!this.isSender(queue)) return this.pause(TICK_MS);
    return this.sendNextPage(withoutRules(queue));
  }

  private async sendNextPage(before: Position): Promise<void> {
    const { metastore, reader, view, clock, pageCount = PAGE_COUNT } = this.options;
    const begunMs = clock.nowMs();
    const isCrowded = this.held.count * EVENT_BYTES >= memorySizes().recordCacheBytes;
    let heldCount = isCrowded ? Math.min(pageCount, SHORT_PAGE_COUNT) : pageCount;
    let idleMs = 0;
    this.held.count += heldCount;
    try {
      const page = await reader.page(before.bucket, before.cursor, heldCount);
      this.held.count -= heldCount - page.events.length;
      heldCount = page.events.length;
      const work = await this.pacer.run(() => this.workOn(page));
      if (!work || work.position.sender !== before.sender || this.stopping.signal.aborted) return;
      const { cursor, sender } = work.position;
      if (sender !== view().self) {
        await metastore.write("saveProgress", "sent", this.name, { cursor, sender: view().self });
        this.failure = undefined;
      }
      this.problem = null;
      await this.send(work);
      if (!page.hasMore) idleMs = page.isHeldBack ? TICK_MS : begunMs + PACE_MS - clock.nowMs();
    } finally {
      this.held.count -= heldCount;
    }
    return this.pause(idleMs);
  }

  /**
   * A rule may have been added through another node just before one of the events. With the rules from before the
   * page's read barrier, this node would find that nobody wants the event, and pass it for good. So it reads the queue
   * again.
   */
  private workOn(page: SettledPage): Work | undefined {
    const queue = this.queue();
    if (!queue) return undefined;
    const spanOf = spanFinder(this.options.metastore, queue);
    return { position: withoutRules(queue), page, spans: new Map(page.events.map((event) => [event, spanOf(event)])) };
  }

  /**
   * A sender may stall because it lacks the target, or does not reach it. If two nodes send, events are only repeated.
   */
  private isSender({ sender = "", cursor, failure, heartbeat }: Queue): boolean {
    const { replicator, view } = this.options;
    if (replicator.isLearner) return false; // a learner receives changes seconds after the voters
    const peers = replicator.exchange.all.flatMap(({ uuid }) => (view().node(uuid)?.live ? uuid : []));
    const signOfLife = JSON.stringify([cursor, failure, heartbeat]);
    return this.succession.isOwnTurn({ self: view().self, peers, holder: sender, signOfLife });
  }

  private hasWork(queue: Queue): boolean {
    const { metastore, reader } = this.options;
    const { bucket, spans, cursor } = queue;
    if (spans.some((span) => span.until && !metastore.table.isSpent(span, cursor))) return true;
    return spans.some(({ until }) => !until) && reader.hasEventsAfter(bucket, cursor);
  }

  private rest({ source, bucket, spans }: Queue): Promise<void> {
    const { metastore, replicator, reader } = this.options;
    this.succession.noteIdle();
    if (this.isSaved) this.problem = null;
    const stable = spans.every(({ until }) => until) && replicator.stable();
    if (stable && metastore.table.areRulesSpent(source, stable))
      return metastore.write("endSpentRules", source, stable);
    return reader.changeSignal.next(bucket, this.isSaved ? IDLE_MS : TICK_MS, this.stopping.signal);
  }

  /**
   * Sends one page, and saves its progress at most once a second, because a page takes as long as its target fails. It
   * stops early if another node has become the sender.
   */
  private async send({ position, page: { events, cursor }, spans }: Work): Promise<void> {
    const { metastore, clock, view } = this.options;
    let passed = metastore.table.expanded(position.cursor);
    const wanting = (event: ObjectEvent) => (hasStamp(passed, event.stamp) ? undefined : spans.get(event));
    const batch = new Batch({
      events,
      clock,
      send: (event) => this.attempt(event, wanting(event)),
      givesUp: (event) => this.givesUp(event, wanting(event)),
    });
    this.batch = batch;
    const ended = new AbortController();
    const running = batch.run().finally(() => ended.abort("ended"));
    const tick = () => clock.sleep(TICK_MS, ended.signal).catch(() => undefined);
    // Events are sent in parallel, so later ones may be done while an earlier one is not. The cursor must not pass that
    // one.
    const note = () => {
      const { doneCount, failure } = batch;
      const reached = doneCount === events.length ? cursor : cursorAfter(position.cursor, events.slice(0, doneCount));
      this.note(reached, failure);
    };
    try {
      await tick();
      while (!ended.signal.aborted) {
        note();
        // A slow target is no reason to be replaced, so a sender without failures shows that it is alive.
        if (!batch.failure && clock.nowMs() >= this.savedMs + HEARTBEAT_MS) this.isSaved = false;
        await this.save();
        const now = metastore.table.savedProgress(this.name, metastore.table.joinCursors(position.cursor, this.cursor));
        if (now.sender !== view().self || this.stopping.signal.aborted) break;
        passed = metastore.table.expanded(now.cursor); // an operator may have skipped events
        await tick();
      }
    } finally {
      batch.stop();
      await running;
      this.batch = undefined;
      note();
    }
  }

  private async attempt(event: ObjectEvent, span: Span | undefined): Promise<Refusal | null> {
    if (!span) return null;
    const refusal = await this.options.send(event, span.rule);
    this.options.count(this.name.target, refusal ? "failed" : "delivered");
    return refusal;
  }

  /** An event that is given up is lost, so its age is measured by a time that the cluster has certainly reached. */
  private givesUp(event: ObjectEvent, span: Span | undefined): boolean {
    const { metastore, keepMs, count } = this.options;
    if (!span) return true;
    if (queuedAtMs(event, span) + keepMs >= (metastore.clock.certainMs() ?? 0)) return false;
    count(this.name.target, "expired");
    this.expiredCount++;
    return true;
  }

  private note(cursor: Vector, failure: (Failure & Refusal) | undefined): void {
    const { log } = this.options;
    const { source, target } = this.name;
    const former = this.failure;
    const isSame = failure?.message === former?.message && failure?.stamp === former?.stamp;
    if (failure && failure.message !== former?.message) {
      log.warn({ target }, `the webhook ${target} has not accepted events of ${source}; retrying: ${failure.message}`);
    }
    if (this.expiredCount > 0) {
      const why = `the webhook ${target} has not accepted them within CASK_EVENTS_KEEP`;
      log.error({ target }, `dropped ${this.expiredCount} events of ${source}: ${why}`);
      this.expiredCount = 0;
    }
    // The other nodes take each saved change for a sign of life. If the target answers with an error, they would get
    // the same one, so every attempt is saved and this node stays the sender. If it does not answer, the fault may be
    // this node's network. A repetition is then not saved, so that the sender seems stalled and the next node tries.
    const isSignOfLife = !isSame || failure?.isAnswer === true;
    if (isSignOfLife) this.failure = failure;
    const hasChanged = this.failure !== former || JSON.stringify(cursor) !== JSON.stringify(this.cursor);
    if (hasChanged) this.isSaved = false;
    this.cursor = cursor;
  }

  private async save(intervalMs = TICK_MS): Promise<void> {
    const { metastore, clock } = this.options;
    if (this.isSaved || clock.nowMs() < this.savedMs + intervalMs) return;
    this.savedMs = clock.nowMs();
    try {
      await metastore.write("saveProgress", "sent", this.name, {
        cursor: this.cursor,
        heartbeat: Math.floor(this.savedMs),
        ...(this.failure && { failure: this.failure }),
      });
      this.isSaved = true;
    } catch (error) {
      this.report(error);
    }
  }

  private report(error: unknown): void {
    const { source, target } = this.name;
    const isNew = this.problem === null;
    this.problem = messageOf(error);
    if (isNew) this.options.log.warn({ err: error }, `events of ${source} for ${target} wait: ${this.problem}`);
  }

  private pause(ms: number): Promise<void> {
    return this.options.clock.sleep(Math.max(0, ms), this.stopping.signal).catch(() => undefined);
  }
}
