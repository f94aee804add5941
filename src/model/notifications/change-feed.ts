import { SharedPacer } from "../../core/async/steps.ts";
import { checkBucket } from "../../core/bucket-name.ts";
import { CaskError } from "../../core/errors.ts";
import type { Release } from "../../core/memory/allowance.ts";
import type { MetadataServices } from "../metadata/replication/replicator.ts";
import type { ObjectEvent } from "../metadata/store/events/event.ts";
import { PURGE_AFTER_MS } from "../metadata/store/gc.ts";
import { PACE_MS } from "./change-signal.ts";
import { advanced, cursorExpired, cursorIn, type FeedCursor, passedBy, requiredBy } from "./feed-cursor.ts";
import type { EventReader } from "./reader.ts";

/** Limits the requests that read events on one node at the same time. */
const READERS_MAX_COUNT = 2_000;

export const FEED_PAGE_MAX_COUNT = 1_000;

/** How long a request without long polling may keep skipping events that its filter rejects. */
const SEARCH_MS = 1_000;

const HELD_BACK_RETRY_MS = 1_000;

/** A page has room for so many events that arrive during its read barrier. */
const ARRIVING_COUNT = 16;

export interface ChangeFeedOptions extends Pick<MetadataServices, "metastore" | "replicator" | "view" | "clock"> {
  readonly reader: EventReader;
  /** How long deleted and overwritten versions are kept (CASK_FILES_KEEP). */
  readonly keepMs: number;
}

export interface FeedQuery {
  readonly limit: number;
  readonly waitMs: number;
  readonly signal: AbortSignal;
  /** Called after each wait. Throws if the client has lost its access meanwhile. */
  readonly authorize: () => void;
  /** Filters events for the client. */
  readonly select: (events: readonly ObjectEvent[]) => readonly ObjectEvent[];
  /** Waits for the memory of so many events. The caller releases that of the page which it gets. */
  readonly hold?: (count: number) => Promise<Release> | undefined;
}

export interface FeedPage {
  readonly events: readonly ObjectEvent[];
  readonly cursor: FeedCursor;
  readonly hasMore: boolean;
}

/** Serves events to clients that keep their own cursor. The cluster stores nothing for them. */
export class ChangeFeed {
  /** True once the node stops. No request waits then. */
  isStopped = false;
  private readonly options: ChangeFeedOptions;
  /** Counting events reads their rows. It comes before the wait for memory, so all readers could do it in one turn. */
  private readonly counting: SharedPacer;
  private readersCount = 0;

  constructor(options: ChangeFeedOptions) {
    this.options = options;
    this.counting = new SharedPacer(options.clock);
  }

  stop(): void {
    this.isStopped = true;
    this.recheck();
  }

  /** Makes all waiting requests call `select`. */
  recheck(): void {
    this.options.reader.changeSignal.wake();
  }

  /**
   * Returns the cursor for `from`, which is `now`, a time, or a result of `textOfCursor`. Rejects with BAD_REQUEST,
   * CURSOR_EXPIRED or DONT_KNOW.
   */
  async open(bucket: string, from: string | number): Promise<FeedCursor> {
    const { metastore, reader, keepMs } = this.options;
    checkBucket(bucket);
    this.assertRoom();
    const nowMs = Math.floor(metastore.clock.wallMs());
    if (from === "now") {
      const { cursor: passed } = await reader.page(bucket, null, 0);
      return { ...advanced(metastore.table, { bucket, passed: {} }, passed), completeMs: nowMs };
    }
    if (typeof from === "number") {
      // Nothing is known about the time before the metadata. A recent one is accepted, for readers of a new cluster.
      const earliestMs = Math.min(metastore.table.bornMs(nowMs), nowMs - keepMs - PURGE_AFTER_MS / 2);
      if (from < earliestMs) throw cursorExpired("the metadata database did not exist at that time");
      return { bucket, passed: {}, completeMs: Math.min(from, nowMs), fromMs: from };
    }
    const cursor = cursorIn(from);
    if (cursor?.bucket !== bucket) {
      throw new CaskError("BAD_REQUEST", "cursor: expected now, a time, or the cursor of an answer for this bucket");
    }
    await this.assertKnown(cursor);
    return cursor;
  }

  /** Resolves with the next selected events, or with none after the wait. */
  async next(cursor: FeedCursor, query: FeedQuery): Promise<FeedPage> {
    this.assertRoom();
    this.readersCount++;
    try {
      return await this.search(cursor, query);
    } finally {
      this.readersCount--;
    }
  }

  private async search(from: FeedCursor, query: FeedQuery): Promise<FeedPage> {
    const { waitMs, signal, authorize } = query;
    const { metastore, reader, clock } = this.options;
    const begunMs = clock.nowMs();
    const restMs = (ms: number) => (signal.aborted || this.isStopped ? 0 : begunMs + ms - clock.nowMs());
    let cursor = from;
    for (let isFirst = true; ; isFirst = false) {
      const isDue = () =>
        (isFirst && this.needsPage(cursor, waitMs)) ||
        reader.hasEventsAfter(cursor.bucket, passedBy(metastore.table, cursor)) ||
        this.hasGap(cursor);
      while (!isDue()) {
        if (restMs(waitMs) <= 0) return { events: [], cursor, hasMore: false };
        await reader.changeSignal.next(cursor.bucket, restMs(waitMs) + 1, signal);
        authorize();
      }
      const { isHeldBack, ...page } = await this.selectedPage(cursor, query);
      if (page.events.length > 0 || restMs(Math.max(waitMs, page.hasMore ? SEARCH_MS : 0)) <= 0) return page;
      cursor = page.cursor;
      if (isHeldBack && !page.hasMore) await reader.changeSignal.next(cursor.bucket, HELD_BACK_RETRY_MS, signal);
      else await clock.sleep(page.hasMore ? 0 : PACE_MS);
    }
  }

  /**
   * Reading a page contacts peers, so long polls would keep an idle cluster busy. Without new events, a page is needed
   * only to answer at once, to renew a cursor, or to detect a network partition.
   */
  private needsPage({ completeMs }: FeedCursor, waitMs: number): boolean {
    const { metastore, replicator, view } = this.options;
    const isAging = metastore.clock.wallMs() - completeMs > PURGE_AFTER_MS / 24;
    return waitMs === 0 || isAging || !replicator.provides("completeCopy") || view().nodes.some(({ live }) => !live);
  }

  private hasGap(cursor: FeedCursor): boolean {
    const { table } = this.options.metastore;
    return table.hasPurgedEvents(cursor.bucket, passedBy(table, cursor), cursor.fromMs);
  }

  /** The page has no more events than were charged. Most have a few, which need no wait. */
  private async selectedPage(from: FeedCursor, { limit, select, hold }: FeedQuery) {
    const knownCount = await this.counting.run(() => {
      const { table } = this.options.metastore;
      return table.countEvents(from.bucket, passedBy(table, from), limit);
    });
    const count = Math.min(limit, knownCount + ARRIVING_COUNT);
    const release = await hold?.(count);
    let events: readonly ObjectEvent[] = [];
    try {
      const page = await this.page(from, count);
      events = select(page.events);
      return { ...page, events };
    } finally {
      if (events.length === 0) release?.();
    }
  }

  private async page(from: FeedCursor, limit: number) {
    const { metastore, reader } = this.options;
    const { bucket, completeMs, fromMs } = from;
    const nowMs = Math.floor(metastore.clock.wallMs());
    const { events, cursor, hasMore, isHeldBack } = await reader.page(bucket, passedBy(metastore.table, from), limit);
    // Check for a gap only after reading the page, because rows may be purged meanwhile.
    if (this.hasGap(from)) throw cursorExpired("events after it were purged (CASK_FILES_KEEP)");
    const times =
      hasMore || isHeldBack ? { completeMs, fromMs } : { completeMs: nowMs, ...((fromMs ?? 0) > nowMs && { fromMs }) };
    const wanted = events.filter(({ timeMs }) => timeMs >= (fromMs ?? 0)).sort((a, b) => a.orderMs - b.orderMs);
    return { events: wanted, cursor: { ...advanced(metastore.table, from, cursor), ...times }, hasMore, isHeldBack };
  }

  /** Rejects a cursor that comes from another history than the one in the metadata. */
  private async assertKnown(cursor: FeedCursor): Promise<void> {
    const { metastore, replicator } = this.options;
    const required = requiredBy(cursor);
    const series = Object.keys(required);
    const isOfCluster = () => series.length === 0 || series.some((name) => metastore.table.has({ [name]: 1 }));
    const isKnown = () => isOfCluster() && metastore.table.has(required);
    const silent = isKnown() ? [] : await replicator.pull("all");
    if (isKnown()) return;
    if (silent.length === 0)
      throw cursorExpired(
        "it belongs to another cluster, or the metadata database was rebuilt or restored from a copy",
      );
    throw new CaskError("DONT_KNOW", `only nodes that did not respond may know the cursor: ${silent.join(", ")}`);
  }

  private assertRoom(): void {
    if (this.isStopped) throw new CaskError("STOPPING", "this node is shutting down: use another one");
    if (this.readersCount < READERS_MAX_COUNT) return;
    throw new CaskError(
      "OVERLOADED",
      `${READERS_MAX_COUNT} clients are waiting for events on this node: use another one`,
    );
  }
}
