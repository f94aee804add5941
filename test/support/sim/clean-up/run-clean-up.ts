import type { Outcome } from "../campaign.ts";
import { isGood } from "../oracle.ts";
import type { Host } from "../sim-cluster.ts";
import type { SimDisk } from "../sim-disk.ts";
import { NO_FAULTS } from "../sim-network.ts";
import { Clients } from "./clients.ts";
import type { Content } from "./ledger.ts";
import { Site, Violation } from "./site.ts";

/** What must happen in 100 seeds. */
export const EVENTS = [
  "blob collected",
  "blob kept as marked",
  "blob kept as read",
  "blob kept as recent",
  "blob kept as used",
  "wrong list",
  "stale list",
  "collected blob uploaded again",
  "clean-up finished",
  "clean-up refused",
  "clean-up stopped",
  "fault: crash",
  "fault: partition",
  "fault: freeze",
  "fault: all nodes crash",
  "old copy returns with a collected blob",
  "removed node returns with a collected blob",
  "fault during a return",
];

const ROUNDS_COUNT = 3;
const STORM_MS = 90_000;

/**
 * Clean-ups with right, wrong and stale lists, beside uploads and downloads of the same contents, and with crashes,
 * partitions and returning disks. A blob is *protected* unless two lists have lacked it, the second was made long enough
 * after the first, and nobody has named or used it in between. The judge requires:
 *
 * - A protected blob has an intact replica at all times, and never gets 404. No run even begins to delete it.
 * - As long as no disk is lost, an upload keeps a write quorum of replicas, although a clean-up meets it.
 * - Once the cluster has come to rest, no disk has a collected blob, and no node serves it.
 * - But all nodes serve the collected blobs of a disk that an operator brings back.
 * - Without faults, two runs finish, and delete the blobs that their lists lack.
 */
export async function runCleanUp(seed: number): Promise<Outcome> {
  const run = new Run(seed);
  let problem: string | null = null;
  try {
    await run.begin();
    for (let round = 0; round < ROUNDS_COUNT; round++) await run.round();
  } catch (error) {
    if (!(error instanceof Violation)) throw error;
    problem = error.message;
  }
  return { problem, log: run.site.cluster.history, events: run.site.cluster.events };
}

class Run {
  readonly site: Site;
  private readonly clients: Clients;
  /** No node has been removed, and no disk replaced by an old copy, since this time. */
  private disksKeptSinceMs = 0;

  constructor(seed: number) {
    this.site = new Site(seed);
    this.clients = new Clients(this.site);
  }

  async begin(): Promise<void> {
    await this.site.comeToRest();
    await this.during(this.clients.uploadAll());
    await this.site.comeToRest();
  }

  async round(): Promise<void> {
    const { site } = this;
    const bringBack = site.chance(0.5) ? this.copyDisk() : await this.removeNode();
    await this.storm();
    await this.judgeAtRest();
    await this.calmCleanUp();
    await this.returnDisk(bringBack);
    await this.judgeAtRest();
  }

  /** Uploads, downloads, clean-ups and faults at once. */
  private async storm(): Promise<void> {
    const { site, clients } = this;
    const { cluster } = site;
    const endMs = cluster.time.nowMs + STORM_MS;
    const repeat = async (pauseMaxMs: number, work: () => unknown) => {
      while (cluster.time.nowMs < endMs) {
        await work();
        await site.sleep(site.between(0, pauseMaxMs));
      }
    };
    const use = async (content?: Content) => {
      const how = site.pick(["upload", "GET", "HEAD"] as const);
      await (how === "upload" ? clients.upload(content) : clients.read(how, content));
    };
    const cleanUp = () => {
      const list = clients.list(site.pick(["right", "right", "wrong", "stale"] as const));
      return clients.cleanUp(list, site.pick([0, 0, 2_000, 10_000]), meetBatch);
    };
    const meetBatch = (batch: readonly Content[]) => {
      for (const content of batch.filter(() => site.chance(0.3))) {
        void site.sleep(site.between(0, 150)).then(() => use(content));
      }
      for (const content of batch) void site.sleep(site.between(0, 150)).then(() => clients.read("backup", content));
      if (site.chance(0.15)) void site.sleep(site.between(0, 80)).then(() => this.fault());
    };
    if (site.chance(0.5)) Object.assign(cluster.network.faults, { loss: 0.003, duplication: 0.02, slowMs: 300 });
    await this.during(
      Promise.all([
        repeat(3_000, () => clients.upload()),
        repeat(2_000, use),
        repeat(1_000, () => clients.read("backup")),
        repeat(8_000, cleanUp),
        repeat(50_000, () => site.chance(0.6) && (site.chance(0.2) ? this.crashAll() : this.fault())),
      ]),
    );
    await this.during(site.sleep(15_000));
    Object.assign(cluster.network.faults, NO_FAULTS);
  }

  private crashAll(): void {
    const { cluster, members } = this.site;
    cluster.count("fault: all nodes crash");
    for (const host of members) cluster.powerCut(host, "of all machines", 500);
  }

  /** Returns how long the fault lasts. */
  private fault(host = this.site.pick(this.site.members)): number {
    const { site } = this;
    const { cluster } = site;
    const lastsMs = site.between(300, 12_000);
    const kind = site.pick(["crash", "crash", "partition", "partition", "freeze"] as const);
    cluster.count(`fault: ${kind}`);
    cluster.say(`${kind} of ${host.uuid} for ${lastsMs} ms`);
    if (kind === "freeze") host.run?.freeze(lastsMs);
    else if (kind === "crash") cluster[site.pick(["kill", "powerCut"] as const)](host, "a crash", lastsMs);
    else {
      for (const other of cluster.hosts.filter((each) => each !== host)) {
        cluster.network.block(host.url, other.url);
        cluster.network.block(other.url, host.url);
      }
      void site.sleep(lastsMs).then(() => cluster.network.healLinks());
      // Only this node learns of these uses.
      for (const content of site.ledger.contents.values()) {
        if (host.run?.ready && site.chance(0.3)) void this.clients.read("HEAD", content, host.run);
      }
    }
    return lastsMs;
  }

  private async calmCleanUp(): Promise<void> {
    const { site, clients } = this;
    await this.during(clients.uploadAll());
    await site.comeToRest();
    if (site.hasNoAgreedTime) return;
    for (let run = 0; run < 2; run++) {
      await this.during(site.sleep(30_000));
      if (!(await this.during(clients.cleanUp(clients.list("right"), 10_000, () => undefined)))) {
        throw new Violation("a clean-up does not finish without faults");
      }
    }
    const collectedCount = site.ledger.inState("collected").length;
    if (collectedCount < site.ledger.contents.size / 2) {
      throw new Violation(`a clean-up without faults has collected only ${collectedCount} blobs`);
    }
  }

  /** Takes a copy of a disk, and returns the function that puts it back. */
  private copyDisk(): () => Host {
    const { site } = this;
    const host = site.pick(site.members);
    site.cluster.powerCut(host, "to copy its disk", 500);
    const copy = host.disk;
    host.disk = copy.crash(site.random);
    return () => {
      site.cluster.kill(host, "an old copy of its disk is put back", 500);
      host.disk = copy.crash(site.random);
      this.disksKeptSinceMs = site.cluster.time.nowMs;
      this.countReturn("old copy", copy);
      return host;
    };
  }

  /** Removes a node from the members, and returns the function that starts it again. */
  private async removeNode(): Promise<() => Host> {
    const { site } = this;
    const { cluster } = site;
    const host = site.pick(site.members);
    host.retired = true;
    this.disksKeptSinceMs = cluster.time.nowMs;
    cluster.kill(host, "it is removed", Number.POSITIVE_INFINITY);
    await this.during(site.sleep(30_000));
    await this.during(Promise.all(cluster.running().map((run) => run.cluster.forget(host.uuid))));
    await site.comeToRest();
    return () => {
      Object.assign(host, { retired: false, startAtMs: 0 });
      this.countReturn("removed node", host.disk);
      return host;
    };
  }

  private countReturn(what: string, disk: SimDisk): void {
    const { ledger, cluster } = this.site;
    const hasCollected = ledger.inState("collected").some(({ blob }) => isGood(disk, blob));
    if (hasCollected) cluster.count(`${what} returns with a collected blob`);
  }

  /** Clients upload collected contents again, and download them, while the old disk catches up. */
  private async returnDisk(bringBack: () => Host): Promise<void> {
    const { site, clients } = this;
    await site.comeToRest();
    const host = bringBack();
    const collected = site.ledger.inState("collected");
    const returned = collected.filter(({ blob }) => isGood(host.disk, blob));
    for (const content of returned) content.state = "open";
    const requests = collected.map(async (content) => {
      await site.sleep(site.between(0, 8_000));
      if (site.chance(0.5)) await (site.chance(0.5) ? clients.upload(content) : clients.read("GET", content));
    });
    if (site.chance(0.4)) {
      await this.during(site.sleep(site.between(500, 6_000)));
      site.cluster.count("fault during a return");
      this.fault(site.chance(0.6) ? host : site.pick(site.members));
    }
    await this.during(Promise.all(requests));
    await site.comeToRest();
    for (const content of returned) content.state = "protected";
  }

  private async judgeAtRest(): Promise<void> {
    const { site, clients } = this;
    await site.comeToRest();
    await this.during(site.sleep(30_000));
    for (const { blob } of site.ledger.inState("collected")) {
      const holder = site.members.find(({ run }) => run?.known.has(blob.key));
      if (holder) throw new Violation(`the collected blob ${blob.key} is back on ${holder.uuid}`);
    }
    const downloads = site.cluster.running().flatMap((run) =>
      [...site.ledger.contents.values()].map(async (content) => {
        const expected = { protected: "served", collected: "absent", open: undefined }[content.state];
        const answer = await clients.read("backup", content, run);
        if (!expected || answer === expected) return;
        clients.problem ??= `the ${content.state} blob ${content.blob.key} is ${answer} at ${run.uuid}`;
      }),
    );
    await this.during(Promise.all(downloads));
  }

  /** Lets time pass until the work has ended, and looks at the disks meanwhile. */
  private async during<T>(work: Promise<T>): Promise<T> {
    const { cluster } = this.site;
    const progress = { hasEnded: false };
    const end = () => {
      progress.hasEnded = true;
    };
    work.then(end, end);
    while (!progress.hasEnded) {
      await cluster.pass(250);
      this.requireReplicas();
      if (this.clients.problem) throw new Violation(this.clients.problem);
    }
    return work;
  }

  private requireReplicas(): void {
    const { cluster, ledger, members } = this.site;
    for (const { blob, acknowledgedMs, hasQuorum } of ledger.inState("protected")) {
      const neededCount = hasQuorum && acknowledgedMs > this.disksKeptSinceMs ? cluster.settings.writeQuorum : 1;
      const count = members.filter(({ disk }) => isGood(disk, blob)).length;
      if (count < neededCount) throw new Violation(`the protected blob ${blob.key} has ${count} replicas`);
    }
  }
}
