import assert from "node:assert/strict";
import { hash } from "node:crypto";
import { keyOfHex } from "../../../../src/core/key.ts";
import type { MeasuredTarget } from "../../backup/memory-target.ts";
import { BackupProcess } from "./backup-process.ts";
import { type Clients, GENERATION_BYTES } from "./clients.ts";
import { assertIntact, blobsIn, linesOfCluster, valuesIn } from "./judge.ts";
import { Operator } from "./operator.ts";
import { DAY_MS, HOUR_MS, type Site } from "./site.ts";

/** The archive outweighs all other data, so that the loss of 14 of its objects is more than half of the cluster's bytes. */
const ARCHIVE_COUNT = 20;
const ARCHIVED_BYTES = 20_000;
/** How many objects a faulty job deletes on each day. In the last two, no single day loses half. */
const DELETION_PLANS = [[18], [20], [8, 10], [2, 16], [8, 12], [8, 7], [8, 7, 3]];
/** After this many days, `keep=` alone would have pruned everything from before. */
const PRUNED_AFTER_DAYS = 4;

export const DISASTER_EVENTS = [
  ...["loss in one day", "loss over days", "upload during a loss", "loss undone"],
  ...["objects rolled back", "blobs rolled back"],
];

/** Loses data in ways that replicas don't cover. Days later, an operator must get it back by following cask's advice. */
export class Disasters {
  private readonly site: Site;
  private readonly clients: Clients;
  private readonly target: MeasuredTarget;
  private readonly operator: Operator;
  private runner: BackupProcess;
  /** The hash that each object must have after the recovery. */
  private readonly expected = new Map<string, string>();

  constructor(site: Site, clients: Clients, target: MeasuredTarget) {
    this.site = site;
    this.clients = clients;
    this.target = target;
    this.operator = new Operator(this.newProcess());
    this.runner = this.newProcess();
  }

  async all(): Promise<void> {
    await this.massDeletion();
    await this.rollback();
    await assertIntact(this.target);
  }

  private async massDeletion(): Promise<void> {
    const { site, target, operator } = this;
    const statesCount = await this.deleteArchive();
    await this.passDays(PRUNED_AFTER_DAYS);
    const heldBytes = target.sizeBytes;
    await this.passDays(2);
    assert(target.sizeBytes < heldBytes + 1.5 * GENERATION_BYTES, "turnover fills the target after a loss");

    const warning = (await this.round()) ?? assert.fail("the loss is not reported");
    const restoresCount = await operator.restoreAsAdvised(warning);
    await this.assertRecovered();
    assert.equal(restoresCount, statesCount, `${restoresCount} restores were advised, but ${statesCount} suffice`);
    await operator.acceptAsAdvised(warning);
    await this.passDays(1);
    assert.equal(await this.round(), null);
    assert(target.sizeBytes < heldBytes, "an accepted loss still takes space");
    site.note("loss undone");
  }

  /** Returns how many states it takes to have all deleted objects. */
  private async deleteArchive(): Promise<number> {
    const { site, clients } = this;
    const names = Array.from({ length: ARCHIVE_COUNT }, (_, i) => `old/${i}`);
    for (const name of names) await this.archive(name, ARCHIVED_BYTES);
    await this.passDays(1);
    await this.archive("in no snapshot");
    await this.round();
    await clients.remove("archive", "in no snapshot");

    const plan = site.pick(DELETION_PLANS);
    const hasUpload = plan.length > 1 && site.chance(0.5);
    site.note(plan.length > 1 ? "loss over days" : "loss in one day", plan.join());
    for (const [day, count] of plan.entries()) {
      if (hasUpload && day === 1) {
        site.note("upload during a loss");
        await this.archive("during the loss");
        await this.round();
        await clients.remove("archive", "during the loss");
      }
      for (const name of names.splice(0, count)) {
        await clients.remove("archive", name);
        if (site.chance(0.1)) await this.round();
      }
      await this.round();
      await this.passDays(1);
    }
    return hasUpload ? 2 : 1;
  }

  /** Puts back the metadata of all nodes from a copy, and removes the blob that was stored after it. */
  private async rollback(): Promise<void> {
    const { site, operator } = this;
    const hasObjects = site.chance(0.6);
    site.note(hasObjects ? "objects rolled back" : "blobs rolled back");
    const copies = site.hosts.map(({ run }) => run?.copyOfDirectory());
    if (hasObjects) await this.archive("after the copy");
    await this.round();
    await this.clients.postBlob("after the copy");
    await this.round();
    const blob = hash("sha1", "after the copy");
    await site.cluster.pass(3_000);
    for (const host of site.hosts) await site.ask(host, ({ localPeer }) => localPeer.remove(keyOfHex(blob)));
    for (const [index, host] of site.hosts.entries()) {
      site.cluster.kill(host, "for the copy", 0);
      if (hasObjects) host.disk.metastore = copies[index];
    }
    await site.heal();
    this.runner = this.newProcess();
    await this.round();
    assert(this.runner.missingBlobs.includes(keyOfHex(blob)), "the cluster is not told that it has lost a blob");

    if (hasObjects) {
      await this.passDays(site.pick([0, PRUNED_AFTER_DAYS]));
      const warning = (await this.round()) ?? assert.fail("the rollback is not reported");
      await operator.restoreAsAdvised(warning);
      await operator.acceptAsAdvised(warning);
    } else {
      await operator.run("cask restore /backup"); // as the node's notice about lost blobs advises
    }
    await this.assertRecovered();
    assert.equal(await this.round(), null);
  }

  private async archive(name: string, sizeBytes = 100): Promise<void> {
    const text = name.padEnd(sizeBytes);
    await this.clients.put("archive", name, text);
    this.expected.set(`archive/${name}`, hash("sha256", text));
  }

  private async assertRecovered(): Promise<void> {
    const lines = await linesOfCluster(this.site);
    const objects = valuesIn(lines);
    const blobs = blobsIn(lines);
    for (const [path, sha256] of this.expected) assert.equal(objects.get(path), sha256, `${path} has not come back`);
    for (const sha1 of this.clients.blobs.keys()) assert(blobs.has(sha1), `the blob ${sha1} has not come back`);
  }

  /** Each day has a snapshot, a pruning, and a new generation of rotating keys. */
  private async passDays(count: number): Promise<void> {
    for (let day = 0; day < count; day++) {
      await this.site.skip(DAY_MS + HOUR_MS);
      await this.round();
      await this.clients.rotate();
      await this.round();
    }
  }

  /** Returns what the status would say. */
  private async round(): Promise<string | null> {
    return (await this.runner.rounds.run(false)).problem;
  }

  private newProcess(target = this.target): BackupProcess {
    return new BackupProcess(this.site, this.site.pick(this.site.hosts), target);
  }
}
