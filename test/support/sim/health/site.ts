import { CaskError } from "../../../../src/core/errors.ts";
import type { Random } from "../../../../src/core/random.ts";
import { SeededRandom } from "../../fakes/seeded-random.ts";
import type { NodeRun, SimSettings } from "../node-run.ts";
import { isGood, type KnownBlob } from "../oracle.ts";
import { type Host, SimCluster } from "../sim-cluster.ts";
import type { Event } from "./events.ts";

const REPLICATION = 3;
const STEP_MS = 250;
const REQUEST_TIMEOUT_MS = 120_000;

/** `drives` has a letter for the machine of each drive. */
const LAYOUTS = [
  { drives: "abc", writeQuorum: 2, namesQuorum: "majority" },
  { drives: "aabbcc", writeQuorum: 2, namesQuorum: "majority" },
  { drives: "abcd", writeQuorum: 1, namesQuorum: "majority" },
  { drives: "aaabc", writeQuorum: 2, namesQuorum: "majority" },
  { drives: "abcd", writeQuorum: 2, namesQuorum: "write-quorum" },
] as const;

export class Violation extends Error {}

/** Lets the simulated time pass until the work has ended. */
export async function completeOn<T>(cluster: SimCluster, what: string, work: Promise<T>): Promise<T> {
  const deadlineMs = cluster.time.nowMs + REQUEST_TIMEOUT_MS;
  let isSettled = false;
  void Promise.allSettled([work]).then(() => {
    isSettled = true;
  });
  while (!isSettled) {
    if (cluster.time.nowMs > deadlineMs) throw new Violation(`${what} did not end`);
    await cluster.pass(STEP_MS);
  }
  return work;
}

/** The machines of one seed, and the truth about their disks. */
export class Site {
  readonly cluster: SimCluster;
  readonly machines: readonly (readonly Host[])[];
  private readonly random: Random;

  constructor(seed: number) {
    const layout = LAYOUTS[seed % LAYOUTS.length] as (typeof LAYOUTS)[number];
    const zoneOf = (uuid: string) => layout.drives.charAt(Number(uuid.slice(1)));
    const settings: SimSettings = {
      replication: REPLICATION,
      maxReplication: undefined,
      writeQuorum: layout.writeQuorum,
      repairGraceMs: 600_000,
      trimGraceMs: 5_000,
      writeable: true,
      filesKeepMs: 2_000,
      usesTable: false,
      zoneOf,
      machineOf: zoneOf,
      segments: { segmentBlobMaxBytes: 4_096 },
      variables: {
        CASK_NAMES_QUORUM: layout.namesQuorum,
        // Longer than any wait, which must therefore start its own comparisons.
        CASK_RECONCILE_INTERVAL: 600,
        CASK_HEARTBEAT_INTERVAL: 30,
        CASK_AAE_INTERVAL: 600,
      },
    };
    this.random = new SeededRandom(seed);
    this.cluster = new SimCluster({ seed, nodes: layout.drives.length, settings });
    this.cluster.say(JSON.stringify(layout));
    this.machines = [...Map.groupBy(this.cluster.hosts, ({ uuid }) => zoneOf(uuid)).values()];
    for (const host of this.cluster.hosts) {
      host.startAtMs = 0;
      host.wallOffsetMs = this.pick([-20_000, 0, 20_000]);
    }
  }

  /** The machines on which a running node has a good replica. */
  machinesWith(blob: KnownBlob): (readonly Host[])[] {
    return this.machines.filter((hosts) => hosts.some(({ run, disk }) => run !== null && isGood(disk, blob)));
  }

  lacksReplicas(blob: KnownBlob): boolean {
    return this.machinesWith(blob).length < REPLICATION;
  }

  /** Whether one of the hosts holds a blob that a running node has garbage-collected. */
  holdsCollectedData(hosts: readonly Host[]): boolean {
    const isCollected = ({ key }: KnownBlob) =>
      this.cluster.running().some(({ metastore }) => metastore.isDeleted(key));
    const collected = [...this.cluster.oracle.blobs.values()].filter(isCollected);
    return collected.some((blob) => hosts.some(({ disk }) => isGood(disk, blob)));
  }

  /** Whether a running node lacks rows that it can fetch only slowly. */
  hasBacklog(): boolean {
    const running = this.cluster.running();
    const lacksRowsOf = (run: NodeRun, peer: NodeRun) =>
      this.cluster.network.rowMs(peer.url, run.url) > 0 &&
      !run.metastore.table.has(peer.metastore.table.versionVector());
    return running.some((run) => running.some((peer) => lacksRowsOf(run, peer)));
  }

  /** Like `complete`, for requests that cask must not refuse. */
  async succeed<T>(what: string, work: Promise<T>): Promise<T> {
    try {
      return await this.complete(what, work);
    } catch (error) {
      throw error instanceof CaskError ? new Violation(`${what} got ${error.code}: ${error.message}`) : error;
    }
  }

  complete<T>(what: string, work: Promise<T>): Promise<T> {
    return completeOn(this.cluster, what, work);
  }

  note(event: Event): void {
    this.cluster.count(event);
  }

  chance(probability: number): boolean {
    return this.random.next() < probability;
  }

  pick<T>(choices: readonly T[]): T {
    return choices[Math.floor(this.random.next() * choices.length)] as T;
  }
}
