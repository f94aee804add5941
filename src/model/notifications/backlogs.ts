import { joinVectors } from "../metadata/protocol/replication-protocol.ts";
import type { Failure, Queue, Span } from "../metadata/store/events/queues.ts";
import { hasStamp } from "../metadata/store/events/stamps.ts";
import type { MetadataStore } from "../metadata/store/metadata-store.ts";
import { type Delivery, type DeliveryOptions, queuedAtMs, spanFinder } from "./delivery.ts";

/** Only this many changes are matched against the filters. All later ones count as backlog. */
const EXACT_COUNT = 500;
/** A backlog is counted only up to this size. */
const BACKLOG_MAX_COUNT = 100_000;

/** Counting blocks requests, so its result is used this many times longer than it took. */
const REUSE_FACTOR = 100;

export interface QueueStatus {
  readonly bucket: string;
  readonly target: string;
  /** The queue's state. After its rules are `removed`, only its backlog is still sent. */
  readonly state: "active" | "removed" | "replay";
  readonly backlog: number;
  readonly oldest_age_seconds: number;
  readonly sender: string | null;
  /** The last delivery failure. `name` is the object key of the failed event. */
  readonly last_error: { readonly message: string; readonly time: string; readonly name: string | null } | null;
}

interface Counted {
  readonly count: number;
  readonly oldestMs: number | undefined;
}

/** The saved failure, unless its event was delivered or skipped since. */
export function failureOf({ table }: MetadataStore, { failure, cursor }: Queue): Failure | undefined {
  return failure && !hasStamp(table.expanded(cursor), failure.stamp) ? failure : undefined;
}

/** Describes queues for operators. */
export class Backlogs {
  private readonly options: Pick<DeliveryOptions, "metastore" | "clock" | "view">;
  private readonly counted = new WeakMap<Delivery, Counted & { readonly untilMs: number }>();

  constructor(options: Backlogs["options"]) {
    this.options = options;
  }

  /** Returns null if the queue has ended. */
  of(delivery: Delivery): QueueStatus | null {
    const { metastore, clock, view } = this.options;
    const queue = delivery.queue();
    const begunMs = clock.nowMs();
    const nowMs = metastore.clock.wallMs();
    if (!queue || metastore.table.isFinished(queue)) return null;
    let counted = this.counted.get(delivery);
    if (!counted || counted.untilMs <= begunMs || counted.count < EXACT_COUNT) {
      counted = { ...this.count(queue), untilMs: begunMs + REUSE_FACTOR * (clock.nowMs() - begunMs) };
      this.counted.set(delivery, counted);
    }
    const { bucket, source, target, spans, sender } = queue;
    const error = delivery.problem
      ? { message: delivery.problem, atMs: nowMs, name: null }
      : failureOf(metastore, queue);
    const rulesState = spans.every(({ until }) => until) ? "removed" : "active";
    return {
      bucket,
      target,
      state: source !== bucket ? "replay" : rulesState,
      backlog: counted.count,
      oldest_age_seconds: Math.max(0, Math.round((nowMs - (counted.oldestMs ?? nowMs)) / 1_000)),
      sender: sender === undefined ? null : (view().node(sender)?.baseUrl ?? sender),
      last_error: error ? { message: error.message, time: new Date(error.atMs).toISOString(), name: error.name } : null,
    };
  }

  private count(queue: Queue): Counted {
    const { metastore } = this.options;
    const { bucket, spans } = queue;
    const { table } = metastore;
    const versionVector = metastore.table.versionVector();
    const end = spans.map(({ until }) => until ?? versionVector).reduce(joinVectors);
    const { events, cursor, hasMore } = table.eventPage(bucket, queue.cursor, end, EXACT_COUNT);
    const wanted = events.filter(spanFinder(metastore, queue));
    const oldest = wanted[0] ?? (hasMore ? events.at(-1) : undefined);
    const restCount = hasMore ? table.countEvents(bucket, cursor, BACKLOG_MAX_COUNT - wanted.length, end) : 0;
    return { count: wanted.length + restCount, oldestMs: oldest && queuedAtMs(oldest, spans[0] as Span) };
  }
}
