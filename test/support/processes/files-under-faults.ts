import { cp, rm } from "node:fs/promises";
import { setTimeout as sleep } from "node:timers/promises";
import type { SeededRandom } from "../fakes/seeded-random.ts";
import { type NodeProcess, ProcessCluster, until } from "./processes.ts";

const CLIENTS_COUNT = 8;
const NAMES_PER_CLIENT = 5;
const REQUEST_TIMEOUT_MS = 15_000;

export interface FaultsResult {
  readonly acknowledged: number;
  readonly unacknowledged: number;
  readonly reads: number;
  readonly faults: ReadonlyMap<string, number>;
  readonly wrong: readonly string[];
}

/**
 * Clients put, replace and delete files on three nodes with a quorum of two, while nodes are
 * killed, frozen, or restored from an old copy of their disk, one at a time. Afterwards each node
 * must show the last acknowledged state of each name.
 */
export async function changeFilesUnderFaults(
  seconds: number,
  random: SeededRandom,
  say: (line: string) => void = () => undefined,
): Promise<FaultsResult> {
  const cluster = await ProcessCluster.start(3, { CASK_REPLICATION: "3", CASK_WRITE_QUORUM: "2" });
  const faults = new Map<string, number>();
  const clients = Array.from({ length: CLIENTS_COUNT }, (_, i) => new Client(i, cluster, random));
  try {
    const running = clients.map((client) => client.run());
    const disks = new Disks();
    for (const end = performance.now() + seconds * 1_000; performance.now() < end;) {
      const node = cluster.node(Math.floor(random.next() * 3));
      const fault = random.next() < 0.4 ? "killed" : random.next() < 0.6 ? "frozen" : disks.next(node);
      faults.set(fault, (faults.get(fault) ?? 0) + 1);
      if (fault === "frozen") {
        node.signal("SIGSTOP");
        await sleep(1_000 + 8_000 * random.next());
        node.signal("SIGCONT");
      } else {
        await node.kill();
        if (fault !== "killed") await disks.apply(node);
        await sleep(2_000 * random.next());
        node.start();
      }
      await cluster.untilMet();
      say(`${node.name} was ${fault}`);
      await sleep(1_000 + 2_000 * random.next());
    }
    for (const client of clients) client.stop();
    await Promise.all(running);
    await until("all nodes list the same files", async () => new Set(await listings(cluster)).size === 1, 60_000);
    for (const client of clients) await client.checkAll();
    const sum = (of: (client: Client) => number) => clients.reduce((total, client) => total + of(client), 0);
    return {
      acknowledged: sum((client) => client.acknowledged),
      unacknowledged: sum((client) => client.unacknowledged),
      reads: sum((client) => client.reads),
      faults,
      wrong: clients.flatMap(({ wrong }) => wrong),
    };
  } finally {
    for (const client of clients) client.stop();
    await cluster.stop();
  }
}

function listings({ nodes }: ProcessCluster): Promise<string[]> {
  return Promise.all(nodes.map(async (node) => JSON.stringify((await node.json("/files/faults/"))["files"])));
}

/** Copies the data folder of a stopped node, and later puts the copy in its place. */
class Disks {
  private readonly copies = new Set<NodeProcess>();

  next(node: NodeProcess): "copied" | "restored" {
    return this.copies.has(node) ? "restored" : "copied";
  }

  async apply(node: NodeProcess): Promise<void> {
    const copy = `${node.root}-copy`;
    const [from, to] = this.copies.has(node) ? [copy, node.root] : [node.root, copy];
    await rm(to, { recursive: true, force: true });
    await cp(from, to, { recursive: true });
    if (this.copies.has(node)) this.copies.delete(node);
    else this.copies.add(node);
  }
}

/** Changes its own names one after the other, so that it knows what each must show. */
class Client {
  acknowledged = 0;
  unacknowledged = 0;
  reads = 0;
  readonly wrong: string[] = [];
  private readonly index: number;
  private readonly cluster: ProcessCluster;
  private readonly random: SeededRandom;
  /** What each name may show. Null: nothing. */
  private readonly possible = new Map<string, Set<string | null>>();
  private stopped = false;
  private made = 0;

  constructor(index: number, cluster: ProcessCluster, random: SeededRandom) {
    this.index = index;
    this.cluster = cluster;
    this.random = random;
  }

  stop(): void {
    this.stopped = true;
  }

  async run(): Promise<void> {
    while (!this.stopped) {
      const name = `client ${this.index}/${Math.floor(this.random.next() * NAMES_PER_CLIENT)}`;
      await this.change(name, this.random.next() < 0.7 ? `${this.index}.${++this.made} `.repeat(100) : null);
    }
  }

  private async change(name: string, content: string | null): Promise<void> {
    const before = this.possible.get(name) ?? new Set([null]);
    const method = content === null ? "DELETE" : "PUT";
    const node = this.cluster.node(Math.floor(this.random.next() * 3));
    const status = await ask(node, name, method, content);
    // After 404 for a deletion there was certainly nothing.
    if (status === 404 && !before.has(null)) this.wrong.push(`${name}: ${node.name} says that it does not exist`);
    const isCertain = status !== null && (status < 300 || status === 404);
    if (isCertain) this.acknowledged++;
    else this.unacknowledged++;
    this.possible.set(name, isCertain ? new Set([content]) : new Set([...before, content]));
  }

  async checkAll(): Promise<void> {
    for (const [name, possible] of this.possible) {
      for (const node of this.cluster.nodes) {
        const response = await fetch(urlOf(node, name));
        const found = response.status === 404 ? null : await response.text();
        this.reads++;
        if ((response.ok || response.status === 404) && possible.has(found)) continue;
        const expected = [...possible].map((each) => each?.slice(0, 8) ?? "nothing").join(" or ");
        this.wrong.push(`${name} at ${node.name}: ${response.status} ${found?.slice(0, 80)}, expected ${expected}`);
      }
    }
  }
}

function urlOf({ url }: NodeProcess, name: string): string {
  return `${url}/files/faults/${encodeURIComponent(name)}`;
}

/** Returns the status, or null if there was no response. */
async function ask(node: NodeProcess, name: string, method: string, body: string | null): Promise<number | null> {
  try {
    const signal = AbortSignal.timeout(REQUEST_TIMEOUT_MS);
    const response = await fetch(urlOf(node, name), { method, body, signal });
    await response.arrayBuffer();
    return response.status;
  } catch (_noResponse) {
    return null;
  }
}
