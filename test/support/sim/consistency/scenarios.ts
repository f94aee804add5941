import type { Random } from "../../../../src/core/random.ts";
import { NameFaults } from "../names/faults.ts";
import { settingsOf } from "../run-seed.ts";
import { SimCluster } from "../sim-cluster.ts";
import { RecordingClients, type Verb } from "./clients.ts";

interface Scenario {
  readonly nodes: number;
  /** Requests that clients send for one name at about the same time. */
  readonly racing: readonly Verb[];
  /** Requests that they send when those have ended. */
  readonly afterwards?: readonly Verb[];
  readonly fault?: "cut-off" | "gossip" | "any";
}

const READS: readonly Verb[] = ["get", "get", "list"];
const PLAIN: readonly Verb[] = ["put", "put", "delete"];
const CONDITIONAL: readonly Verb[] = ["create", "replace", "replace", "erase"];

/** Each but the last has one cause for a wrong answer, so a breach says which part of the promise is broken. */
export const SCENARIOS = {
  "one-node": { nodes: 1, racing: [...PLAIN, ...READS] },
  plain: { nodes: 3, racing: PLAIN, afterwards: READS },
  conditions: { nodes: 3, racing: CONDITIONAL, afterwards: READS },
  "conditions-beside-plain": { nodes: 3, racing: [...PLAIN, ...CONDITIONAL], afterwards: READS },
  "cut-off": { nodes: 3, racing: PLAIN, afterwards: READS, fault: "cut-off" },
  "conditions-without-gossip": { nodes: 3, racing: CONDITIONAL, fault: "gossip" },
  "reads-during-changes": { nodes: 3, racing: [...PLAIN, ...READS] },
  everything: { nodes: 5, racing: [...PLAIN, ...CONDITIONAL, ...READS, ...READS], fault: "any" },
} as const satisfies Record<string, Scenario>;

export type ScenarioName = keyof typeof SCENARIOS;

const RUN_MS = 25_000;
const RACE_MS = 30;
const RECOVERY_MS = 20_000;
const STRIKE_EVERY_MS = 5_000;

/** Runs one scenario on a cluster with a quorum of more than half. Its only judge is linearizability. */
export async function runScenario(name: ScenarioName, seed: number): Promise<SimCluster> {
  const scenario: Scenario = SCENARIOS[name];
  const { nodes } = scenario;
  const copies = Math.min(3, nodes);
  const settings = { ...settingsOf(seed), replication: copies, maxReplication: copies, writeQuorum: (nodes >> 1) + 1 };
  const cluster = new SimCluster({
    seed,
    nodes,
    settings: { ...settings, staleReads: seed % 2 === 0 ? "auto" : "never" },
  });
  const random = cluster.stream("scenario");
  const clients = new RecordingClients(cluster, cluster.stream("recording clients"));
  const faults = new NameFaults(cluster, random, { losses: true, failingLists: true, wrongClocks: true }, () => true);
  cluster.onReady = () => undefined;
  for (const host of cluster.hosts) Object.assign(host, { startAtMs: random.next() * 500, wallOffsetMs: 0 });
  await cluster.pass(8_000);
  const endMs = cluster.time.nowMs + RUN_MS;
  for (let strikeMs = cluster.time.nowMs + 1_000; cluster.time.nowMs < endMs;) {
    await race(cluster, clients, scenario, random);
    if (cluster.time.nowMs < strikeMs) continue;
    strike(cluster, faults, scenario);
    strikeMs += STRIKE_EVERY_MS;
  }
  faults.calm();
  cluster.withoutGossip.clear();
  await cluster.pass(RECOVERY_MS);
  await finish(cluster, clients.readAll());
  clients.judge();
  return cluster;
}

function strike(cluster: SimCluster, faults: NameFaults, { fault }: Scenario): void {
  const [victim, ...others] = cluster.hosts;
  if (!victim) return;
  if (fault === "any") faults.strike();
  if (fault === "gossip") cluster.withoutGossip.add(victim.uuid);
  if (fault !== "cut-off") return;
  for (const { url } of others) {
    cluster.network.block(victim.url, url);
    cluster.network.block(url, victim.url);
  }
}

async function race(cluster: SimCluster, clients: RecordingClients, scenario: Scenario, random: Random): Promise<void> {
  const { racing, afterwards } = scenario;
  const pick = (verbs: readonly Verb[]) => verbs[Math.floor(random.next() * verbs.length)] as Verb;
  clients.mayChangeName();
  const sent: Promise<void>[] = [];
  for (let i = 0; i < 4; i++) {
    // A change that fails at the node that is cut off could explain any answer.
    const runs = cluster.running().slice(scenario.fault === "cut-off" ? 1 : 0);
    sent.push(clients.send(pick(racing), runs[Math.floor(random.next() * runs.length)]));
    await cluster.pass(random.next() ** 2 * RACE_MS);
  }
  // Under any fault, clients don't wait for each other.
  if (scenario.fault !== "any") await finish(cluster, Promise.all(sent));
  if (afterwards) await finish(cluster, Promise.all([clients.send(pick(afterwards)), clients.send(pick(afterwards))]));
  await cluster.pass(random.next() * 500);
}

/** Lets time pass until clients have their answers. They give up after some seconds. */
async function finish(cluster: SimCluster, requests: Promise<unknown>): Promise<void> {
  let isDone = false;
  void requests.then(() => {
    isDone = true;
  });
  while (!isDone) await cluster.pass(20);
}
