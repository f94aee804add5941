import type { Host } from "../sim-cluster.ts";
import { downloadDuringBatchDelete, uploadFiller } from "./bulk.ts";
import { hasBacklog, type Site, Violation } from "./site.ts";
import { TOPICS } from "./topics.ts";
import { Workload } from "./workload.ts";

const ROUNDS_COUNT = 4;
/** Enough for a new cluster to choose its voters, and for any node to catch up. */
const SETTLE_MS = 20_000;
const SLOW_VERDICT_TIMEOUT_MS = 60_000;
const BACKLOG_OBJECTS_COUNT = 60;
const RECONNECT_TIMEOUT_MS = 5_000;

/** A run fails if a greater share of the requests that depend on a change gets 503. */
const UNAVAILABLE_MAX_SHARE = 0.5;

/** The ways in which a node falls behind. Each changes state through other nodes, then uses it through that one. */
export class Situations {
  private readonly site: Site;
  private readonly workloads: readonly Workload[];

  constructor(site: Site) {
    this.site = site;
    const topics = TOPICS.filter(({ needsMasterKey }) => site.hasMasterKey || !needsMasterKey);
    this.workloads = topics.map((topic) => new Workload(site, topic));
  }

  async begin(): Promise<void> {
    await this.site.clock.sleep(SETTLE_MS);
    await this.inAllBuckets((workload) => workload.prepare(this.site.listening));
  }

  async noFault(): Promise<void> {
    await downloadDuringBatchDelete(this.site);
    await this.repeat(() => this.changeAndUse(this.site.pick(this.site.listening)));
  }

  /** Being a learner is no fault, so no 503 is allowed. */
  async learner(): Promise<void> {
    await this.repeat(() => this.changeAndUse(this.pickLearner()));
  }

  async slowPeer(): Promise<void> {
    const slow = this.site.pick(this.site.voters);
    await this.slowDown(slow, this.site.chance(0.3) ? "disk" : "link");
    await this.repeat(() => this.changeAndUse(slow));
  }

  async shortAbsence(): Promise<void> {
    await this.repeat(() => this.leaveAndReturn(this.site.pick(this.site.listening), 0));
  }

  async backlog(): Promise<void> {
    await this.repeat(() => this.leaveAndReturn(this.site.pick(this.site.listening), BACKLOG_OBJECTS_COUNT));
  }

  async allAtOnce(): Promise<void> {
    const { site } = this;
    const slow = site.pick(site.voters);
    await this.slowDown(slow, "link");
    await this.changeAndUse(slow);
    await this.leaveAndReturn(site.pick(this.othersThan(slow)), BACKLOG_OBJECTS_COUNT);
    await this.changeAndUse(this.pickLearner());
    await this.leaveAndReturn(slow, 0);
  }

  /** Ends all faults, and compares the whole state. */
  async end(): Promise<void> {
    const { site } = this;
    site.cluster.network.latencyMs = () => 0;
    for (const host of site.listening) site.setCommitTime(host);
    await site.clock.sleep(SETTLE_MS);
    site.hasFault = false;
    await this.inAllBuckets((workload) => workload.audit());
    const summary = `${Math.round(100 * this.unavailableShare)} % of the dependent requests got 503`;
    site.cluster.say(summary);
    if (this.unavailableShare > UNAVAILABLE_MAX_SHARE) throw new Violation(`${summary}, so the run shows too little`);
  }

  private get unavailableShare(): number {
    const unavailableCount = this.site.countOf("dependent request got 503");
    return unavailableCount / (unavailableCount + this.site.countOf("dependent request compared"));
  }

  /** Takes one bucket at a time, because the read barrier of any other request would let the node catch up. */
  private async changeAndUse(lagging: Host): Promise<void> {
    const { site } = this;
    const others = this.othersThan(lagging);
    for (const workload of this.workloads) {
      await workload.prepare(others);
      if (site.chance(0.8)) await workload.warm(lagging);
      const isReversed = site.chance(0.1);
      await workload.change(isReversed ? lagging : site.pick(others));
      await workload.use(isReversed ? site.pick(others) : lagging);
      await workload.inspect(site.pick(site.listening));
    }
  }

  /** Uses all buckets at the same time, because the node is behind only for a moment after its return. */
  private async leaveAndReturn(absent: Host, fillerCount: number): Promise<void> {
    const { site } = this;
    const { faults } = site.cluster.network;
    const others = this.othersThan(absent);
    await this.inAllBuckets((workload) => workload.prepare(others));
    await this.inAllBuckets((workload) => workload.warm(absent));
    const bringBack = this.takeAway(absent, fillerCount > 0);
    await site.clock.sleep(site.pick([0, 3_000, 12_000]));
    await uploadFiller(site, site.pick(others), fillerCount);
    await this.inAllBuckets((workload) => workload.change(site.pick(others)));
    faults.versionMs = site.pick([0, 2]);
    site.setCommitTime(absent, site.pick([1, 10, 60]));
    await bringBack();
    const returnedMs = site.clock.nowMs();
    const isCatchingUp = () =>
      site.hasCommittedSince(absent, returnedMs) && (hasBacklog(absent) || seesAllPeers(absent));
    await this.inAllBuckets(async (workload) => {
      // Until the node reaches its peers again, it can only answer 503.
      if (site.chance(0.75)) await site.until(isCatchingUp, RECONNECT_TIMEOUT_MS);
      await site.clock.sleep(site.random.next() * site.pick([0, 50, 500, 1_500]));
      await workload.use(absent);
      await workload.inspect(site.pick(site.listening));
    });
    faults.versionMs = 0;
    site.setCommitTime(absent);
    await site.clock.sleep(5_000);
  }

  /** Kills or partitions a node, and returns the function that ends the fault. */
  private takeAway(host: Host, mayLoseMetadata: boolean): () => Promise<void> {
    const { site } = this;
    const { cluster } = site;
    site.hasFault = true;
    if (site.chance(0.5)) {
      cluster.kill(host, "crash", Number.POSITIVE_INFINITY);
      if (mayLoseMetadata && site.chance(0.3)) {
        cluster.say(`${host.uuid} loses its metadata`);
        host.disk.metastore = undefined;
      }
      return () => site.restart(host);
    }
    cluster.say(`${host.uuid} is partitioned`);
    for (const other of this.othersThan(host)) {
      cluster.network.block(host.url, other.url);
      cluster.network.block(other.url, host.url);
    }
    return async () => {
      cluster.say(`the partition of ${host.uuid} ends`);
      cluster.network.healLinks();
    };
  }

  /** Resolves when all other voters take the node for slow, so that their writes don't wait for it. */
  private async slowDown(slow: Host, part: "link" | "disk"): Promise<void> {
    const { site } = this;
    const latencyMs = site.pick([40, 100, 200]);
    site.hasFault = true;
    site.cluster.say(`the ${part} of ${slow.uuid} takes ${latencyMs} ms`);
    if (part === "disk") site.setCommitTime(slow, latencyMs);
    else site.cluster.network.latencyMs = (from, to) => (from === slow.url || to === slow.url ? latencyMs : 0);
    const deadlineMs = site.clock.nowMs() + SLOW_VERDICT_TIMEOUT_MS;
    const writers = site.voters.filter((host) => host !== slow);
    while (!writers.every(({ run }) => run?.blobs.slowPeers.has(slow.uuid))) {
      if (site.clock.nowMs() > deadlineMs) throw new Violation(`writers don't leave ${slow.uuid} behind`);
      await Promise.all(writers.map((writer) => uploadFiller(site, writer, 1)));
      await site.clock.sleep(latencyMs);
    }
    site.note("slow peer left behind");
  }

  private pickLearner(): Host {
    const { learners } = this.site;
    if (learners.length === 0) throw new Violation("the cluster has no learner");
    return this.site.pick(learners);
  }

  private othersThan(host: Host): Host[] {
    return this.site.listening.filter((other) => other !== host);
  }

  private async inAllBuckets(step: (workload: Workload) => Promise<void>): Promise<void> {
    await Promise.all(this.workloads.map(step));
  }

  private async repeat(round: () => Promise<void>): Promise<void> {
    for (let i = 0; i < ROUNDS_COUNT; i++) await round();
    // The requests of a round often get 503 together, so a few rounds can exceed the limit by chance.
    for (let i = 0; i < ROUNDS_COUNT && this.unavailableShare > UNAVAILABLE_MAX_SHARE; i++) await round();
  }
}

function seesAllPeers({ run }: Host): boolean {
  return run?.cluster.view().nodes.every(({ live }) => live) ?? false;
}
