import type { Clock } from "../../../../src/core/async/clock.ts";
import { CaskError } from "../../../../src/core/errors.ts";
import type { Key } from "../../../../src/core/key.ts";
import { Seals } from "../../../../src/model/iam/seal.ts";
import { buildAccess } from "../../../../src/server/node/access.ts";
import { SeededRandom } from "../../fakes/seeded-random.ts";
import type { NodeRun } from "../node-run.ts";
import { WALL_START_MS } from "../sim-clock.ts";
import { type Host, SimCluster } from "../sim-cluster.ts";

export const HOUR_MS = 3_600_000;
export const DAY_MS = 24 * HOUR_MS;

const REQUEST_TIMEOUT_MS = 120_000;
const GOSSIP_EVERY_MS = 500;
/** Pauses that are shorter than this precede a retry. Longer ones renew a lock or a hold. */
const RETRY_MAX_MS = 10_000;

/** Shared by all nodes, because deriving the key is slow on purpose. */
export const SEALS = new Seals(["simulated"], new SeededRandom(1));

export type Node = NodeRun & ReturnType<typeof buildAccess>;

/**
 * A simulated cluster for code that runs outside the simulation, because it uses real files and threads. Simulated time
 * passes only during requests, which take turns.
 */
export class Site {
  readonly cluster: SimCluster;
  /** The blobs that a clean-up has deleted. A node tells a backup that these are not lost. */
  readonly collected = new Set<Key>();
  private readonly random: SeededRandom;
  private lastRequest: Promise<unknown> = Promise.resolve();
  private gossipedMs = 0;

  /** The clock of backup processes. Retries follow at once, and nothing is renewed. */
  readonly clock: Clock = {
    wallMs: () => this.nowMs,
    nowMs: () => this.nowMs,
    timer: () => () => undefined,
    sleep: async (ms, signal) => {
      if (ms < RETRY_MAX_MS) return;
      await new Promise((_resolve, reject) => signal?.addEventListener("abort", () => reject(signal.reason)));
    },
  };

  private constructor(seed: number, nodes: number, spareSeriesCount: number) {
    this.random = new SeededRandom(seed);
    const settings = {
      replication: Math.min(3, nodes),
      maxReplication: undefined,
      writeQuorum: 2,
      repairGraceMs: 10_000,
      trimGraceMs: 5_000,
      writeable: true,
      filesKeepMs: HOUR_MS,
      spareSeriesCount,
      usesTable: false,
      keepsPlaintext: true,
      segments: { segmentBlobMaxBytes: 40_000 },
      variables: {
        CASK_NAMES_QUORUM: nodes > 3 ? "majority" : "write-quorum",
        CASK_ACCESS_KEYS: "boss:secret-of-boss:admin",
        CASK_ENCRYPTION_KEYS: btoa("the master key of the simulator."),
        CASK_HEARTBEAT_INTERVAL: 30,
        CASK_AAE_INTERVAL: 600,
      },
    };
    this.cluster = new SimCluster({ seed, nodes, settings });
    this.cluster.onReady = (run) => {
      const guards = buildAccess(run["parts"], () => undefined);
      guards.storedKeys.seals = SEALS;
      Object.assign(run, guards);
    };
    for (const host of this.hosts) host.wallOffsetMs = 0;
  }

  static async start(seed: number, nodes: number, { spareSeriesCount = 0 } = {}): Promise<Site> {
    const site = new Site(seed, nodes, spareSeriesCount);
    await site.heal();
    return site;
  }

  get hosts(): Host[] {
    return this.cluster.hosts;
  }

  get first(): Host {
    return this.hosts[0] as Host;
  }

  get nowMs(): number {
    const { time } = this.cluster;
    return Math.floor(WALL_START_MS + time.nowMs + time.skippedMs);
  }

  note(event: string, detail = ""): void {
    this.cluster.count(event);
    this.cluster.say(`== ${new Date(this.nowMs).toISOString()} ${event} ${detail}`);
  }

  chance(probability: number): boolean {
    return this.random.next() < probability;
  }

  pick<T>(choices: readonly T[]): T {
    return choices[Math.floor(this.random.next() * choices.length)] as T;
  }

  /** Moves the time of day, and lets the nodes collect the garbage that is then due. */
  async skip(ms: number): Promise<void> {
    this.cluster.time.skippedMs += ms;
    await this.cluster.pass(1_500);
    for (const run of this.cluster.running()) run.worker("removal").wake();
    await this.cluster.pass(1_500);
  }

  isolate(host: Host): void {
    for (const other of this.hosts.filter((each) => each !== host)) {
      this.cluster.network.block(host.url, other.url);
      this.cluster.network.block(other.url, host.url);
    }
  }

  /** Ends all faults, and waits until each node has its data and knows that the others run. */
  async heal(): Promise<void> {
    this.cluster.network.healLinks();
    for (const host of this.hosts) host.startAtMs = 0;
    const isWhole = ({ run }: Host) =>
      run?.ready &&
      run.objects.status().complete &&
      !run.identity.incomplete &&
      run.cluster.view().nodes.filter(({ live }) => live).length === this.hosts.length;
    for (let seconds = 0; !this.hosts.every(isWhole); seconds++) {
      if (seconds === 300) throw new Error("the cluster does not recover");
      await this.cluster.pass(1_000);
    }
    await this.cluster.pass(3_000);
  }

  ask<T>(host: Host, request: (node: Node) => Promise<T>): Promise<T> {
    const answer = this.lastRequest.then(() => {
      if (!host.run?.ready) throw new CaskError("PEER_FAILED", `${host.uuid} is down`);
      return this.passTimeUntil(request(host.run as Node));
    });
    this.lastRequest = answer.catch(() => undefined);
    return answer;
  }

  private async passTimeUntil<T>(request: Promise<T>): Promise<T> {
    const { time } = this.cluster;
    const deadlineMs = time.nowMs + REQUEST_TIMEOUT_MS;
    let isSettled = false;
    void Promise.allSettled([request]).then(() => {
      isSettled = true;
    });
    for (let stepMs = 2; !isSettled; stepMs = Math.min(2 * stepMs, GOSSIP_EVERY_MS)) {
      if (time.nowMs > deadlineMs) throw new Error("a request got no response");
      await time.runUntil(time.nowMs + stepMs);
      if (time.nowMs < this.gossipedMs + GOSSIP_EVERY_MS) continue;
      this.gossipedMs = time.nowMs;
      await this.cluster.pass(1);
    }
    return request;
  }
}
