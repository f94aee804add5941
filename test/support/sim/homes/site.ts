import type { Random } from "../../../../src/core/random.ts";
import type { NodeRun, SimSettings } from "../node-run.ts";
import { type Host, SimCluster } from "../sim-cluster.ts";

/** Hosts that are started later, when the cluster grows. */
const SPARE_COUNT = 8;

/** A cluster that is large enough for homes. The seed decides its size, zones, placement and write quorum. */
export class Site {
  readonly cluster: SimCluster;
  readonly random: Random;
  /** The hosts that have been started, and not removed. */
  readonly members: Host[] = [];
  private readonly spare: Host[];

  constructor(seed: number, foundersCount: number) {
    const zonesCount = [0, 3, 0, 8, 2][seed % 5] as number;
    const settings: SimSettings = {
      replication: 3,
      maxReplication: seed % 2 === 0 ? 3 : undefined,
      writeQuorum: seed % 7 === 0 ? 3 : 2,
      repairGraceMs: 15_000,
      trimGraceMs: 5_000,
      writeable: true,
      filesKeepMs: 2_000,
      usesTable: seed % 8 === 3,
      isRelease011: seed % 3 === 0,
      segments: { segmentBlobMaxBytes: 65_536 },
      ...(zonesCount > 0 && { zoneOf: (uuid: string) => `zone${Number(uuid.slice(1)) % zonesCount}` }),
      variables: { CASK_AAE_INTERVAL: 60, CASK_VNODES: 4, CASK_NAMES_QUORUM: "majority" },
    };
    this.cluster = new SimCluster({ seed, nodes: foundersCount + SPARE_COUNT, settings });
    this.cluster.onReady = () => undefined;
    this.random = this.cluster.stream("homes");
    this.spare = [...this.cluster.hosts];
    for (const host of this.spare) host.retired = true; // so that nobody waits for it as a neighbor
  }

  /**
   * Starts further nodes. Simulated work takes no time, so after each single peer that a node meets, it would finish a
   * whole comparison and poll all others. These workers therefore wait until the nodes have met.
   */
  async found(count: number): Promise<void> {
    const { cluster } = this;
    const workersOf = (run: NodeRun) => [run.worker("reconcile"), run.worker("names")];
    cluster.onReady = (run) => {
      for (const worker of workersOf(run)) worker.pause();
    };
    this.add(count);
    await cluster.pass(3_000);
    cluster.onReady = () => undefined;
    for (const worker of cluster.running().flatMap(workersOf)) worker.resume();
  }

  add(count: number): Host[] {
    const added = this.spare.splice(0, count);
    for (const host of added) Object.assign(host, { retired: false, startAtMs: 0 });
    this.members.push(...added);
    return added;
  }

  /** Blocks the links between these hosts and all others, including those that have not started. */
  cutOff(side: readonly Host[]): void {
    const { hosts, network } = this.cluster;
    for (const inside of side) {
      for (const outside of hosts.filter((host) => !side.includes(host))) {
        network.block(inside.url, outside.url);
        network.block(outside.url, inside.url);
      }
    }
  }

  restart(host: Host, changes: Partial<SimSettings>, why: string): void {
    host.settings = { ...host.settings, ...changes };
    this.cluster.kill(host, why, 500);
  }

  between(least: number, most: number): number {
    return least + Math.floor(this.random.next() * (most - least + 1));
  }

  pick<T>(items: readonly T[], count: number): T[] {
    const left = [...items];
    return Array.from(
      { length: Math.min(count, left.length) },
      () => left.splice(this.between(0, left.length - 1), 1)[0] as T,
    );
  }
}
