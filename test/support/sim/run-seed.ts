import "../erase-released.ts";
import { CaskError } from "../../../src/core/errors.ts";
import { type Key, keyOfBytes } from "../../../src/core/key.ts";
import type { Random } from "../../../src/core/random.ts";
import { ownersOf } from "../../../src/dht/repair/repair-plan.ts";
import { Chaos, type FaultName } from "./chaos.ts";
import { runNames } from "./names/run-names.ts";
import type { SimSettings } from "./node-run.ts";
import type { KnownBlob } from "./oracle.ts";
import { type Host, isLeftover, SimCluster } from "./sim-cluster.ts";

export interface SeedOptions {
  readonly seed: number;
  readonly nodes?: number;
  readonly blobs?: number;
  /** Makes up half of the faults in a seed for blobs. */
  readonly fault?: FaultName | undefined;
  /** In place of those that follow from the seed. */
  readonly settings?: Partial<SimSettings>;
  /** Receives the cluster in its final state. */
  readonly onEnd?: (cluster: SimCluster) => void;
}

export interface SeedResult {
  readonly seed: number;
  readonly breaches: readonly string[];
  readonly events: ReadonlyMap<string, number>;
  readonly history: readonly string[];
  /** A hash of all events with their times. */
  readonly digest: string;
  readonly simulatedSeconds: number;
  readonly acknowledged: number;
}

const CHAOS_MS = 90_000;
const GROWN_EVERY_SEEDS = 6;
/** Of so many seeds, three are for named files. No other setting has this cycle. */
const NAMES_CYCLE = 7;
const CLIENT_EVERY_MS = 700;
const STRIKE_EVERY_MS = 5_000;
const HEAL_MAX_MS = 900_000;
const LOOK_EVERY_MS = 5_000;
const LAST_READS_MAX_MS = 20_000;
const NEVER_STORED_MAX_MS = 60_000;

/**
 * Only files; all small blobs in small segments; or the smallest blobs in segments and the others
 * as files.
 */
const TIERS: ReadonlyArray<SimSettings["segments"]> = [
  { segmentBlobMaxBytes: 0, maxSegmentBytes: 30_000, checkpointEveryBytes: 30_000 },
  { segmentBlobMaxBytes: 8_000, maxSegmentBytes: 30_000, checkpointEveryBytes: 60_000 },
  { segmentBlobMaxBytes: 1_000, maxSegmentBytes: 8_000, checkpointEveryBytes: 20_000 },
];

export function isForNames(seed: number): boolean {
  return [1, 2, 3].includes(seed % NAMES_CYCLE);
}

/** Simulates one cluster: first with faults, then without, and returns all breaches. */
export async function runSeed(options: SeedOptions): Promise<SeedResult> {
  const { seed, onEnd } = options;
  const settings = { ...settingsOf(seed), ...options.settings };
  const cluster = await (isForNames(seed) ? runNames({ seed, settings }) : runBlobs(options, settings));
  onEnd?.(cluster);
  return {
    seed,
    breaches: cluster.oracle.breaches,
    events: cluster.events,
    history: cluster.history,
    digest: cluster.digest,
    simulatedSeconds: cluster.time.nowMs / 1_000,
    acknowledged: [...cluster.oracle.blobs.values()].filter((blob) => blob.acknowledged > 0).length,
  };
}

async function runBlobs(
  { seed, nodes = 5, blobs = 200, fault }: SeedOptions,
  settings: SimSettings,
): Promise<SimCluster> {
  const cluster = new SimCluster({ seed, nodes, settings });
  const chaos = new Chaos(cluster, fault);
  const random = cluster.stream("clients");
  for (const host of cluster.hosts) host.startAtMs = random.next() * 2_000;
  // The last node joins later, when the cluster already has blobs.
  (cluster.hosts.at(-1) as { startAtMs: number }).startAtMs = 20_000 + random.next() * 60_000;
  const uploads = new Uploads(cluster, random, blobs);
  if (seed % GROWN_EVERY_SEEDS === 0) await growFromOne(cluster, uploads, random);
  else {
    await cluster.pass(8_000);
    await uploads.some(blobs >> 1);
  }
  await runChaos(cluster, chaos, uploads, random);
  chaos.heal();
  await settleDown(cluster, chaos);
  await lastReads(cluster);
  return cluster;
}

/**
 * A node without others acknowledges blobs with one replica. Then it restarts as a member of a
 * cluster that needs three, and dies before it has sent any.
 */
async function growFromOne(cluster: SimCluster, uploads: Uploads, random: Random): Promise<void> {
  const [first, ...others] = cluster.hosts as [Host, ...Host[]];
  first.settings = { ...cluster.settings, replication: 1, maxReplication: 1, writeQuorum: 1 };
  first.startAtMs = 0;
  for (const host of others) host.startAtMs = Math.max(host.startAtMs, 10_000 + random.next() * 2_000);
  await cluster.pass(3_000);
  await uploads.some(50);
  await cluster.pass(7_000);
  first.settings = cluster.settings;
  cluster.kill(first, "restart as a member of a cluster", 500);
  await cluster.pass(600);
  first.run?.antiEntropy?.workers.find(({ name }) => name === "repair")?.pause(); // repair would need some simulated time
  await cluster.pass(4_000 + random.next() * 4_000);
  cluster.kill(first, "dies in a cluster that has just grown", 20_000);
  for (let i = 0; i < 50; i++) {
    uploads.download();
    await cluster.pass(100);
  }
}

/** Determines the replication, its maximum and the grace periods from the seed. */
export function settingsOf(seed: number): SimSettings {
  return {
    replication: 3,
    maxReplication: seed % 3 === 0 ? 4 : 3,
    writeQuorum: seed % 4 === 0 ? 2 : 3,
    repairGraceMs: seed % 2 === 0 ? 30_000 : 60_000,
    trimGraceMs: seed % 5 === 0 ? 5_000 : 15_000,
    writeable: true,
    filesKeepMs: 20_000,
    usesTable: Math.floor(seed / 4) % 2 === 1,
    // Two zones with two nodes, and one with a single node.
    ...(seed % 5 === 2 ? { zoneOf: (uuid: string) => `zone${Number(uuid.slice(1)) % 3}` } : {}),
    segments: TIERS[Math.floor(seed / 2) % TIERS.length] as SimSettings["segments"],
  };
}

/** The clients. */
export class Uploads {
  private readonly cluster: SimCluster;
  private readonly random: Random;
  private readonly max: number;
  private made = 0;

  constructor(cluster: SimCluster, random: Random, max: number) {
    this.cluster = cluster;
    this.random = random;
    this.max = max;
  }

  async some(count: number): Promise<void> {
    for (let i = 0; i < count; i++) {
      this.upload();
      if (i % 10 === 9) await this.cluster.pass(100);
    }
  }

  /** Uploads a new or an existing blob to any node. */
  upload(): void {
    const runs = this.cluster.running();
    const run = runs[Math.floor(this.random.next() * runs.length)];
    if (!run) return;
    const known = [...this.cluster.oracle.blobs.values()];
    const again = this.made >= this.max || (known.length > 0 && this.random.next() < 0.15);
    if (this.random.next() < 0.05) void this.cluster.breakOff(run, this.newBytes());
    const bytes = again ? (known[Math.floor(this.random.next() * known.length)]?.bytes as Buffer) : this.newBytes();
    void this.cluster.upload(run, bytes);
  }

  download(): void {
    const runs = this.cluster.running();
    const run = runs[Math.floor(this.random.next() * runs.length)];
    const keys = [...this.cluster.oracle.blobs.keys()];
    const key = keys[Math.floor(this.random.next() * keys.length)];
    if (run && key) void this.cluster.download(run, key);
  }

  private newBytes(): Buffer {
    this.made++;
    const kind = this.random.next();
    const size = kind < 0.02 ? 0 : kind < 0.025 ? 1_100_000 : Math.floor(this.random.next() ** 3 * 6_000) + 1;
    const bytes = Buffer.alloc(size, `blob ${this.made} `);
    if (size >= 8) bytes.writeDoubleLE(this.random.next(), 0);
    return bytes;
  }
}

async function runChaos(cluster: SimCluster, chaos: Chaos, uploads: Uploads, random: Random): Promise<void> {
  const end = cluster.time.nowMs + CHAOS_MS;
  let strikeAt = cluster.time.nowMs;
  while (cluster.time.nowMs < end) {
    if (random.next() < 0.5) uploads.upload();
    else uploads.download();
    cluster.files.act();
    if (cluster.time.nowMs >= strikeAt) {
      chaos.strike();
      chaos.retireDrained();
      strikeAt += STRIKE_EVERY_MS * (0.3 + random.next());
      cluster.oracle.nothingLost();
      noTwins(cluster);
    }
    await cluster.pass(CLIENT_EVERY_MS * (0.3 + random.next()));
  }
}

/** Of two processes with one UUID that can reach each other, one is refused. */
function noTwins(cluster: SimCluster): void {
  for (const twin of cluster.livingTwins()) {
    const host = cluster.hosts.find(({ uuid }) => uuid === twin.uuid);
    const other = host?.run;
    if (!other?.ready || !twin.cluster.joined || !other.cluster.joined) continue;
    if (!twin.isWriteable || !other.isWriteable || cluster.time.nowMs - twin.clock.startedMs < 30_000) continue;
    if (cluster.time.nowMs - other.clock.startedMs < 30_000) continue;
    cluster.oracle.breach(`two processes with the UUID ${twin.uuid} accept blobs`);
  }
}

/** Runs until all replicas are in place. */
export async function settleDown(cluster: SimCluster, chaos: Chaos): Promise<void> {
  const begun = cluster.time.nowMs;
  const end = begun + HEAL_MAX_MS;
  let wrong: string[] = [];
  while (cluster.time.nowMs < end) {
    await cluster.pass(LOOK_EVERY_MS);
    chaos.retireDrained();
    await chaos.forgetRetired();
    wrong = outOfPlace(cluster);
    if (wrong.length === 0) {
      cluster.say(`all replicas in place after ${(cluster.time.nowMs - begun) / 1_000} s`);
      return;
    }
  }
  for (const what of wrong.slice(0, 5)) cluster.oracle.breach(what);
}

/** Returns all blobs with missing or over-replicated replicas. */
function outOfPlace(cluster: SimCluster): string[] {
  cluster.oracle.nothingLost();
  cluster.oracle.noGarbage();
  const [run] = cluster.running();
  const members = cluster.hosts.filter(({ retired }) => !retired);
  if (!run || cluster.running().length < members.length) return ["not all nodes are running"];
  // Until a drained node is removed, the others can't rule out that it knows more names.
  const removed = cluster.hosts.filter(({ retired }) => retired).map(({ uuid }) => uuid);
  if (cluster.running().some((each) => removed.some((uuid) => each.cluster.member(uuid)))) {
    return ["a drained node is still a member"];
  }
  const view = run.cluster.view();
  const wrong = cluster.files.problems();
  for (const blob of cluster.oracle.blobs.values()) {
    const file = cluster.files.blobs.get(blob.key);
    if (file && run.stateOf(file.versionId) !== "live") continue;
    const good = new Set(cluster.oracle.intactReplicas(blob).filter((uuid) => !isExcusedLeftover(cluster, uuid, blob)));
    // Skips blobs that were never acknowledged and are gone. `nothingLost()` checks the others,
    // which here have a replica on a known node.
    if (good.size === 0 && blob.acknowledged === 0) continue;
    const name = blob.key.slice(5, 13);
    const order = view.order(blob.key);
    const holders = order.filter((node) => good.has(node.uuid) && !node.draining);
    if (holders.length < view.replication) wrong.push(`${name} has ${holders.length} copies`);
    for (const owner of ownersOf(order, view.replication)) {
      if (owner.writeable && !good.has(owner.uuid)) wrong.push(`${name} has no replica on ${owner.uuid}`);
    }
    for (const [i, node] of holders.entries()) {
      if (i >= view.maxReplication) wrong.push(`${name} is over-replicated on ${node.uuid}`);
    }
  }
  return wrong;
}

/**
 * Returns whether the running process cannot know this replica: its upload failed and the segment
 * could not be truncated, or its deletion record was not written or was destroyed by a fault.
 */
function isExcusedLeftover(cluster: SimCluster, uuid: string, blob: KnownBlob): boolean {
  const host = cluster.hosts.find((each) => each.uuid === uuid);
  return host !== undefined && isLeftover(host, blob) && (host.disk.mayHaveLostDeletions || host.disk.uncut.size > 0);
}

/** Every node returns every acknowledged blob. */
async function lastReads(cluster: SimCluster): Promise<void> {
  const { oracle } = cluster;
  await cluster.files.lastReads();
  const keys: Key[] = [...oracle.blobs.values()].filter((blob) => blob.acknowledged > 0).map(({ key }) => key);
  let done = 0;
  let asked = 0;
  for (const [i, run] of cluster.running().entries()) {
    for (const [j, key] of keys.entries()) {
      if (j % 5 !== i % 5) continue;
      asked++;
      void cluster.download(run, key).then((ok) => {
        done++;
        if (!ok) oracle.breach(`${run.uuid} cannot return ${key} after all faults have ended`);
      });
    }
    await cluster.pass(500);
  }
  const end = cluster.time.nowMs + LAST_READS_MAX_MS;
  while (done < asked && cluster.time.nowMs < end) await cluster.pass(500);
  if (done < asked) oracle.breach(`${asked - done} fetches never completed`);
  await neverStored(cluster);
}

/** Keys that were never stored are answered with 404 soon after the last fault. */
async function neverStored(cluster: SimCluster): Promise<void> {
  const key = keyOfBytes(Buffer.from("never stored"));
  const end = cluster.time.nowMs + NEVER_STORED_MAX_MS;
  for (const run of cluster.running()) {
    for (let code = ""; code !== "NOT_FOUND";) {
      void run.blobs.get.open(key).catch((error: unknown) => {
        code = error instanceof CaskError ? error.code : String(error);
      });
      await cluster.pass(1_000);
      if (code === "NOT_FOUND" || cluster.time.nowMs < end) continue;
      cluster.oracle.breach(`${run.uuid} answered ${code} for a key that was never stored`);
      break;
    }
  }
}
