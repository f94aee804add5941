import { CaskError } from "../../../../src/core/errors.ts";
import type { Random } from "../../../../src/core/random.ts";
import { DIFFERENCE_MAX_MS } from "../../../../src/model/metadata/store/cluster-clock.ts";
import type { NodeRun, SimSettings } from "../node-run.ts";
import { type Host, SimCluster } from "../sim-cluster.ts";
import { Ledger } from "./ledger.ts";

const REST_MAX_MS = 900_000;

export class Violation extends Error {}

/** Three to five nodes that store only standalone blobs. */
export class Site {
  readonly cluster: SimCluster;
  readonly ledger: Ledger;
  readonly random: Random;

  constructor(seed: number) {
    const settings: SimSettings = {
      replication: seed % 4 === 0 ? 2 : 3,
      maxReplication: undefined,
      writeQuorum: 2,
      repairGraceMs: 10_000,
      trimGraceMs: 5_000,
      writeable: true,
      filesKeepMs: 2_000,
      usesTable: false,
      segments: { segmentBlobMaxBytes: 4_096 },
      variables: { CASK_CACHE_BYTES: "1MiB" },
    };
    const maxReplication = seed % 2 === 0 ? settings.replication : undefined;
    this.cluster = new SimCluster({ seed, nodes: 3 + (seed % 3), settings: { ...settings, maxReplication } });
    this.cluster.onReady = () => undefined;
    for (const host of this.cluster.hosts) host.startAtMs = 0;
    this.ledger = new Ledger(this.cluster);
    this.random = this.cluster.stream("clean-up");
  }

  get members(): Host[] {
    return this.cluster.hosts.filter(({ retired }) => !retired);
  }

  /** The clocks of an even number of members can split in two halves, and no clean-up may run then. */
  get hasNoAgreedTime(): boolean {
    const times = this.members.map(({ run }) => run?.clock.wallMs() ?? 0).sort((a, b) => a - b);
    const middle = times.length / 2;
    return Number.isInteger(middle) && (times[middle] as number) - (times[middle - 1] as number) > DIFFERENCE_MAX_MS;
  }

  chance(probability: number): boolean {
    return this.random.next() < probability;
  }

  between(least: number, most: number): number {
    return Math.floor(least + this.random.next() * (most - least));
  }

  pick<T>(items: readonly T[]): T {
    return items[this.between(0, items.length)] as T;
  }

  sleep(ms: number): Promise<void> {
    const { time } = this.cluster;
    return new Promise((resolve) => time.at(time.nowMs + ms, resolve));
  }

  /** Sends a request to any running node, or to this one. Resolves with the error if it fails, or if the node ends meanwhile. */
  async ask<T>(request: (run: NodeRun) => Promise<T>, through?: NodeRun): Promise<T | CaskError> {
    const running = this.cluster.running().filter(({ clock }) => !clock.isFrozen);
    const noResponse = new CaskError("PEER_FAILED", "no response");
    if (running.length === 0) return noResponse;
    const run = through ?? this.pick(running);
    try {
      const result = await Promise.race([request(run), run.ended.then(() => noResponse)]);
      return run.isAlive() ? result : noResponse;
    } catch (error) {
      if (error instanceof CaskError) return error;
      throw error;
    }
  }

  /** Waits until all members run, and each has found three times in a row that no replica is missing. */
  async comeToRest(): Promise<void> {
    const isAtRest = ({ run }: Host) => {
      if (!run?.ready) return false;
      const { reconcile, repair } = run.antiEntropy.status();
      return reconcile.caughtUp && reconcile.missingCopies === 0 && repair.waiting + repair.retries === 0;
    };
    const deadlineMs = this.cluster.time.nowMs + REST_MAX_MS;
    for (let calmCount = 0; calmCount < 3;) {
      if (this.cluster.time.nowMs > deadlineMs) throw new Violation("the cluster does not come to rest");
      await this.cluster.pass(10_000);
      calmCount = this.members.every(isAtRest) ? calmCount + 1 : 0;
    }
  }
}
