import { type ChildProcess, spawn } from "node:child_process";
import { once } from "node:events";
import { existsSync, readFileSync } from "node:fs";
import { mkdtemp, readdir, rm } from "node:fs/promises";
import { homedir, tmpdir } from "node:os";
import { join, resolve } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { formationOf, indexOfUnformed } from "../../../src/api/schemas/formation.ts";
import { StoredReplicas } from "../storage/stored-replicas.ts";
import { freePorts } from "./free-ports.ts";
import { GRACE_VARIABLES } from "./grace.ts";

/**
 * Real nodes: processes of `node dist/main.js` on loopback, configured by `CASK_*` variables.
 * Requires `npm run build`.
 */

const MAIN = resolve("dist/main.js");
/** A test then fails if code reads a buffer after its release, or writes into one that it was handed. */
const CHECK_BUFFERS = 'globalThis[Symbol.for("cask.checksBuffers")] = true;';
const POLL_MIN_MS = 25;
const POLL_MAX_MS = 250;
export const SECRET = "a secret for tests";
/** The variables that a process gets from the test that starts it. */
export const INHERITED = {
  PATH: process.env["PATH"],
  HOME: homedir(),
  NODE_COMPILE_CACHE: resolve("node_modules/.cache/node"),
  ...GRACE_VARIABLES,
};

export interface NodeSettings {
  readonly [name: `CASK_${string}` | `AWS_${string}`]: string;
}

export class NodeProcess {
  readonly name: string;
  readonly url: string;
  readonly root: string;
  readonly settings: NodeSettings;
  /** The replicas on its disk. */
  readonly copies: StoredReplicas;
  /** Everything that it has logged since the first start. */
  output = "";
  /** The build that `start` runs. */
  main = MAIN;
  /** The Node.js that `start` runs. */
  program = process.execPath;
  /** JavaScript that the process runs before cask. */
  preload = "";
  /** The secret that `json` and `status` send to a node with access keys. */
  token: string | undefined;
  private readonly prefix: readonly string[];
  private child: ChildProcess | undefined;
  private exited: Promise<number | null> = Promise.resolve(null);

  /** `prefix` precedes the command, for example to run it in a network namespace. */
  constructor(name: string, settings: NodeSettings, prefix: readonly string[] = []) {
    this.prefix = prefix;
    this.name = name;
    this.settings = settings;
    this.url = settings["CASK_BASE_URL"] as string;
    this.root = settings["CASK_DISK_BACKEND_ROOT"] as string;
    this.copies = new StoredReplicas(this.root);
  }

  start(more: NodeSettings = {}): void {
    if (!existsSync(this.main)) throw new Error(`${this.main} is missing: npm run build`);
    const env = { ...INHERITED, ...this.settings, ...more };
    const preload = `data:text/javascript,${encodeURIComponent(CHECK_BUFFERS + this.preload)}`;
    const [command, ...args] = [...this.prefix, this.program, "--import", preload, this.main];
    const child = spawn(command as string, args, { env, stdio: ["ignore", "pipe", "pipe"], cwd: tmpdir() });
    for (const stream of [child.stdout, child.stderr]) {
      stream.setEncoding("utf8").on("data", (text: string) => {
        this.output += text;
      });
    }
    this.child = child;
    this.exited = once(child, "exit").then(([code]) => code as number | null);
  }

  get pid(): number {
    if (this.child?.pid === undefined) throw new Error(`${this.name} does not run`);
    return this.child.pid;
  }

  signal(name: NodeJS.Signals): void {
    this.child?.kill(name);
  }

  /** Resolves with the exit code, or null if a signal ended it. */
  ended(): Promise<number | null> {
    return this.exited;
  }

  async kill(): Promise<void> {
    this.signal("SIGCONT");
    this.signal("SIGKILL");
    await this.ended();
  }

  async stop(): Promise<number | null> {
    this.signal("SIGTERM");
    return this.ended();
  }

  /** Returns the current resident memory in bytes. */
  memoryBytes(): number {
    const line = /^VmRSS:\s+(\d+) kB/m.exec(readFileSync(`/proc/${this.pid}/status`, "utf8"));
    return Number(line?.[1]) * 1024;
  }

  async json<T = Record<string, unknown>>(path: string): Promise<T> {
    const headers = new Headers({ accept: "application/json" });
    if (this.token) headers.set("authorization", `Bearer ${this.token}`);
    return (await (await fetch(this.url + path, { headers })).json()) as T;
  }

  async status(): Promise<Status> {
    return this.json<Status>("/status/");
  }

  /** Returns the files of staged writes. */
  async staged(): Promise<string[]> {
    return readdir(join(this.root, "stage"));
  }

  /** Returns the files below `sha1/`, one for each replica that is not in a segment. */
  async storedFiles(): Promise<string[]> {
    const entries = await readdir(join(this.root, "sha1"), { recursive: true, withFileTypes: true });
    return entries.filter((entry) => entry.isFile()).map((entry) => join(entry.parentPath, entry.name));
  }
}

export interface Status {
  readonly node: {
    readonly uuid: string;
    readonly store: string;
    readonly writeable: boolean;
    readonly joined: boolean;
    readonly incomplete: boolean;
    readonly read_only_because: string | null;
  };
  readonly names: { readonly complete: boolean; readonly quorum: number; readonly least_quorum: number };
  readonly replication: { readonly wanted: number; readonly max: number };
  readonly members: ReadonlyArray<{
    readonly uuid: string;
    readonly base_url: string;
    readonly state: string;
    readonly writeable: boolean;
  }>;
  readonly gossip: {
    readonly address: string;
    readonly encrypted: boolean;
    readonly healthScore: number;
    readonly messagesIn: Readonly<Record<string, { readonly count: number; readonly bytes: number }>>;
    readonly messagesOut: Readonly<Record<string, { readonly count: number; readonly bytes: number }>>;
    readonly drops: Readonly<Record<string, number>>;
    readonly members: ReadonlyArray<{ readonly name: string }>;
  } | null;
  readonly workers: ReadonlyArray<{ readonly name: string; readonly state: string }>;
}

/** Nodes that know each other, in one temporary folder. */
export class ProcessCluster {
  readonly nodes: NodeProcess[];
  private readonly folder: string;

  private constructor(folder: string, nodes: NodeProcess[]) {
    this.folder = folder;
    this.nodes = nodes;
  }

  /** Resolves when the cluster has formed. That takes at least as many nodes as its write quorum. */
  static async start(count: number, more: NodeSettings = {}): Promise<ProcessCluster> {
    const cluster = await ProcessCluster.prepare(count, more);
    for (const node of cluster.nodes) node.start();
    try {
      await cluster.untilFormed();
    } catch (error) {
      await cluster.stop();
      throw error;
    }
    return cluster;
  }

  static async prepare(count: number, more: NodeSettings = {}): Promise<ProcessCluster> {
    const folder = await mkdtemp(join(tmpdir(), "cask-nodes-"));
    const ports = await freePorts(2 * count);
    const urls = ports.slice(0, count).map((port) => `http://127.0.0.1:${port}`);
    const nodes = ports
      .slice(count)
      .map((gossipPort, i) => new NodeProcess(`node${i}`, settingsOf({ folder, i, gossipPort, urls, more })));
    return new ProcessCluster(folder, nodes);
  }

  node(index: number): NodeProcess {
    const node = this.nodes[index];
    if (!node) throw new Error(`there is no node ${index}`);
    return node;
  }

  /** Resolves when every node sees all others as alive. */
  async untilMet(nodes: readonly NodeProcess[] = this.nodes): Promise<void> {
    await Promise.all(
      nodes.map((node) =>
        until(`${node.name} has met the others`, async () => {
          const { node: own, members } = await node.status();
          return own.joined && members.filter(({ state }) => state === "alive").length >= nodes.length - 1;
        }),
      ),
    );
  }

  untilFormed(): Promise<void> {
    return untilFormed(this.nodes, this.node(0).token);
  }

  async stop(): Promise<void> {
    await Promise.all(this.nodes.map((node) => node.kill()));
    await rm(this.folder, { recursive: true, force: true });
  }
}

interface Placing {
  readonly folder: string;
  readonly i: number;
  /**
   * Stays the same after restarts. With another port, the node could rejoin only after its old
   * address is dead.
   */
  readonly gossipPort: number;
  readonly urls: readonly string[];
  readonly more: NodeSettings;
}

function settingsOf({ folder, i, gossipPort, urls, more }: Placing): NodeSettings {
  const url = urls[i] as string;
  const others = urls.filter((other) => other !== url);
  const shared: NodeSettings =
    others.length > 0 ? { CASK_NEIGHBORS: others.join(","), CASK_CLUSTER_SECRET: SECRET } : {};
  return {
    CASK_PORT: new URL(url).port,
    CASK_HOST: "127.0.0.1",
    CASK_BASE_URL: url,
    CASK_UUID: `node${i}`,
    CASK_DISK_BACKEND_ROOT: join(folder, `node${i}`),
    CASK_HEARTBEAT_INTERVAL: "0.3",
    CASK_GOSSIP_PORT: String(gossipPort),
    CASK_GOSSIP_PROFILE: "local",
    CASK_KEEP_FREE: "1MiB",
    // Tests that check replicas on disks must not read from the cache.
    CASK_CACHE_BYTES: "0",
    ...shared,
    ...more,
  };
}

/**
 * Waits for a condition, and treats an error as "not yet". Rejects after the timeout with the last
 * error. It asks less often as time passes, so that a long wait leaves the cores to other tests.
 */
export async function until(what: string, condition: () => Promise<boolean>, timeoutMs = 60_000): Promise<void> {
  const startedMs = performance.now();
  const deadline = startedMs + timeoutMs;
  let trouble: unknown;
  while (performance.now() < deadline) {
    try {
      if (await condition()) return;
      trouble = undefined;
    } catch (error) {
      trouble = error;
    }
    const waitedMs = performance.now() - startedMs;
    await sleep(Math.min(POLL_MIN_MS + waitedMs / 20, POLL_MAX_MS));
  }
  throw new Error(`waited ${timeoutMs} ms for: ${what}`, { cause: trouble });
}

/** Repeats assertions on state that a node updates in the background, until all of them pass. */
export async function eventually(assertions: () => Promise<void>, timeoutMs = 30_000): Promise<void> {
  const pass = async () => {
    await assertions();
    return true;
  };
  await until("the assertions pass", pass, timeoutMs);
}

/** Resolves when the nodes at these URLs have formed a cluster. Nodes with access keys need a `token`. */
export async function untilFormed(nodes: readonly { readonly url: string }[], token?: string): Promise<void> {
  const headers = { accept: "application/json", ...(token && { authorization: `Bearer ${token}` }) };
  const statusAt = async (url: string) => (await (await fetch(url, { headers })).json()) as Status;
  await until("the cluster has formed", async () => {
    const statuses = await Promise.all(nodes.map(({ url }) => statusAt(`${url}/status/`)));
    const formations = statuses.map(formationOf);
    const index = indexOfUnformed(formations);
    if (index === -1) return true;
    const url = nodes[index]?.url;
    // An idle node would wait a minute for the round that raises its least quorum.
    if (formations.every(({ isComplete }) => isComplete)) await statusAt(`${url}/status/?notices`);
    throw new Error(`${url} reports ${JSON.stringify(formations[index])}`);
  });
}

export interface Stored {
  readonly status: number;
  readonly key: string;
  readonly success: boolean;
  readonly copies: number;
  readonly wanted: number;
  readonly error?: { readonly code: string; readonly message: string };
}

/** Sends `POST /` with a form, like a browser or `curl -F`. */
export async function post(node: NodeProcess, bytes: Uint8Array): Promise<Stored> {
  const form = new FormData();
  form.append("file", new Blob([bytes as Uint8Array<ArrayBuffer>]), "file");
  const answer = await fetch(`${node.url}/`, {
    method: "POST",
    body: form,
    headers: { accept: "application/json" },
  });
  return { status: answer.status, ...((await answer.json()) as Omit<Stored, "status">) };
}

/** Sends `GET /file/<key>/`. Rejects if the body is cut off. */
export async function fetchFile(node: NodeProcess, key: string): Promise<{ status: number; bytes: Buffer }> {
  const answer = await fetch(`${node.url}/file/${key}/`);
  return { status: answer.status, bytes: Buffer.from(await answer.arrayBuffer()) };
}
