import type { BackgroundRates } from "../../core/async/background-rates.ts";
import { type StepResult, Worker } from "../../core/async/worker.ts";
import type { Key } from "../../core/key.ts";
import { REPAIR_BATCH_COUNT, REPAIR_RETRY_MS, TRIM_IDLE_MS, WORKER_BACKOFF_MAX_MS } from "../../core/limits.ts";
import type { Random } from "../../core/random.ts";
import type { Services } from "../../core/services.ts";
import type { Cluster } from "../cluster/cluster.ts";
import type { Epochs } from "../cluster/homes/epochs.ts";
import type { Identity } from "../cluster/identity.ts";
import type { LocalPeer } from "../replica/local-peer.ts";
import type { Inventory, Loss } from "../storage/inventory.ts";
import type { BackendSettings } from "../storage/open.ts";
import type { Compacted } from "../storage/segments/compaction.ts";
import { Audit, type Inspected } from "./audit.ts";
import { Drain, type DrainOptions } from "./drain.ts";
import type { ForegroundLoad } from "./foreground-load.ts";
import { IdlePasses } from "./idle-passes.ts";
import { LinkSharing } from "./link-sharing.ts";
import { Reconcile } from "./reconcile.ts";
import { Refusals } from "./refusals.ts";
import { Repair, type RepairOutcome } from "./repair.ts";
import type { RepairQueue } from "./repair-queue.ts";
import type { ReplicaGaps } from "./replica-gaps.ts";
import { Scrub, type ScrubCheckpoint } from "./scrub.ts";
import { DISK_SCHEDULE, S3_SCHEDULE } from "./scrub-schedule.ts";
import { Trim } from "./trim.ts";

export interface AntiEntropyOptions extends Services, Pick<DrainOptions, "pendingResignation" | "isInUse"> {
  readonly fetchBans: () => Promise<unknown>;
  readonly backend: Inventory;
  readonly localPeer: LocalPeer;
  readonly segments: Inspected | null;
  readonly queue: RepairQueue;
  readonly gaps: Pick<ReplicaGaps, "noteUnknown">;
  readonly foreground: ForegroundLoad;
  readonly compact?: ((signal: AbortSignal) => Promise<Compacted>) | undefined;
  readonly identity: Pick<Identity, "incomplete" | "drainingSinceMs" | "markComplete" | "markDraining" | "markDrained">;
  readonly cluster: Pick<Cluster, "view" | "noteFullyReplicated" | "noteSpread">;
  readonly epochs: Pick<Epochs, "check" | "noteHolders" | "noteTrim">;
  readonly settings: RepairSettings;
  readonly rates: BackgroundRates;
  readonly scrubPlace: { load(): Promise<ScrubCheckpoint | null>; save(place: ScrubCheckpoint): Promise<void> };
  readonly counters: RepairCounters;
  readonly random: Random;
}

/** The rows of `config/settings.ts` that repair reads. Times are in milliseconds. */
export interface RepairSettings {
  readonly CASK_BACKEND: BackendSettings["CASK_BACKEND"];
  readonly CASK_RECONCILE_INTERVAL: number;
  readonly CASK_AAE_INTERVAL: number;
  readonly CASK_TRIM_GRACE: number;
  readonly CASK_TRIM_DRY_RUN: boolean;
}

export interface RepairCounters {
  rebalanced(outcome: RepairOutcome): void;
  deleted(): void;
}

/** How often an idle worker checks for work when nobody wakes it. */
const IDLE_LOOK_MS = 5_000;

/** A transfer that repair has left alone may fail, so the blob is checked again after this time. */
const IN_TRANSIT_RETRY_MS = 2_000;

/** The background workers that keep the replicas of this node complete and correct. */
export class AntiEntropy {
  readonly drain: Drain;
  readonly audit: Audit;
  readonly repairWorker: Worker;
  readonly reconcileWorker: Worker;
  readonly workers: readonly Worker[];
  private readonly options: AntiEntropyOptions;
  private readonly inventoryWorker: Worker;
  private readonly scrubWorker: Worker;
  private readonly parts: ReturnType<AntiEntropy["build"]>;
  private readonly failures = new Map<Key, number>();
  /** Progress since the queue was last empty. */
  private run = { startMs: 0, done: 0 };
  /** Replicas in quarantine at the last count, which included this many found since the start. */
  private inQuarantine: { readonly count: number; readonly found: number } | null = null;

  constructor(options: AntiEntropyOptions) {
    this.options = options;
    this.parts = this.build();
    this.drain = this.parts.drain;
    this.audit = this.parts.audit;
    this.inventoryWorker = this.newWorker("inventory", IDLE_LOOK_MS, async (signal) => {
      await this.audit.step(signal);
      await this.countQuarantined();
      return "idle";
    });
    this.scrubWorker = new Worker({
      name: "scrub",
      intervalMs: options.settings.CASK_AAE_INTERVAL,
      step: (signal) => this.parts.scrub.step(signal),
      onResume: () => this.parts.scrub.skipRest(),
      clock: options.clock,
      random: options.random,
      log: options.log,
    });
    this.repairWorker = this.newWorker("repair", IDLE_LOOK_MS, (signal) => this.repairSome(signal));
    this.reconcileWorker = new Worker({
      name: "reconcile",
      intervalMs: options.settings.CASK_RECONCILE_INTERVAL,
      step: (signal) => this.parts.reconcile.step(signal),
      onResume: () => this.parts.reconcile.request(),
      clock: options.clock,
      random: options.random,
      log: options.log,
    });
    this.workers = this.buildWorkers();
  }

  /** Saves the progress of the scrub. Must be called after the workers have stopped. */
  async save(): Promise<void> {
    const text = "the scrub will restart from the first blob, because its progress could not be saved";
    await this.parts.scrub.save().catch((error: unknown) => this.options.log.warn({ err: error }, text));
  }

  status() {
    const { backend, localPeer, queue } = this.options;
    const quarantined = localPeer.quarantinedCount;
    return {
      inventory: { ready: backend.ready, keys: backend.ready ? backend.count : null },
      repair: {
        waiting: queue.size,
        retries: queue.waitingForRetry,
        sent_bytes: this.parts.repair.sentBytes,
        done: this.run.done,
        seconds_left: this.repairSecondsLeft(),
      },
      quarantined: this.inQuarantine && this.inQuarantine.count + quarantined - this.inQuarantine.found,
      quarantined_since_start: quarantined,
      vanished: this.audit.status(),
      reconcile: this.parts.reconcile.status(),
      scrub: this.parts.scrub.status(),
      trim: this.parts.trim.status(),
      drain: this.drain.status(),
    };
  }

  /** See `Reconcile.progress`. */
  progress() {
    return this.parts.reconcile.progress();
  }

  /** Starts a comparison ahead of its schedule, unless one is running or has just ended. */
  compareNow(): void {
    if (!this.parts.reconcile.hasRested) return;
    this.parts.reconcile.request();
    this.reconcileWorker.wake();
  }

  /** Must be called for each replica that turns out to be gone or damaged, whoever finds that. */
  noteLoss(key: Key, loss: Loss): void {
    this.options.gaps.noteUnknown();
    this.audit.noteLoss(loss);
    // The other owners may not compare their blobs for long.
    if (loss === "vanished" && IdlePasses.appliesTo(this.options.cluster.view())) this.options.queue.add(key, 1);
    if (this.parts.scrub.noteDamage(key)) this.scrubWorker.wake();
  }

  /** Why a requested audit does not end, or null. */
  auditObstacle(): string | null {
    return this.inventoryWorker.status().state === "paused" ? 'its worker "inventory" is paused' : this.audit.failure;
  }

  /** Null if nothing waits, or nothing was done yet. */
  private repairSecondsLeft(): number | null {
    const { done, startMs } = this.run;
    const { queue, clock } = this.options;
    return done === 0 || queue.size === 0 ? null : ((clock.nowMs() - startMs) / 1_000 / done) * queue.size;
  }

  private build() {
    const { backend, identity, settings, scrubPlace, counters, clock, random, log, cluster } = this.options;
    const { localPeer: own, foreground, queue, rates, isInUse, epochs } = this.options;
    const shared = { view: () => cluster.view(), isInUse, epochs, clock, random, log };
    const trim: Trim = new Trim({
      ...shared,
      localPeer: own,
      graceMs: settings.CASK_TRIM_GRACE,
      dryRun: settings.CASK_TRIM_DRY_RUN,
      onDeleted: () => counters.deleted(),
    });
    const onSurplus = (key: Key) => trim.add(key);
    const refusals = new Refusals(clock);
    const links = new LinkSharing({ ...shared, hasClients: () => foreground.active > 0 || own.inTransit.hasUploads });
    const repairRate = rates.newLimit("CASK_REPAIR_RATE");
    const mayBeHere = (key: Key) => backend.mayBeHere(key);
    const repair = new Repair({ ...shared, rate: repairRate, mayBeHere, foreground, onSurplus, refusals, links });
    const reconcile = new Reconcile({
      ...shared,
      own,
      deletionOf: (key) => own.knownDeletion(key),
      fetchBans: this.options.fetchBans,
      isInTransit: (key) => own.inTransit.has(key) || own.isFresh(key),
      isReady: () => backend.ready,
      queue,
      onSurplus,
      refusals,
      isRebuilding: () => identity.incomplete,
      onCaughtUp: (spread) => cluster.noteSpread(spread),
      onRebuilt: () => this.rebuilt(),
      onFullyReplicated: () => cluster.noteFullyReplicated(),
    });
    const audit: Audit = new Audit({
      ...shared,
      backend,
      segments: this.options.segments,
      verify: (key, signal) => scrub.visit(key, signal),
      verifySample: (signal) => scrub.verifySample(signal),
      onDue: () => this.inventoryWorker.wake(),
    });
    const scrub: Scrub = new Scrub({
      ...shared,
      load: () => scrubPlace.load(),
      save: (place) => scrubPlace.save(place),
      backend,
      own,
      count: () => (backend.ready ? backend.count : null),
      rate: rates.newLimit("CASK_SCRUB_RATE"),
      foreground,
      intervalMs: settings.CASK_AAE_INTERVAL,
      bytesPerSecond: () => rates.settings.CASK_SCRUB_RATE,
      schedule: settings.CASK_BACKEND === "s3" ? S3_SCHEDULE : DISK_SCHEDULE,
      // Nodes of Go Cask compare no digests, so only the scrub finds the replicas that they lack.
      mayRest: () => !rates.settings.isScrubConfigured && !cluster.view().nodes.some(({ peer }) => peer.isGo),
      audit: (signal) => audit.run(signal),
      onVerified: (key) => this.askGoNodes(key),
    });
    const drain = new Drain({
      ...shared,
      inventory: backend,
      own,
      store: backend.store,
      repair,
      sinceMs: () => identity.drainingSinceMs,
      begin: (sinceMs) => identity.markDraining(sinceMs),
      pendingResignation: this.options.pendingResignation,
      markDrained: () => identity.markDrained(),
    });
    return { trim, repair, reconcile, audit, scrub, drain };
  }

  private newWorker(name: string, intervalMs: number, step: (signal: AbortSignal) => Promise<StepResult>): Worker {
    const { clock, random, log } = this.options;
    return new Worker({ name, intervalMs, step, clock, random, log });
  }

  private buildWorkers(): Worker[] {
    const { compact } = this.options;
    return [
      this.inventoryWorker,
      this.repairWorker,
      this.reconcileWorker,
      this.scrubWorker,
      this.newWorker("trim", TRIM_IDLE_MS, (signal) => this.parts.trim.step(signal)),
      this.newWorker("drain", IDLE_LOOK_MS, (signal) => this.drain.step(signal)),
      ...(compact ? [this.newWorker("compaction", IDLE_LOOK_MS, (signal) => this.compactSome(compact, signal))] : []),
    ];
  }

  private async compactSome(
    compact: (signal: AbortSignal) => Promise<Compacted>,
    signal: AbortSignal,
  ): Promise<StepResult> {
    const { segment, corrupt } = await compact(signal);
    for (const key of corrupt) this.options.queue.add(key, 1); // the repair reads the replica and quarantines it
    return segment === null ? "idle" : "busy";
  }

  private async countQuarantined(): Promise<void> {
    try {
      const found = this.options.localPeer.quarantinedCount;
      this.inQuarantine = { count: await this.options.backend.quarantinedCount(), found };
    } catch (error) {
      this.inQuarantine = null;
      throw error;
    }
  }

  private async repairSome(signal: AbortSignal): Promise<StepResult> {
    const { clock, counters } = this.options;
    const startMs = clock.nowMs();
    const keys = this.options.queue.take(REPAIR_BATCH_COUNT, startMs);
    if (keys.length === 0) {
      this.run = { startMs: 0, done: 0 };
      return "idle";
    }
    if (this.run.done === 0) this.run = { startMs, done: 0 };
    for (const outcome of await this.parts.repair.repair(keys, signal)) {
      if (outcome.result === "in transit") {
        this.options.queue.retry(outcome.key, outcome.copies, clock.nowMs() + IN_TRANSIT_RETRY_MS);
        continue;
      }
      counters.rebalanced(outcome);
      if (outcome.result === "failed") this.again(outcome);
      else this.failures.delete(outcome.key);
    }
    this.run.done += keys.length;
    return "busy";
  }

  private again({ key, copies, error }: RepairOutcome): void {
    const failures = (this.failures.get(key) ?? 0) + 1;
    const waitMs = Math.min(WORKER_BACKOFF_MAX_MS, REPAIR_RETRY_MS * 2 ** Math.min(failures - 1, 8));
    if (failures > 5) {
      // Reconciliation finds the blob again if needed.
      this.failures.delete(key);
      this.options.log.info({ key }, `${key} could not be repaired: ${error}`);
      return;
    }
    if (this.options.queue.retry(key, copies, this.options.clock.nowMs() + waitMs)) this.failures.set(key, failures);
    else this.failures.delete(key);
  }

  /** Go nodes have no digests, so the scrub asks them for each key at its own pace. */
  private askGoNodes(key: Key): void {
    const view = this.options.cluster.view();
    if (!view.nodes.some((node) => node.live && node.peer.isGo)) return;
    if (
      view
        .order(key)
        .slice(0, view.replication)
        .some((node) => node.peer.isGo)
    )
      this.options.queue.add(key, view.replication);
  }

  private async rebuilt(): Promise<void> {
    const { identity, log } = this.options;
    if (!identity.incomplete) return;
    await identity.markComplete();
    log.info({}, "rebuild complete: this node has all its replicas again");
  }
}
