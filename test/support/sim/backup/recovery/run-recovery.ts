/**
 * An intruder changes rights and objects, and the cluster then loses its disks, its metadata, its latest changes, or
 * nothing. An operator recovers by the printed advice. Each restore is interrupted, completed and repeated, and must
 * keep the three rules.
 */

import assert, { AssertionError } from "node:assert/strict";
import type { RestoreOptions } from "../../../../../src/cli/backup/restore.ts";
import { snapshotPath } from "../../../../../src/cli/backup/snapshot.ts";
import { CaskError, hasCode, messageOf } from "../../../../../src/core/errors.ts";
import { MemoryTarget } from "../../../backup/memory-target.ts";
import { BackupProcess } from "../backup-process.ts";
import { linesOfCluster, restorable } from "../judge.ts";
import { Operator } from "../operator.ts";
import { HOUR_MS, Site } from "../site.ts";
import { ATTACKS, Intruder } from "./intruder.ts";
import { Rights } from "./rights.ts";
import {
  assertNoMixture,
  assertNoRevival,
  assertNoSubstitutes,
  assertNoWidening,
  assertSameAccess,
  OPTION,
} from "./rules.ts";

const LOSSES = ["disks lost", "metadata lost", "disks put back", "nothing lost"] as const;
const PLANS = ["advice followed", "named state first", "state as it was", "newest state damaged"] as const;
export const EVENTS = [...ATTACKS, ...LOSSES, ...PLANS, "restore interrupted", "access rolled back"];

const ATTACKS_MAX_COUNT = 8;
const LACKS_DENY = /left out, because only the saved bucket policy denies .* --rollback-access$/;
/** Gives the new clusters other random ids than any seed of a campaign has. */
const NEW_SEED_OFFSET = 2_000_000;

type Command = Partial<RestoreOptions>;

export async function runRecovery(seed: number) {
  const site = await Site.start(seed, seed % 4 === 0 ? 3 : 1);
  let problem: string | null = null;
  try {
    await new Recovery(site, seed).all();
  } catch (error) {
    if (!(error instanceof AssertionError || error instanceof CaskError)) throw error;
    problem = error.message;
  }
  return { problem, log: site.cluster.history, events: site.cluster.events };
}

class Recovery {
  private readonly site: Site;
  private readonly seed: number;
  private readonly target = new MemoryTarget();
  /** The cluster that is restored. */
  private cluster: Site;
  /** After a loss, a new cluster that gets the same commands without interruptions. */
  private twin: Site | undefined;
  /** The state that limits a restore without the option. */
  private limit: Rights | "damaged" | undefined;

  constructor(site: Site, seed: number) {
    this.site = site;
    this.seed = seed;
    this.cluster = site;
  }

  async all(): Promise<void> {
    const { site } = this;
    const intruder = new Intruder(site);
    const runner = new BackupProcess(site, site.first, this.target);
    await intruder.setUp();
    await site.cluster.pass(3_000);
    const copies = site.hosts.map(({ run }) => run?.copyOfDirectory());
    await intruder.grow();
    await runner.rounds.run(true);
    const healthy = new Rights(await linesOfCluster(site));
    const atMs = site.nowMs;
    await site.skip(HOUR_MS);

    if (site.chance(0.5)) await intruder.deleteExports();
    for (let count = 1; count === 1 || (count <= ATTACKS_MAX_COUNT && site.chance(0.8)); count++) {
      await intruder.attack();
      if (site.chance(0.2)) await runner.rounds.run(false);
    }
    const loss = site.pick(LOSSES);
    const plan = loss === "nothing lost" || loss === "disks put back" ? "named state first" : site.pick(PLANS);
    const lastSnapshot = plan === "newest state damaged" || site.chance(0.3) ? await runner.backUp() : undefined;
    await site.cluster.pass(3_000);
    await runner.rounds.run(false);
    const newest = new Rights(await linesOfCluster(site));
    site.note(loss);
    site.note(plan);
    if (loss === "disks put back") await this.putBack(copies, newest);
    else if (loss !== "nothing lost") await this.lose(loss, newest);

    if (plan === "state as it was") {
      this.limit = undefined;
      await this.restore({ atMs, rollbackAccess: true, replace: true });
      return this.assertRecovered(healthy);
    }
    if (plan === "advice followed") await this.followAdvice(newest);
    else {
      if (plan === "newest state damaged") this.damage(lastSnapshot?.snapshot as string);
      const advice = await this.restore({ atMs });
      await this.restore({ atMs, keys: true });
      await this.assertKeysAsPromised(advice);
    }
    const output = await this.restore({ atMs, keys: true, replace: true });
    if (output.some((line) => line.includes(OPTION))) {
      await this.restore({ atMs, rollbackAccess: true, replace: site.chance(0.5) });
      site.note("access rolled back");
    }
    await this.assertRecovered(healthy);
  }

  private async lose(loss: (typeof LOSSES)[number], newest: Rights): Promise<void> {
    const { site } = this;
    this.limit = newest;
    this.twin = await this.newSite(1);
    if (loss === "disks lost") this.cluster = await this.newSite(2);
    else {
      for (const host of site.hosts) {
        site.cluster.kill(host, "for the loss of its metadata", 0);
        host.disk.metastore = undefined;
      }
      await site.heal();
    }
    // A timer may make a backup of the empty cluster before anybody restores it.
    if (site.chance(0.3)) await this.terminalOf(this.cluster).backUp();
  }

  /** The cluster is then older than the named state, and goes on saving in some runs. */
  private async putBack(copies: readonly (Uint8Array | undefined)[], newest: Rights): Promise<void> {
    const { site } = this;
    this.limit = newest;
    for (const [index, host] of site.hosts.entries()) {
      site.cluster.kill(host, "for the copy", 0);
      host.disk.metastore = copies[index];
    }
    await site.heal();
    if (site.chance(0.5)) await this.terminalOf(site).rounds.run(false);
  }

  private async newSite(number: number): Promise<Site> {
    const site = await Site.start(this.seed + number * NEW_SEED_OFFSET, 1);
    await site.skip(this.site.nowMs - site.nowMs + HOUR_MS);
    return site;
  }

  private damage(snapshot: string): void {
    const path = snapshotPath(snapshot);
    const bytes = this.target.files.get(path) as Buffer;
    this.target.files.set(path, bytes.subarray(0, this.site.pick([10, bytes.length - 10])));
    this.limit = "damaged";
  }

  /** The advice alone must bring back the newest state's access and objects, and the objects of a mass deletion. */
  private async followAdvice(newest: Rights): Promise<void> {
    const terminal = this.terminalOf(this.cluster);
    const warning = await terminal.rounds.run(true).then(() => '"cask restore /backup --keys"', messageOf);
    // If the intruder has deleted an object and its Deny, the object comes back only with the option, which follows.
    const restore = ({ onProblem, ...command }: Command) =>
      this.restore({ ...command, onProblem: (problem) => LACKS_DENY.test(problem) || onProblem?.(problem) });
    await new Operator(terminal, restore).restoreAsAdvised(warning);
    const recovered = await this.rightsOf(this.cluster);
    assertSameAccess(recovered, newest);
    for (const path of [...newest.objects.keys(), "exports/1.csv"]) {
      assert(recovered.objects.has(path), `${path} has not come back`);
    }
  }

  private async assertKeysAsPromised(advice: readonly string[]): Promise<void> {
    const { iam } = await this.rightsOf(this.cluster);
    for (const line of advice) {
      const what = /^left out (.*); --keys restores it$/.exec(line)?.[1];
      assert(what === undefined || iam.has(what), `--keys has not restored ${what}`);
    }
  }

  private async assertRecovered(healthy: Rights): Promise<void> {
    const recovered = await this.rightsOf(this.cluster);
    for (const path of healthy.objects.keys()) {
      assert.equal(recovered.contentOf(path), healthy.contentOf(path), `${path} has not come back`);
    }
    assertSameAccess(recovered, healthy);
  }

  /** Runs one command until it is complete, judges it, and returns what it has printed. */
  private async restore(command: Command): Promise<string[]> {
    const { site, cluster, twin } = this;
    site.note("restore", JSON.stringify(command));
    const before = await this.rightsOf(cluster);
    const output: string[] = [];
    const print = (line: string) => void output.push(line);
    const options = { ...command, onNote: print, onProblem: print };
    const midway: Rights[] = [];
    while (site.chance(0.6)) {
      await this.interrupt(options);
      midway.push(await this.rightsOf(cluster));
    }
    const { snapshot, changes_until: until } = await this.terminalOf(cluster).restore(options);
    for (const line of output) site.cluster.say(`== ${line}`);

    const after = await this.rightsOf(cluster);
    const state = await restorable(this.target, { wanted: snapshot, atMs: until ? Date.parse(until) : undefined });
    const restored = { before, after, named: new Rights(state.lines), output };
    if (command.rollbackAccess) {
      for (const rights of midway) assertNoMixture(restored, rights);
      assertSameAccess(after, restored.named);
    } else {
      assertNoSubstitutes(restored, command.keys === true);
      for (const rights of [...midway, after]) assertNoWidening({ before, after: rights });
    }
    if (this.limit && !command.rollbackAccess) assertNoRevival(restored, this.limit);

    const again = await this.terminalOf(cluster).restore(command);
    assert.equal(again.restored, 0, "the repetition has restored something");
    assert.deepEqual((await this.rightsOf(cluster)).summary, after.summary, "the repetition has changed the cluster");
    if (twin) {
      await this.terminalOf(twin).restore(command);
      assert.deepEqual(after.summary, (await this.rightsOf(twin)).summary, "the interruptions have changed the result");
    }
    return output;
  }

  private async interrupt(options: Command): Promise<void> {
    const { site } = this;
    const terminal = this.terminalOf(this.cluster);
    let remaining = site.pick([0, 1, 2, 3, 4, 6, 9, 12, 16, 24]);
    terminal.onPoint = async (point) => {
      if (point === "before restoring" && remaining-- === 0) terminal.isKilled = true;
    };
    await terminal.restore(options).catch((error: unknown) => {
      if (!terminal.isKilled || hasCode(error, "PRECONDITION_FAILED")) throw error;
      site.note("restore interrupted");
    });
  }

  private terminalOf(site: Site): BackupProcess {
    return new BackupProcess(site, site.first, this.target);
  }

  private async rightsOf(site: Site): Promise<Rights> {
    return new Rights(await linesOfCluster(site));
  }
}
