import type { Random } from "../../../../src/core/random.ts";
import type { SimSettings } from "../node-run.ts";
import { SimCluster } from "../sim-cluster.ts";
import { Bans } from "./bans.ts";
import { NameClients } from "./clients.ts";
import { addKey, tryWrongKey } from "./encryption.ts";
import { NameFaults } from "./faults.ts";
import { deleteDuringAbsence } from "./long-absence.ts";
import { BUCKET } from "./requests.ts";
import { UniqueClients } from "./unique-clients.ts";
import { UploadClients } from "./uploads.ts";

const ROUNDS_COUNT = 2;
const LONG_ABSENCE_EVERY_SEEDS = 100;
const ROUND_MS = 35_000;
const ACT_EVERY_MS = 300;
const STRIKE_EVERY_MS = 7_000;

/** Time in which all nodes must answer all questions after the last fault. */
const CERTAIN_MAX_MS = 90_000;

export interface NamesOptions {
  readonly seed: number;
  readonly settings: SimSettings;
}

/**
 * Simulates a small cluster whose clients use named files, in rounds: faults, then time to recover.
 * It has no faults for which decision 054 excuses wrong answers, such as other settings and UUIDs
 * that are used twice, so the clients can be strict.
 */
export async function runNames({ seed, settings }: NamesOptions): Promise<SimCluster> {
  const nodes = [5, 4, 3, 3, 3][seed % 5] as number;
  const majority = Math.floor(nodes / 2) + 1;
  // With four nodes, two are half of them, which must not decide about conditions.
  const writeQuorum = nodes === 4 || seed % 10 === 5 ? 2 : majority;
  const cluster = new SimCluster({ seed, nodes, settings: { ...settings, writeQuorum } });
  const random = cluster.stream("names");
  // Two changes that are on different nodes are ordered by clocks.
  const wrongClocks = random.next() < 0.3 && writeQuorum === majority;
  const habits = {
    repeats: random.next() < 0.7,
    // Whoever decides must reach a node with each acknowledged change.
    conditions: (random.next() < 0.5 || nodes === 4) && writeQuorum + majority > nodes,
    expiries: wrongClocks || random.next() < 0.3,
    hasRightClocks: !wrongClocks,
  };
  const clients = new NameClients(cluster, cluster.stream("name clients"), habits);
  const kinds = { losses: random.next() < 0.6, failingLists: random.next() < 0.4, wrongClocks };
  const faults = new NameFaults(cluster, random, kinds, (blob) => clients.needs(blob));
  const uploads = new UploadClients(cluster, cluster.stream("upload clients"), clients);
  const unique = new UniqueClients(cluster, cluster.stream("unique clients"), clients.sdk);
  const blobs = new Bans(cluster, clients.sdk);
  if (random.next() < 0.4) cluster.network.faults.versionMs = 60; // as if there were many files
  cluster.onReady = (run) => {
    void clients.list(run);
    for (const name of [...clients.histories.keys()].slice(-10)) void clients.get(run, name);
  };
  for (const host of cluster.hosts) Object.assign(host, { startAtMs: random.next() * 500, wallOffsetMs: 0 });
  await cluster.pass(8_000);
  await makeBucket(cluster, habits.expiries);
  const purges = cluster.stream("purges");
  for (let i = 0; i < ROUNDS_COUNT; i++) {
    void blobs.delete();
    await cluster.pass(3_000);
    faults.copyLists();
    void blobs.restore();
    await cluster.pass(2_000);
    if (settings.encryptionKeys) addKey(cluster);
    await disturb(cluster, random, { faults, clients, uploads, unique, purges });
    faults.calm();
    if (i === ROUNDS_COUNT - 1) faults.correctClocks();
    await recover(cluster, { clients, uploads, unique });
    faults.recovered();
  }
  if (settings.encryptionKeys) {
    await tryWrongKey(cluster);
    await recover(cluster, { clients, uploads, unique });
  }
  if (seed % LONG_ABSENCE_EVERY_SEEDS === 2) await deleteDuringAbsence(cluster, clients);
  return cluster;
}

interface Parts {
  readonly faults: NameFaults;
  readonly clients: NameClients;
  readonly uploads: UploadClients;
  readonly unique: UniqueClients;
  /** Decides when an operator purges deleted files. */
  readonly purges: Random;
}

/** Its files may expire after an hour, which is longer than the simulation. */
async function makeBucket(cluster: SimCluster, expires: boolean): Promise<void> {
  let isMade = false;
  const [run] = cluster.running();
  void run?.objects.bucketRequests
    .set(BUCKET, { createdMs: run.clock.wallMs(), ttlSeconds: expires ? 3_600 : null })
    .then(() => {
      isMade = true;
    });
  await cluster.pass(3_000);
  if (!isMade) throw new Error("a cluster without faults can't make a bucket");
}

async function disturb(
  cluster: SimCluster,
  random: Random,
  { faults, clients, uploads, unique, purges }: Parts,
): Promise<void> {
  const end = cluster.time.nowMs + ROUND_MS;
  let strikeAt = cluster.time.nowMs + 2_000;
  while (cluster.time.nowMs < end) {
    clients.act();
    if (random.next() < 0.2) uploads.act();
    if (random.next() < 0.2) unique.act();
    const purging = purges.next() < 0.05 ? clients.sdk.anyNode() : undefined;
    if (purging) void clients.sdk.request(purging, { what: "purge", send: (to) => to.objects.history.purgeDeleted() });
    if (cluster.time.nowMs >= strikeAt) {
      faults.strike();
      strikeAt += STRIKE_EVERY_MS * (0.3 + random.next());
    }
    await cluster.pass(ACT_EVERY_MS * (0.3 + random.next()));
  }
}

/** Every node must soon be certain about every name, and every upload can be completed. */
async function recover(
  cluster: SimCluster,
  { clients, uploads, unique }: Omit<Parts, "faults" | "purges">,
): Promise<void> {
  const end = cluster.time.nowMs + CERTAIN_MAX_MS;
  await cluster.pass(20_000);
  for (const history of clients.histories.values()) history.allEnded(cluster.time.nowMs);
  let uncertain: string[] = ["the first look"];
  while (uncertain.length > 0 && cluster.time.nowMs < end) {
    uncertain = [];
    const left = uploads.completeAll();
    const looks = cluster
      .running()
      .flatMap((run) => [
        clients.list(run).then((ok) => ok || uncertain.push(`${run.uuid} refuses lists`)),
        ...[...clients.histories.keys()].map((name) =>
          clients.get(run, name).then((ok) => ok || uncertain.push(`${run.uuid} does not know what ${name} is`)),
        ),
      ]);
    let isDone = false;
    const leftUnique = unique.uncertain().then((names) => uncertain.push(...names));
    void Promise.all([...looks, left, leftUnique]).then(() => {
      isDone = true;
    });
    while (!isDone && cluster.time.nowMs < end) await cluster.pass(500);
    uncertain.push(...(await Promise.race([left, []])).map((name) => `the upload ${name} can't be completed`));
    if (!isDone) uncertain.push("some requests never ended");
    if (cluster.running().length < cluster.hosts.length) uncertain.push("not all nodes run");
    if (uncertain.length > 0) await cluster.pass(3_000);
  }
  for (const what of uncertain.slice(0, 3)) cluster.oracle.breach(`${what}, long after the last fault`);
}
