/**
 * Judges searches that ask only the home of a blob, in clusters of 10 to 100 nodes. Clients store and ask while the
 * cluster is upgraded from 0.11, partitioned, enlarged, drained, filled and crashed. The judge requires:
 *
 * - No acknowledged blob gets a 404, and none could if the worst node failed.
 * - After each disturbance, all nodes trust the homes again, and a miss takes at most six requests.
 * - With up to four nodes down, uploads succeed. A miss gets 503 only if two nodes of its home are down.
 */

import type { Outcome } from "../campaign.ts";
import type { NodeRun } from "../node-run.ts";
import type { Host, SimCluster } from "../sim-cluster.ts";
import { SimDisk } from "../sim-disk.ts";
import { Judge } from "./judge.ts";
import { Site } from "./site.ts";

const SCENES_COUNT = 4;
const CALM_MAX_MS = 300_000;

const SCENES = [
  "partition",
  "growth",
  "growth behind a partition",
  "drain",
  "full disks",
  "outage",
  "rollback",
  "rollback of all",
] as const;

export const EVENTS = [
  ...SCENES,
  "upgrade",
  "put acknowledged",
  "put not acknowledged",
  "trimmed",
  "503 for a stored blob",
  "404 with two nodes down",
  "503 with two nodes down",
];

/** Most seeds are small, because the simulator takes quadratic time. */
function foundersCountOf(seed: number): number {
  if (seed % 50 === 0) return 92;
  return seed % 10 === 0 ? 30 : 10 + (seed % 9);
}

export async function runHomes(seed: number): Promise<Outcome> {
  const site = new Site(seed, foundersCountOf(seed));
  const { cluster } = site;
  const history = new History(site);
  await site.found(foundersCountOf(seed));
  await history.run();
  for (const host of cluster.hosts) cluster.kill(host, "the end", Number.POSITIVE_INFINITY);
  return { problem: cluster.oracle.breaches[0] ?? null, log: cluster.history, events: cluster.events };
}

class History {
  private readonly site: Site;
  private readonly cluster: SimCluster;
  private readonly judge: Judge;

  constructor(site: Site) {
    this.site = site;
    this.cluster = site.cluster;
    this.judge = new Judge(site);
  }

  async run(): Promise<void> {
    const { site, cluster } = this;
    await this.clients(2_000);
    if (cluster.settings.isRelease011) await this.upgrade();
    await this.calmDown();
    for (const scene of site.pick(SCENES, SCENES_COUNT)) {
      if (cluster.oracle.breaches.length > 0) return;
      cluster.say(`scene: ${scene}`);
      cluster.count(scene);
      await this[scene]();
      await this.calmDown();
    }
  }

  /** While most disks are full, 0.11 stores blobs far from their owners. */
  private async upgrade(): Promise<void> {
    const { site, cluster } = this;
    cluster.count("upgrade");
    const full = this.fill();
    await this.clients(8_000);
    const stepCount = Math.ceil(site.members.length / 10);
    for (const [i, host] of cluster.hosts.entries()) {
      site.restart(host, { isRelease011: false }, "upgrade");
      if (host.run === null && i % stepCount === 0 && !host.retired) await this.clients(1_500);
    }
    await this.clients(10_000);
    this.makeRoom(full);
  }

  async rollback(): Promise<void> {
    const { site } = this;
    const [host] = site.pick(site.members, 1) as [Host];
    site.restart(host, { isRelease011: true }, "rollback");
    await this.cluster.pass(5_000);
    const full = this.fill();
    await this.clients(10_000, [host]);
    site.restart(host, { isRelease011: false }, "upgrade");
    await this.clients(10_000);
    this.makeRoom(full);
  }

  async "rollback of all"(): Promise<void> {
    const { site, cluster } = this;
    for (const host of site.members) site.restart(host, { isRelease011: true }, "rollback");
    const full = this.fill();
    await this.clients(12_000);
    for (const host of site.members) site.restart(host, { isRelease011: false }, "upgrade");
    await cluster.pass(1_000);
    await this.clients(8_000);
    this.makeRoom(full);
  }

  async partition(): Promise<void> {
    const { site } = this;
    const side = site.pick(site.members, site.between(0, 1) ? 2 : site.between(3, site.members.length / 2));
    site.cutOff(side);
    await this.clients(10_000, side);
    for (const host of site.pick(site.members, 2)) this.cluster.powerCut(host, "in a partition", 1_000);
    await this.clients(site.between(2_000, 25_000));
    this.cluster.network.healLinks();
    await this.clients(3_000);
  }

  async growth(): Promise<void> {
    const { site } = this;
    const added = site.add(site.between(1, 4));
    await this.clients(site.between(1_000, 4_000), added);
    const [down] = site.pick(site.members, 1) as [Host];
    this.cluster.kill(down, "during growth", 8_000);
    await this.clients(10_000);
  }

  async "growth behind a partition"(): Promise<void> {
    const { site } = this;
    const old = site.pick(site.members, site.between(2, 3));
    const side = [...old, ...site.add(4)];
    site.cutOff(side);
    await this.clients(20_000, side);
    this.cluster.network.healLinks();
    await this.clients(3_000);
  }

  async drain(): Promise<void> {
    const { site, cluster } = this;
    const leaving = site.pick(site.members, site.between(1, 2));
    for (const { run } of leaving) void run?.antiEntropy.drain.begin();
    const isDone = ({ run }: Host) => run?.antiEntropy.drain.status().state === "done";
    await this.clients(5_000);
    if (!(await this.passUntil("the drain ends", () => leaving.every(isDone)))) return;
    for (const host of leaving) {
      cluster.kill(host, "drained", Number.POSITIVE_INFINITY);
      Object.assign(host, { retired: true, disk: new SimDisk() });
      site.members.splice(site.members.indexOf(host), 1);
    }
    await this.clients(3_000);
    const isDead = (run: NodeRun) => leaving.every(({ uuid }) => !run.cluster.view().node(uuid)?.live);
    await this.passUntil("all know of its end", () => cluster.running().every(isDead));
    for (const run of cluster.running()) for (const { uuid } of leaving) void run.cluster.forget(uuid);
    await this.clients(2_000);
  }

  async "full disks"(): Promise<void> {
    const { site, cluster } = this;
    const full = this.fill();
    const refusedBefore = cluster.events.get("put not acknowledged");
    await this.clients(20_000);
    if (cluster.events.get("put not acknowledged") !== refusedBefore) {
      cluster.oracle.breach("an upload has failed, although all nodes run and enough have room");
    }
    // Without uploads, the nodes begin another epoch, which the blobs that are astray must hold up.
    const quietUntilMs = cluster.time.nowMs + 45_000;
    await this.passUntil("the clients return", () => cluster.time.nowMs >= quietUntilMs);
    for (const host of site.pick(site.members, 2)) cluster.powerCut(host, "beside full disks", 4_000);
    await this.clients(10_000);
    this.makeRoom(full);
  }

  async outage(): Promise<void> {
    const { site, cluster, judge } = this;
    const down = site.pick(site.members, 4);
    for (const host of down.slice(0, 2)) cluster.powerCut(host, "an outage", Number.POSITIVE_INFINITY);
    await cluster.pass(10_000);
    const [asking] = site.pick(cluster.running(), 1) as [NodeRun];
    const answers = (await judge.miss(asking, 24)).map(({ answer }) => answer);
    for (const answer of answers) cluster.count(`${answer} with two nodes down`);
    if (!answers.includes(404)) cluster.oracle.breach("with two nodes down, no miss gets a 404");

    const refusedBefore = cluster.events.get("put not acknowledged");
    for (const host of down.slice(2)) cluster.powerCut(host, "an outage", Number.POSITIVE_INFINITY);
    await this.clients(25_000);
    if (cluster.events.get("put not acknowledged") !== refusedBefore) {
      cluster.oracle.breach("an upload has failed with only four nodes down");
    }
    for (const host of down) host.startAtMs = 0;
    await this.clients(3_000);
  }

  /** Leaves four nodes with room, so that most homes have too few. */
  private fill(): Host[] {
    const { members } = this.site;
    const full = this.site.pick(members, members.length - 4);
    for (const { disk } of full) disk.freeBytes = 20_000; // below CASK_KEEP_FREE even without the ballast
    return full;
  }

  private makeRoom(full: readonly Host[]): void {
    for (const { disk } of full) disk.freeBytes = 2 ** 30;
  }

  /** Each half second, clients store a blob through one of these hosts, and ask any nodes for stored ones. */
  private async clients(ms: number, through = this.site.members): Promise<void> {
    const { site, cluster, judge } = this;
    for (const endMs = cluster.time.nowMs + ms; cluster.time.nowMs < endMs;) {
      const hosts = site.pick(
        through.filter(({ run }) => run?.ready && run.cluster.joined),
        1,
      );
      for (const { run } of hosts) void cluster.upload(run as NodeRun, Buffer.from(site.random.hex(20)));
      const { acknowledged } = judge;
      for (const blob of [...acknowledged.slice(-2), ...site.pick(acknowledged, 1)]) {
        for (const run of site.pick(cluster.running(), 1))
          void judge.ask(run, blob, site.between(0, 1) ? "GET" : "HEAD");
      }
      await cluster.pass(500);
      judge.checkWitnesses();
    }
  }

  private async calmDown(): Promise<void> {
    const { site, cluster, judge } = this;
    const trusts = ({ run }: Host) =>
      run?.ready && run.parts.members.epochs.wanted && run.parts.members.epochFile.saved.stage === "confirmed";
    const isAtRest = ({ run }: Host) => {
      const { reconcile, repair, trim } = (run as NodeRun).antiEntropy.status();
      const isUp = run?.cluster.view().nodes.filter(({ live }) => live).length === site.members.length;
      return isUp && reconcile.caughtUp && repair.waiting + repair.retries + trim.waiting === 0;
    };
    await cluster.pass(3_000); // for the requests that are still running
    // The next placement table begins another epoch.
    if (cluster.settings.usesTable) await cluster.pass(15_000);
    const isCalm = () => site.members.every((host) => trusts(host) && isAtRest(host));
    if (!(await this.passUntil("all nodes trust the homes", isCalm))) return;
    const results = await judge.miss(site.pick(cluster.running(), 1)[0] as NodeRun, 4);
    const wrong = results.find(({ answer, requestsCount }) => answer !== 404 || requestsCount > 6);
    if (wrong) cluster.oracle.breach(`a miss got ${wrong.answer} after ${wrong.requestsCount} requests`);
  }

  private async passUntil(what: string, isDone: () => boolean): Promise<boolean> {
    const { cluster } = this;
    for (const endMs = cluster.time.nowMs + CALM_MAX_MS; !isDone(); await cluster.pass(500)) {
      this.judge.checkWitnesses();
      if (cluster.time.nowMs < endMs) continue;
      cluster.oracle.breach(`waited too long until ${what}`);
      return false;
    }
    return true;
  }
}
