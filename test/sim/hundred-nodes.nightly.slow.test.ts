import { Chaos } from "../support/sim/chaos.ts";
import type { NodeRun } from "../support/sim/node-run.ts";
import { settingsOf, settleDown, Uploads } from "../support/sim/run-seed.ts";
import { type Host, SimCluster } from "../support/sim/sim-cluster.ts";
import { SimDisk } from "../support/sim/sim-disk.ts";

Error.stackTraceLimit = 0; // thousands of errors are expected

const NODES_COUNT = 100;
const FOUNDERS_COUNT = 80;
const BLOBS_COUNT = 300;

/**
 * Starts these nodes at once. Simulated work takes no time, so after each single peer that a node meets, it would finish a whole
 * comparison and poll all others. These workers therefore wait until the nodes have met.
 */
async function join(cluster: SimCluster, hosts: readonly Host[]): Promise<void> {
  const workersOf = (run: NodeRun) => [run.worker("reconcile"), run.worker("names")];
  cluster.onReady = (run) => {
    for (const worker of workersOf(run)) worker.pause();
  };
  for (const run of cluster.running()) cluster.onReady(run);
  for (const host of hosts) host.startAtMs = cluster.time.nowMs;
  await cluster.pass(3_000);
  for (const worker of cluster.running().flatMap(workersOf)) worker.resume();
}

/** Switches a machine off for good, with its disk. */
function lose(cluster: SimCluster, host: Host): void {
  cluster.kill(host, "lost", Number.POSITIVE_INFINITY);
  host.retired = true;
  host.disk = new SimDisk();
}

test("a cluster with only blobs grows to 100 nodes, loses some, and comes to rest", async () => {
  const settings = {
    ...settingsOf(1),
    maxReplication: 4,
    usesTable: false,
    // The simulator's usual intervals are far shorter than the defaults, which this many nodes would make slow.
    variables: { CASK_HEARTBEAT_INTERVAL: 30, CASK_AAE_INTERVAL: 60, CASK_NAMES_QUORUM: "majority" },
  };
  const cluster = new SimCluster({ seed: 1, nodes: NODES_COUNT, settings });
  const chaos = new Chaos(cluster);
  const uploads = new Uploads(cluster, cluster.stream("clients"), BLOBS_COUNT);
  await join(cluster, cluster.hosts.slice(0, FOUNDERS_COUNT));
  await uploads.some(BLOBS_COUNT);
  await cluster.pass(5_000);
  const acknowledged = [...cluster.oracle.blobs.values()].filter((blob) => blob.acknowledged > 0);
  expect(acknowledged.length).toBeGreaterThan(BLOBS_COUNT / 2);

  await join(cluster, cluster.hosts.slice(FOUNDERS_COUNT));
  await settleDown(cluster, chaos);
  expect(cluster.running()).toHaveLength(NODES_COUNT);
  expect(cluster.oracle.breaches).toEqual([]);

  // Two at a time, because any three may hold all replicas of a blob.
  for (const first of [10, 90]) {
    for (const host of cluster.hosts.slice(first, first + 2)) lose(cluster, host);
    await settleDown(cluster, chaos);
    expect(cluster.oracle.breaches).toEqual([]);
  }

  await cluster.pass(30_000);
  let sentCount = 0;
  cluster.network.onReplica = () => sentCount++;
  const holders = () => acknowledged.map((blob) => cluster.oracle.intactReplicas(blob));
  const holdersBefore = holders();
  await cluster.pass(30_000);
  expect(sentCount).toBe(0);
  expect(holders()).toEqual(holdersBefore);
  expect(cluster.running().filter((run) => !run.antiEntropy.status().reconcile.caughtUp)).toHaveLength(0);

  const reader = cluster.running()[0];
  const downloads = Promise.all(acknowledged.map(({ key }) => reader && cluster.download(reader, key)));
  await cluster.pass(5_000);
  expect(await downloads).not.toContain(false);
  expect(cluster.oracle.breaches).toEqual([]);
}, 1_800_000);
