import assert, { AssertionError } from "node:assert/strict";
import type { Saved } from "../../../../src/cli/backup/lines.ts";
import { removeOld } from "../../../../src/cli/backup/pruning/keep.ts";
import { parseKeep } from "../../../../src/config/backup-setting.ts";
import { CaskError } from "../../../../src/core/errors.ts";
import { EncryptedMemoryTarget } from "../../backup/encrypted-memory-target.ts";
import { type MeasuredTarget, MemoryTarget } from "../../backup/memory-target.ts";
import { SimDisk } from "../sim-disk.ts";
import { BackupProcess } from "./backup-process.ts";
import { Clients, GENERATION_BYTES } from "./clients.ts";
import { DISASTER_EVENTS, Disasters } from "./disasters.ts";
import { assertEqualsFreshSnapshot, assertIntact, assertPointsAsListed, RestoreCheck, restorable } from "./judge.ts";
import { INDEX_FOLDERS, LIES, type Lie, Lies } from "./lies.ts";
import { DAY_MS, HOUR_MS, Site } from "./site.ts";
import { recoverFromTotalLoss } from "./total-loss.ts";

const EPISODES_COUNT = 5;
const STEPS_COUNT = 6;
const CALM_SNAPSHOTS_COUNT = 3;
/** Two days of states span four generations of rotating objects. All else must take less than one more. */
const KEPT_GENERATIONS_MAX_COUNT = 5;

/** What must happen in a campaign, so that it tests what it claims to. */
export const EVENTS = [
  ...["write", "deletion", "multipart upload", "tags", "setting", "policy", "legal hold", "version destroyed"],
  ...[
    "re-encryption",
    "purge",
    "node killed",
    "partition",
    "disk lost",
    "runner killed",
    "target error",
    "target full",
  ],
  ...["overlapping rounds", "manual backup", "incomplete round", "idle round", "snapshot by a runner"],
  ...["snapshots pruned", "changes pruned", "contents pruned", "earlier state restored"],
  ...["blob", "blobs pruned", "blobs behind", "rotation", "slow request", "slow chore", "round beside a chore"],
  ...["encrypted target", "plaintext target"],
  ...["drives replaced", "total loss"],
  ...LIES,
  ...DISASTER_EVENTS,
];

/** About a week of a cluster with two runners. Each episode has a fault, and ends with a comparison. Disasters follow. */
export async function runBackup(seed: number) {
  // The password alternates, and so that each size of cluster gets both kinds, it skips a turn after four seeds.
  const hasPassword = (seed + Math.floor(seed / 4)) % 2 === 0;
  const target = hasPassword ? await EncryptedMemoryTarget.create(seed) : new MemoryTarget();
  const site = await Site.start(seed, [3, 3, 1, 4][seed % 4] as number);
  site.note(hasPassword ? "encrypted target" : "plaintext target");
  let problem: string | null = null;
  try {
    await new Run(site, target).all(seed);
  } catch (error) {
    if (!(error instanceof AssertionError || error instanceof CaskError)) throw error;
    problem = error.message;
  }
  return { problem, log: site.cluster.history, events: site.cluster.events };
}

class Run {
  private readonly site: Site;
  private readonly clients: Clients;
  private readonly target: MeasuredTarget;
  private readonly check: RestoreCheck;
  private readonly lies: Lies;
  private readonly runners: (BackupProcess | undefined)[] = [];
  private readonly busy = new Set<BackupProcess>();
  private readonly earlierStates: { readonly atMs: number; readonly lines: Saved[] }[] = [];
  /** The latest time that any runner has reported. */
  private savedUntilMs = 0;
  private blobsSavedUntilMs = 0;
  /** The runners whose snapshot, pruning or search waits for the target. */
  private readonly delayed = new Set<BackupProcess>();
  /** The target fails once when a process reaches this point. */
  private failingPoint: string | undefined;
  private isCalm = true;
  private violation: unknown;

  constructor(site: Site, target: MeasuredTarget) {
    this.target = target;
    this.check = new RestoreCheck(target);
    this.lies = new Lies(site, target);
    this.site = site;
    this.clients = new Clients(site);
  }

  async all(seed: number): Promise<void> {
    const { site, target } = this;
    await this.clients.begin();
    await this.clients.rotate();
    await this.round(0);
    for (let episode = 0; episode < EPISODES_COUNT; episode++) {
      this.isCalm = false;
      await this.clients.change();
      await site.skip(site.pick([2 * HOUR_MS, DAY_MS, DAY_MS, 3 * DAY_MS]));
      await this.injectFault();
      if (site.chance(0.3)) this.lies.begin(site.pick(LIES));
      for (let step = 0; step < STEPS_COUNT; step++) await this.step();
      await this.calmDownAndCompare();
      // This follows the comparison, because it forces a change file, which would hide an overlooked change.
      await this.clients.rotate();
      await this.round(0);
    }
    for (let i = 0; i < CALM_SNAPSHOTS_COUNT; i++) {
      // Runners prune only while they keep a snapshot that is two days old, and the outage must meet their pruning.
      await site.skip(2 * DAY_MS + HOUR_MS);
      await this.round(0);
      if (i < CALM_SNAPSHOTS_COUNT - 1) await this.clients.rotate();
    }
    await this.rotateDespiteOutage();
    const sentCount = target.receivedBytes / GENERATION_BYTES;
    assert(
      sentCount < 1.5 * this.clients.generationsCount,
      `the target has received ${sentCount.toFixed(1)} generations`,
    );
    const keptCount = target.sizeBytes / GENERATION_BYTES;
    assert(keptCount < KEPT_GENERATIONS_MAX_COUNT, `the target holds ${keptCount.toFixed(1)} generations`);
    await this.pruneDespite("lagging listings");
    for (const folder of INDEX_FOLDERS) {
      await this.pruneDespite("empty listing", folder);
      await this.pruneDespite("false 404", folder);
    }
    if (site.hosts.length > 1) await this.replaceAllDrives();
    await assertIntact(target);
    await new Disasters(site, this.clients, target).all();
    await recoverFromTotalLoss(site, this.clients, target, seed);
  }

  /** Gives a change file and a new snapshot a content of their own, and then prunes while the target lies. */
  private async pruneDespite(lie: Lie, folder?: string): Promise<void> {
    const { site, clients, lies } = this;
    await clients.put("docs", "a");
    await this.round(0);
    await clients.put("docs", "a");
    const manual = this.newProcess();
    await this.attempt(manual, async () => {
      if (lie === "lagging listings") lies.begin(lie);
      const { snapshot } = await manual.backUp();
      if (lie !== "lagging listings") lies.begin(lie, folder);
      await removeOld(manual.target, parseKeep("1d"), { after: snapshot, clock: site.clock });
    });
    lies.end();
    await assertIntact(this.target);
  }

  /** The cluster ends up without any volume of its snapshots. It is still the same one, so its backup must go on. */
  private async replaceAllDrives(): Promise<void> {
    const { site } = this;
    for (const host of site.hosts) {
      site.cluster.kill(host, "for a new drive", 0);
      host.disk = new SimDisk({ totalBytes: host.disk.totalBytes });
      await site.heal();
    }
    site.note("drives replaced");
    this.runners.length = 0;
    await this.clients.put("docs", "a");
    assert(await this.round(0), "the backup has stopped after all drives were replaced");
  }

  /** One runner fails after it has sent a generation, and its successor before it has seen that. Nothing is sent twice. */
  private async rotateDespiteOutage(): Promise<void> {
    const { target } = this;
    await this.clients.rotate();
    const beforeBytes = target.receivedBytes;
    for (const point of ["before put changes", "before put locks"]) {
      this.failingPoint = point;
      this.runners[0] = undefined;
      await this.round(0);
    }
    assert(await this.round(0), "the backup has not recovered from an outage");
    assert(target.receivedBytes - beforeBytes < 1.3 * GENERATION_BYTES, "a failed round has lost what it had sent");
  }

  private async finishChores(): Promise<void> {
    for (const runner of this.delayed) {
      this.delayed.delete(runner);
      await this.attempt(runner, () => runner.finishChore());
    }
  }

  private async step(): Promise<void> {
    const { site } = this;
    while (site.chance(0.6)) await this.clients.change();
    if (site.chance(0.1)) await this.clients.purge();
    if (this.busy.size === 0 && site.chance(0.3)) await this.finishChores();
    await (site.chance(0.1) ? this.manualBackup() : this.round(site.chance(0.8) ? 0 : 1));
  }

  private async injectFault(): Promise<void> {
    const { site } = this;
    const host = site.pick(site.hosts);
    const fault = site.pick(
      site.hosts.length === 1 ? ["none", "node killed"] : ["none", "node killed", "partition", "disk lost"],
    );
    site.note(fault, host.uuid);
    if (fault === "none") return;
    if (fault === "partition") return site.isolate(host);
    site.cluster.powerCut(host, fault, site.pick([0, 0, 3_000, Number.POSITIVE_INFINITY]));
    if (fault === "disk lost") host.disk = new SimDisk({ totalBytes: host.disk.totalBytes });
    for (const runner of this.runners) if (runner?.host === host) runner.isKilled = true;
    await site.cluster.pass(1_000);
  }

  /** Returns whether the round was complete. */
  private async round(index: number): Promise<boolean> {
    const { site } = this;
    const former = this.runners[index];
    if (former && this.busy.has(former)) return false;
    const runner = former && !former.isKilled ? former : this.newProcess();
    this.runners[index] = runner;
    if (this.busy.size > 0) site.note("overlapping rounds");
    if (this.delayed.has(runner)) site.note("round beside a chore");
    let isComplete = false;
    await this.attempt(runner, async () => {
      const { savedUntilMs, blobsSavedUntilMs, problem } = await runner.rounds.run(this.savedUntilMs === 0);
      isComplete = savedUntilMs !== null && blobsSavedUntilMs === savedUntilMs;
      if (savedUntilMs !== null && !isComplete) site.note("blobs behind");
      this.blobsSavedUntilMs = Math.max(this.blobsSavedUntilMs, blobsSavedUntilMs ?? 0);
      site.note(savedUntilMs !== null ? "round" : "incomplete round", `of runner ${index}: ${problem}`);
      this.savedUntilMs = Math.max(this.savedUntilMs, savedUntilMs ?? 0);
      if (runner.requests.length === 1) site.note("idle round");
      if (runner.requests.some((request) => request.startsWith("put snapshots/2"))) site.note("snapshot by a runner");
    });
    return isComplete;
  }

  private manualBackup(): Promise<void> {
    const manual = this.newProcess();
    return this.attempt(manual, async () => {
      const { snapshot } = await manual.backUp();
      this.site.note("manual backup", snapshot);
      await removeOld(manual.target, parseKeep("1d"), { after: snapshot, clock: this.site.clock });
    });
  }

  /** Lets a process work under faults. The whole cluster may be lost afterwards, so the promise must hold. */
  private async attempt(process: BackupProcess, work: () => Promise<void>): Promise<void> {
    const { site } = this;
    process.requests.length = 0;
    process.isDataUnreadable = !this.isCalm && site.chance(0.1);
    process.isTargetFull = !this.isCalm && site.chance(0.05);
    this.busy.add(process);
    await work().catch((error: unknown) => {
      if (!(error instanceof CaskError)) throw error;
      site.note(error.message === "the target is full" ? "target full" : "failure", error.message);
    });
    this.busy.delete(process);
    for (const folder of ["snapshots", "changes", "blobs", "contents"]) {
      if (process.requests.some((request) => request.startsWith(`delete ${folder}`))) site.note(`${folder} pruned`);
    }
    site.cluster.say(
      `== ${process.requests.filter((request) => /^put (snapshots|changes|blobs)/.test(request)).join(", ")}`,
    );
    // A violation is thrown only when no round runs, because that might take it for an error of the target.
    try {
      await this.check.assertPromisesKept(this.clients, this.savedUntilMs, this.blobsSavedUntilMs);
    } catch (error) {
      this.violation ??= error;
    }
    if (this.violation && this.busy.size === 0) throw this.violation;
  }

  private newProcess(): BackupProcess {
    const { site } = this;
    const process = new BackupProcess(site, site.pick(site.hosts), this.lies.target);
    process.onPoint = async (point) => {
      if (point === this.failingPoint) {
        this.failingPoint = undefined;
        throw new CaskError("STORAGE_FAILED", "the target has failed");
      }
      if (this.isCalm || process.isKilled) return;
      if (process.canDelayChore && site.chance(point === "after list contents" ? 0.4 : 0.05)) {
        site.note("slow chore", point);
        this.delayed.add(process);
        return process.delayChore();
      }
      if (site.chance(0.01)) {
        site.note("slow request", point);
        site.cluster.time.skippedMs += 50_000;
      }
      if (this.busy.size === 1 && site.chance(0.06)) await this.step();
      if (site.chance(0.06)) await this.clients.change();
      if (site.chance(0.006)) {
        site.note("runner killed", point);
        process.isKilled = true;
      } else if (point !== "before listing" && site.chance(0.012)) {
        site.note("target error", point);
        throw new CaskError("STORAGE_FAILED", "the target has failed");
      }
    };
    return process;
  }

  private async calmDownAndCompare(): Promise<void> {
    const { site, target } = this;
    this.isCalm = true;
    this.lies.end();
    await site.heal();
    await this.finishChores();
    if (!(await this.round(0))) {
      await site.skip(HOUR_MS);
      assert(await this.round(0), "the backup has not recovered an hour after the last fault");
    }
    const lines = await assertEqualsFreshSnapshot(site, target);
    for (const state of this.earlierStates.filter(({ atMs }) => site.nowMs - atMs < 2 * DAY_MS)) {
      assert.deepEqual((await restorable(target, { atMs: state.atMs })).lines, state.lines);
      site.note("earlier state restored");
    }
    await assertPointsAsListed(target);
    this.earlierStates.push({ atMs: site.nowMs, lines });
  }
}
