import { existsSync, globSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import type { Status } from "../../../src/api/status/status.ts";
import { Cask } from "../../../src/client/cask-on-node.ts";
import { type StartedNode, startNode } from "../../../src/server/node/start-node.ts";
import { freePorts } from "./free-ports.ts";
import { SECRET } from "./local-nodes.ts";
import { printedBy } from "./printed.ts";
import { until, untilFormed } from "./processes.ts";

export const AS_OPERATOR = { "x-cask-cluster-secret": SECRET };

type Settings = Record<string, string>;

/** Nodes in this process that keep each replica in a file of its own, so that a test can damage it. They can restart. */
export class DiskNodes {
  readonly urls: string[];
  readonly cask: Cask;
  private readonly folder: string;
  private readonly settings: Settings[];
  private readonly running = new Map<number, StartedNode>();

  private constructor(folder: string, count: number, ports: number[], more: Settings) {
    this.folder = folder;
    this.urls = ports.slice(0, count).map((port) => `http://127.0.0.1:${port}`);
    this.cask = new Cask({ nodes: this.urls[0] as string, headers: AS_OPERATOR });
    this.settings = this.urls.map((url, i) => ({
      CASK_UUID: `node${i}`,
      CASK_PORT: String(ports[i]),
      CASK_BASE_URL: url,
      CASK_GOSSIP_PORT: String(ports[count + i]),
      CASK_S3_API_PORT: String(ports[2 * count + i]),
      CASK_NEIGHBORS: this.urls.filter((other) => other !== url).join(),
      CASK_CLUSTER_SECRET: SECRET,
      CASK_BACKEND: "disk",
      CASK_DISK_BACKEND_ROOT: join(folder, `node${i}`),
      CASK_STATE_DIR: join(folder, `node${i}`),
      CASK_SEGMENT_THRESHOLD: "0",
      CASK_CACHE_BYTES: "0",
      ...more,
    }));
  }

  static async start(folder: string, count: number, more: Settings = {}): Promise<DiskNodes> {
    const nodes = new DiskNodes(folder, count, await freePorts(3 * count), more);
    await nodes.start();
    return nodes;
  }

  s3Url(node = 0): string {
    return `http://127.0.0.1:${this.settings[node]?.["CASK_S3_API_PORT"]}`;
  }

  /** Starts the nodes that are stopped, and waits until all count for quorums and listings. */
  async start(more: Settings = {}): Promise<void> {
    await Promise.all(this.urls.map((_url, i) => this.startOne(i, more)));
    await untilFormed(this.urls.map((url) => ({ url })));
    for (const i of this.urls.keys()) {
      await until(`node${i} has its replicas`, async () => {
        const { node, members, repair } = await this.status(i);
        const others = members.filter(({ state, incomplete }) => state === "alive" && !incomplete);
        const hasListed = repair.inventory.keys !== null;
        return !node.incomplete && hasListed && others.length === this.urls.length - 1;
      });
    }
  }

  async startOne(node: number, more: Settings = {}): Promise<void> {
    if (!this.running.has(node)) this.running.set(node, await startNode({ ...this.settings[node], ...more }));
  }

  async stop(nodes = [...this.running.keys()]): Promise<void> {
    await Promise.all(nodes.map((i) => this.running.get(i)?.stop()));
    for (const i of nodes) this.running.delete(i);
  }

  async status(node = 0): Promise<Status> {
    return (await (await fetch(`${this.urls[node]}/status/`)).json()) as Status;
  }

  /** Returns what the CLI prints, and its exit code unless that is 0. */
  async run(line: string, node = 0): Promise<string> {
    return (await printedBy(this.urls[node] as string, line, { CASK_CLUSTER_SECRET: SECRET })).join("\n");
  }

  /** The hashes of all replicas, including the data of objects. */
  storedKeys(): string[] {
    const paths = globSync("node*/sha1/*/*", { cwd: this.folder });
    const keys = paths.map((path) => `sha1:${path.split("/").slice(2).join("")}`);
    return [...new Set(keys)].filter((key) => /^sha1:\w{40}$/.test(key)).sort();
  }

  holdersOf(key: string): number[] {
    return [...this.urls.keys()].filter((node) => existsSync(this.pathOf(key, node)));
  }

  /** Flips a bit in each replica. A negative position counts from the end. */
  damage(key: string, position = 0, nodes = this.holdersOf(key)): void {
    for (const node of nodes) {
      const bytes = readFileSync(this.pathOf(key, node));
      const at = position < 0 ? bytes.length + position : position;
      bytes.writeUInt8(bytes.readUInt8(at) ^ 1, at);
      writeFileSync(this.pathOf(key, node), bytes);
    }
  }

  /** Damages all replicas, and reads the blob until they are in quarantine. */
  async quarantine(key: string, position = 0): Promise<void> {
    this.damage(key, position);
    await until("all replicas are in quarantine", async () => {
      await (await fetch(`${this.urls[0]}/file/${key}/`)).arrayBuffer();
      return this.holdersOf(key).length === 0;
    });
  }

  /** Deletes all replicas while the nodes are stopped, so that nothing in the cluster remembers the blobs. */
  async loseWithoutTrace(...keys: string[]): Promise<void> {
    await this.stop();
    for (const key of keys) for (const node of this.holdersOf(key)) rmSync(this.pathOf(key, node));
    await this.start();
  }

  private pathOf(key: string, node: number): string {
    return join(this.folder, `node${node}`, "sha1", key.slice(5, 7), key.slice(7));
  }
}
