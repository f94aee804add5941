import { withinLimit } from "../../core/async/request-limit.ts";
import { CaskError, hasCode } from "../../core/errors.ts";
import type { Keyring } from "../encryption/keyring.ts";
import { below, type Vector } from "../metadata/protocol/replication-protocol.ts";
import type { MetadataServices } from "../metadata/replication/replicator.ts";
import type { EventPage } from "../metadata/store/events/pages.ts";
import { ChangeSignal, INTERNAL_RECORDS } from "./change-signal.ts";

/** A proposal that stays open for this time has probably lost its decider. */
const DECISION_WAIT_MS = 2_000;

export interface ReaderOptions extends Pick<MetadataServices, "metastore" | "replicator" | "clock"> {
  readonly keyring: Keyring;
}

export interface SettledPage extends EventPage {
  /** Later events may exist that are not settled yet. */
  readonly isHeldBack: boolean;
}

/** Reads events for webhooks, listeners and the change feed. A cursor is valid on every node. */
export class EventReader {
  readonly changeSignal: ChangeSignal;
  private readonly options: ReaderOptions;

  constructor(options: ReaderOptions) {
    this.options = options;
    this.changeSignal = new ChangeSignal(options.metastore, options.clock);
  }

  /** Whether `page` is worth calling. It sends no request. */
  hasEventsAfter(bucket: string, cursor: Vector): boolean {
    return this.options.metastore.table.countEvents(bucket, cursor, 1) > 0;
  }

  /** Returns the next settled events. Without a cursor, the page is empty and ends now. Rejects with DONT_KNOW. */
  async page(bucket: string, cursor: Vector | null, limit: number): Promise<SettledPage> {
    const { metastore } = this.options;
    const { table } = metastore;
    const { end, isHeldBack } = await this.settledEnd(bucket);
    const pacer = metastore.pacer();
    const steps = table.eventPageSteps(bucket, cursor ?? end, end, limit);
    let page: EventPage | undefined;
    while (!page) {
      if (pacer.mustPause()) await pacer.pause();
      if (table !== metastore.table) throw new CaskError("DONT_KNOW", "the metadata database was replaced meanwhile");
      const step = steps.next();
      if (step.done) page = step.value;
    }
    // A backlog may outlast a retired encryption key, and must still be delivered.
    const events = page.events.map((event) => ({ ...event, version: this.options.keyring.reveal(event.version) }));
    return { ...page, events, isHeldBack };
  }

  private async settledEnd(bucket: string): Promise<{ end: Vector; isHeldBack: boolean }> {
    const { replicator, metastore } = this.options;
    const what = "the events";
    const scope = { bucket, prefix: "", hasHistory: () => true };
    try {
      return { end: await replicator.read(() => this.decided(), { what, scope }), isHeldBack: false };
    } catch (error) {
      // Too few nodes respond to settle new rows, so fall back to those that are recorded as settled.
      const settled = hasCode(error, "DONT_KNOW") && metastore.table.recall<Vector>("settled");
      if (!settled) throw error;
      const versionVector = await replicator.read(() => this.decided(), { what });
      const own = metastore.table.expanded(versionVector);
      const known = metastore.table.expanded(settled);
      return { end: { ...own, ...below(own, known) }, isHeldBack: true };
    }
  }

  /**
   * Resolves with the version vector at the time of the call, once any open proposal is decided. A proposal takes its
   * stamps before it is chosen, so a cursor could otherwise pass events whose rows don't exist yet.
   */
  async decided(): Promise<Vector> {
    const { metastore, replicator, clock } = this.options;
    const versionVector = metastore.table.versionVector();
    const slot = metastore.table.openSlot();
    const isOpen = () => slot !== null && metastore.table.openSlot() === slot;
    const endMs = clock.nowMs() + DECISION_WAIT_MS;
    while (isOpen() && clock.nowMs() < endMs) await this.changeSignal.next(INTERNAL_RECORDS, endMs - clock.nowMs() + 1);
    if (isOpen()) await withinLimit(clock, replicator.finishDecisions());
    if (isOpen()) throw new CaskError("DONT_KNOW", "too few nodes respond to decide a conditional write");
    return versionVector;
  }
}
