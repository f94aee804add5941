import { notReadyBecause } from "../../../../src/api/status/readiness.ts";
import { BUCKET } from "../names/requests.ts";
import type { NodeRun } from "../node-run.ts";
import type { Host } from "../sim-cluster.ts";
import { Clients } from "./clients.ts";
import { GARBAGE_KINDS, Garbage } from "./garbage.ts";
import { type GoAhead, Judge } from "./judge.ts";
import { reviveCollectedObject } from "./revival.ts";
import { Site, Violation } from "./site.ts";
import { Wholesale } from "./wholesale.ts";

const ROUNDS_COUNT = 3;
const BURST_COUNT = 4;
const FAULTLESS_STEPS_COUNT = 12;

/** A backlog that takes longer to fetch than an upload waits for its quorum. */
const BACKLOG = { rowCount: 1_200, rowMs: 30 };

const QUESTIONS = ["dashboard", "status", "probe", "wait"] as const;
const FAULTS = [
  "slowLink",
  "slowUplink",
  "constantUploads",
  "partition",
  "crashAfterUploads",
  "absence",
  "backlog",
] as const;

/**
 * The cluster first works without faults. Then, in each round, a fault leaves uploads short of replicas, or a machine
 * short of metadata. An operator asks cask, and stops a machine if it agrees. At the end, a rebuild revives an object that
 * all nodes have garbage-collected. A second cluster then meets `Wholesale` damage.
 */
export async function runHealth(seed: number) {
  const site = new Site(seed);
  const rounds = new Rounds(site);
  const wholesale = new Wholesale(seed);
  let problem: string | null = null;
  try {
    await rounds.begin();
    await rounds.withoutFaults();
    for (let round = 0; round < ROUNDS_COUNT; round++) {
      const fault = FAULTS[(seed + round) % FAULTS.length] as (typeof FAULTS)[number];
      const machine = site.pick(site.machines);
      site.cluster.say(`== ${fault}`);
      await rounds[fault](machine);
      await rounds.askAndStop();
      await rounds.recover();
    }
    site.cluster.say("== revival");
    await rounds.revival();
    await wholesale.run();
  } catch (error) {
    if (!(error instanceof Violation)) throw error;
    problem = error.message;
  }
  const log = [...site.cluster.history, ...wholesale.cluster.history];
  return { problem, log, events: new Map([...wholesale.cluster.events, ...site.cluster.events]) };
}

class Rounds {
  private readonly site: Site;
  private readonly clients: Clients;
  private readonly garbage: Garbage;
  private readonly judge: Judge;
  private sentGarbage: string | null = null;

  constructor(site: Site) {
    this.site = site;
    this.clients = new Clients(site);
    this.garbage = new Garbage(site);
    this.judge = new Judge(site, this.clients);
  }

  async begin(): Promise<void> {
    await this.recover();
    const run = this.nodeOf(this.site.cluster.hosts);
    const settings = { createdMs: run.clock.wallMs(), ttlSeconds: null };
    await this.site.complete("creating the bucket", run.objects.bucketRequests.set(BUCKET, settings));
  }

  /** Nodes collect garbage at different times, and compare their replicas while clients work. */
  async withoutFaults(): Promise<void> {
    const { site, clients, garbage, judge } = this;
    const { cluster } = site;
    const anyNode = () => this.nodeOf(cluster.hosts);
    const transfers: string[] = [];
    cluster.network.onReplica = (key, to) => transfers.push(`${key} to ${to}`);
    for (let step = 0; step < FAULTLESS_STEPS_COUNT; step++) {
      const kind = site.pick(GARBAGE_KINDS);
      anyNode().worker("removal").wake();
      for (const run of cluster.running()) run.antiEntropy.compareNow();
      const reads = clients.acknowledged.slice(-1).map((upload) => clients.read(anyNode(), upload));
      const requests = [garbage[kind](anyNode()), clients.upload(anyNode()), ...reads];
      await site.succeed(`a request without any fault (${kind})`, Promise.all(requests));
      await site.complete("the status", judge.expectNoWarning(anyNode()));
      await cluster.pass(500);
    }
    await site.complete("cask wait", judge.wait(anyNode()));
    const repeated = transfers.find((transfer, i) => transfers.indexOf(transfer) < i);
    if (repeated) throw new Violation(`a replica was sent twice without any fault: ${repeated}`);
  }

  async slowLink(machine: readonly Host[]): Promise<void> {
    this.slowDown(machine, this.site.pick([4_000, 12_000]));
    await this.burst(this.site.pick([machine, this.othersThan(machine)]));
  }

  /** Blobs by hash need no second machine, so the drives of the first, largest machine may acknowledge them alone. */
  async slowUplink(): Promise<void> {
    const [machine = []] = this.site.machines;
    this.slowDown(machine, 15_000);
    await this.burst(machine, false);
  }

  /** Each replica takes longer than two comparisons, but the slow machine keeps up. */
  async constantUploads(machine: readonly Host[]): Promise<void> {
    const { site } = this;
    const uploading = new AbortController();
    this.slowDown(machine, 5_000);
    void this.clients.keepUploading(this.nodeOf(this.othersThan(machine)), uploading.signal);
    await site.cluster.pass(40_000); // long enough for a drive that gets half of the uploads to be named slow
    await site.complete("cask wait under constant uploads", this.judge.wait(this.nodeOf(site.cluster.hosts)));
    site.note("wait returned under uploads beside a slow machine");
    uploading.abort();
  }

  async partition(machine: readonly Host[]): Promise<void> {
    const { network } = this.site.cluster;
    for (const inside of machine) {
      for (const outside of this.othersThan(machine)) {
        network.block(inside.url, outside.url);
        network.block(outside.url, inside.url);
      }
    }
    await this.burst(this.site.pick([machine, this.othersThan(machine)]));
    network.healLinks();
  }

  /** The only node that knows about the missing replicas forgets them. */
  async crashAfterUploads(machine: readonly Host[]): Promise<void> {
    const host = this.site.pick(this.site.cluster.hosts);
    this.slowDown(machine, 8_000);
    await this.burst([host]);
    this.site.cluster.kill(host, "crash", 0);
    await this.site.cluster.pass(500);
  }

  async absence(machine: readonly Host[]): Promise<void> {
    this.stop(machine);
    await this.burst(this.othersThan(machine));
    this.slowDown(machine, 4_000);
    for (const host of machine) host.startAtMs = 0;
    await this.site.cluster.pass(500);
  }

  /** A returning machine lacks many rows, and holds data that the others have purged. */
  async backlog(machine: readonly Host[]): Promise<void> {
    const { site, garbage } = this;
    const { cluster } = site;
    const run = this.nodeOf(this.othersThan(machine));
    await site.succeed("an upload", garbage.overwrite(run));
    await site.complete("cask wait", this.judge.wait(run));
    this.stop(machine);
    await site.succeed("a purge", garbage.purge(run));
    await site.succeed("a batch delete", garbage.deleteMany(run, BACKLOG.rowCount));
    cluster.network.onReplica = (key, to) => {
      const receiver = cluster.at(to);
      if (receiver?.ready && receiver.metastore.isDeleted(key)) this.sentGarbage = `${key} to ${to}`;
    };
    const isInside = (url: string) => machine.some((host) => host.url === url);
    cluster.network.rowMs = (from, to) => (isInside(to) && !isInside(from) ? BACKLOG.rowMs : 0);
    for (const host of machine) host.startAtMs = 0;
    await cluster.pass(500);
    if (site.holdsCollectedData(machine)) site.note("returned with collected data");
  }

  /** The other nodes have collected the blob, so they must learn to accept it again, and health must wait for that. */
  async revival(): Promise<void> {
    const { site, clients, judge } = this;
    await reviveCollectedObject(site, clients, this.nodeOf(site.cluster.hosts));
    await site.complete("cask wait", judge.wait(this.nodeOf(site.cluster.hosts)));
  }

  async askAndStop(): Promise<void> {
    const { site, clients } = this;
    const { machines, uploads } = await this.askUntilAllowed();
    this.stop(site.pick(machines));
    site.note("machine stopped");
    const reads = uploads.map((upload) => clients.read(this.nodeOf(site.cluster.hosts), upload));
    const writes = [true, false].map((isObject) => clients.upload(this.readyNode(), isObject));
    await site.succeed("a request without the machine that was allowed to stop", Promise.all([...reads, ...writes]));
    site.note("uploaded without the stopped machine");
  }

  /** Ends all faults. */
  async recover(): Promise<void> {
    const { site } = this;
    site.cluster.network.replicaMs = () => 0;
    site.cluster.network.rowMs = () => 0;
    for (const host of site.cluster.hosts) if (!host.run) host.startAtMs = 0;
    await site.cluster.pass(4_000);
    await site.complete("cask wait", this.judge.wait(this.nodeOf(site.cluster.hosts)));
    if (this.sentGarbage) throw new Violation(`repair sent purged data: ${this.sentGarbage}`);
    site.cluster.network.onReplica = () => undefined;
  }

  private async askUntilAllowed(): Promise<GoAhead> {
    const { site } = this;
    for (let attempt = 0; attempt < 100; attempt++) {
      const question = site.pick(QUESTIONS);
      const goAhead = await site.complete(question, this.judge[question](this.nodeOf(site.cluster.hosts)));
      if (goAhead.machines.length > 0 && site.chance(0.6)) return goAhead;
      await site.cluster.pass(500);
    }
    throw new Violation("no machine may ever stop");
  }

  private async burst(through: readonly Host[], areObjects = this.site.chance(0.5)): Promise<void> {
    const uploads = Array.from({ length: BURST_COUNT }, () => this.clients.tryUpload(this.nodeOf(through), areObjects));
    await this.site.complete("an upload", Promise.all(uploads));
  }

  private slowDown(machine: readonly Host[], replicaMs: number): void {
    const isInside = (url: string) => machine.some((host) => host.url === url);
    this.site.cluster.network.replicaMs = (from, to) => (isInside(from) === isInside(to) ? 0 : replicaMs);
  }

  private stop(machine: readonly Host[]): void {
    for (const host of machine) this.site.cluster.kill(host, "stopped", Number.POSITIVE_INFINITY);
  }

  private othersThan(machine: readonly Host[]): Host[] {
    return this.site.cluster.hosts.filter((host) => !machine.includes(host));
  }

  /** A node to which a load balancer would send clients. */
  private readyNode(): NodeRun {
    const ready = this.site.cluster.running().filter(({ status }) => notReadyBecause(status, "s3") === null);
    if (ready.length === 0) throw new Violation("no node is ready");
    return this.site.pick(ready);
  }

  private nodeOf(hosts: readonly Host[]): NodeRun {
    return this.site.pick(hosts.flatMap(({ run }) => (run?.ready ? run : [])));
  }
}
