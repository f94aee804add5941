import { SharedPacer } from "../../core/async/steps.ts";
import { CaskError, messageOf } from "../../core/errors.ts";
import { cursorAfter } from "../metadata/store/events/pages.ts";
import { bucketOf, EVENT_RULES, type Queue } from "../metadata/store/events/queues.ts";
import { Backlogs, failureOf, type QueueStatus } from "./backlogs.ts";
import { Delivery, type DeliveryOptions, type HeldEvents } from "./delivery.ts";

/** Limits the concurrent replays per bucket. */
const REPLAYS_MAX_COUNT = 10;

/** The state of bucket notifications, as `/status/` shows it. */
export interface EventsStatus {
  readonly queues: readonly QueueStatus[];
  /** What keeps changes from becoming events. */
  readonly problems: readonly string[];
  /** The events that this node has given up since its start, for each target. It is omitted if there are none. */
  readonly expired?: readonly { readonly target: string; readonly count: number; readonly seconds_ago: number }[];
}

/** Selects a bucket's queue for one target, or all its queues if no target is given. */
export interface Selection {
  readonly bucket: string;
  readonly target?: string | undefined;
}

/** Runs a `Delivery` for each queue, and carries out what operators ask. */
export class Webhooks {
  private readonly options: DeliveryOptions;
  private readonly backlogs: Backlogs;
  /** By source, and then by target. */
  private readonly deliveries = new Map<string, Map<string, Delivery>>();
  private readonly heldEvents: HeldEvents = { count: 0 };
  private readonly pacer: SharedPacer;
  private readonly running = new Set<Promise<void>>();
  /** `MetadataStore.recordChanges` for which the deliveries were made. */
  private asOf = -1;
  /** The sources whose rules are corrupt. */
  private readonly damaged = new Set<string>();
  /** Why no rules can be read. */
  private readProblem: string | null = null;
  /** By target. */
  private readonly expired = new Map<string, { readonly count: number; readonly lastMs: number }>();

  constructor(options: DeliveryOptions) {
    const count: DeliveryOptions["count"] = (target, outcome) => {
      if (outcome === "expired") this.noteExpired(target);
      options.count(target, outcome);
    };
    this.options = { ...options, count };
    this.backlogs = new Backlogs(options);
    this.pacer = new SharedPacer(options.clock);
  }

  start(): void {
    this.options.metastore.watchers.add(this.onChange);
    this.onChange();
  }

  /** Resolves when the running attempts have ended, and other nodes could fetch the cursors. */
  async stop(): Promise<void> {
    const { metastore, replicator } = this.options;
    metastore.watchers.delete(this.onChange);
    if (this.running.size === 0) return;
    for (const delivery of this.allDeliveries()) delivery.stop();
    await Promise.all(this.running);
    await replicator.write({ needs: "nothing", quorum: 1 });
  }

  private readonly onChange = (): void => {
    const { recordChanges } = this.options.metastore;
    if (this.asOf === recordChanges) return;
    try {
      for (const source of this.changedSources()) this.follow(source);
      this.asOf = recordChanges;
      this.readProblem = null;
    } catch (error) {
      this.readProblem = `the notification rules can't be read: ${messageOf(error)}`;
    }
  };

  private changedSources(): Set<string> {
    const { records, table } = this.options.metastore;
    const { prefix } = EVENT_RULES;
    const names = records.changedSince(this.asOf);
    if (names === null) return new Set([...table.eventSources(), ...this.deliveries.keys(), ...this.damaged]);
    const changed = [...names].filter((name) => name.startsWith(prefix)).map((name) => name.slice(prefix.length));
    return new Set([...changed, ...this.damaged]);
  }

  /** Starts and stops deliveries, so that each queue of a source has one. */
  private follow(source: string): void {
    const queues = this.options.metastore.table.queuesOf(source);
    if (queues) this.damaged.delete(source);
    else this.damaged.add(source);
    const former = this.deliveries.get(source) ?? new Map<string, Delivery>();
    const wanted = new Map<string, Delivery>();
    for (const { target, bucket } of queues ?? []) {
      this.options.reader.changeSignal.wake([bucket]);
      wanted.set(target, former.get(target) ?? this.startDelivery(source, target));
    }
    for (const [target, delivery] of former) if (!wanted.has(target)) delivery.stop();
    if (wanted.size > 0) this.deliveries.set(source, wanted);
    else this.deliveries.delete(source);
  }

  private startDelivery(source: string, target: string): Delivery {
    const delivery = new Delivery(this.options, { source, target }, this.heldEvents, this.pacer);
    const run = delivery.run().finally(() => this.running.delete(run));
    this.running.add(run);
    return delivery;
  }

  private allDeliveries(): Delivery[] {
    return [...this.deliveries.values()].flatMap((byTarget) => [...byTarget.values()]);
  }

  private noteExpired(target: string): void {
    const count = (this.expired.get(target)?.count ?? 0) + 1;
    this.expired.set(target, { count, lastMs: this.options.clock.nowMs() });
  }

  private get problems(): string[] {
    if (this.readProblem !== null) return [this.readProblem];
    const buckets = [...this.damaged].map(bucketOf);
    return buckets.map((bucket) => `the notification rules of ${bucket} are damaged on disk: set them again`);
  }

  /** Returns the state of the queues as this node knows it, without asking peers. */
  status(): EventsStatus {
    const nowMs = this.options.clock.nowMs();
    const expired = [...this.expired].map(([target, { count, lastMs }]) => {
      return { target, count, seconds_ago: Math.round((nowMs - lastMs) / 1_000) };
    });
    return { ...this.queuesAndProblems(), ...(expired.length > 0 && { expired }) };
  }

  private queuesAndProblems(): EventsStatus {
    const { problems } = this;
    try {
      return { queues: this.allDeliveries().flatMap((each) => this.backlogs.of(each) ?? []), problems };
    } catch (error) {
      return { queues: [], problems: [...problems, `events can't be read: ${messageOf(error)}`] };
    }
  }

  /** Gives up the event at which each selected queue is stuck, or its whole backlog. Resolves with these queues. */
  async skip({ bucket, target }: Selection, isAll: boolean): Promise<Queue[]> {
    const { metastore, replicator } = this.options;
    const skipped: Queue[] = [];
    const store = async () => {
      for (const queue of metastore.table
        .eventSourcesOf(bucket)
        .flatMap((source) => metastore.table.queuesOf(source) ?? [])) {
        const failure = failureOf(metastore, queue);
        const cursor = isAll ? metastore.table.versionVector() : failure && cursorAfter({}, [failure]);
        if (!cursor || (target ?? queue.target) !== queue.target) continue;
        await metastore.write("saveProgress", "skipped", { source: queue.source, target: queue.target }, { cursor });
        skipped.push(queue);
      }
    };
    await replicator.write({ needs: "current", store });
    if (skipped.length > 0) return skipped;
    throw new CaskError(
      "PRECONDITION_FAILED",
      `no event of ${bucket} has failed at ${target ?? "any webhook"}: see \`cask events\``,
    );
  }

  /** Sends the events since a time again, by today's rules, as far as their rows are kept. */
  async replay({ bucket, target }: Selection, fromMs: number): Promise<void> {
    const { metastore, replicator } = this.options;
    const store = async () => {
      const rules = metastore.table.eventRules(bucket).filter((rule) => (target ?? rule.target) === rule.target);
      if (rules.length === 0)
        throw new CaskError("PRECONDITION_FAILED", `${bucket} has no rule for ${target ?? "any webhook"}`);
      if (metastore.table.eventSourcesOf(bucket).length > REPLAYS_MAX_COUNT) {
        throw new CaskError("OVERLOADED", `${bucket} has ${REPLAYS_MAX_COUNT} replays: wait until one has ended`);
      }
      await metastore.write("addReplay", bucket, rules, fromMs, metastore.newId());
    };
    await replicator.write({ needs: "current", store });
  }
}
