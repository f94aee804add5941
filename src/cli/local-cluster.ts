import { type ChildProcess, spawn } from "node:child_process";
import { hash } from "node:crypto";
import { once } from "node:events";
import { createWriteStream, existsSync, mkdirSync, readFileSync, rmSync, statSync, writeFileSync } from "node:fs";
import { createServer } from "node:net";
import path from "node:path";
import { type Environment, loadConfig } from "../config/config.ts";
import { loadEnvFile } from "../config/env-file.ts";
import { SystemClock } from "../core/async/clock.ts";
import { CaskError, messageOf } from "../core/errors.ts";
import { pathTo } from "../protocol/routes.ts";

/** After this time, `cask start` says which node it waits for. */
const SLOW_START_MS = 30_000;
const MAIN = path.resolve(import.meta.dirname, "..", "main.js");
const FIRST_PORTS = { CASK_PORT: 8080, CASK_S3_API_PORT: 9000, CASK_GOSSIP_PORT: 7946 } as const;
const NOT_SHARED = ["CASK_STATE_DIR", "CASK_GOSSIP_ADVERTISE"];

type Settings = Record<string, string>;

/**
 * Returns the settings of each node. A place is a data folder, or a file with settings such as
 * `env/node0`. Variables of `env` apply to all nodes. Ports count up from those in `env`, or are the
 * next free ones.
 */
export async function settingsOf(places: readonly string[], env: Environment): Promise<Settings[]> {
  loadConfig(env); // reports invalid settings
  const shared = places.length === 1 ? undefined : NOT_SHARED.find((name) => env[name] !== undefined);
  if (shared) throw new CaskError("BAD_CONFIG", `${shared} can't apply to several nodes: start them one by one`);
  const base = env["CASK_BASE_URL"] === undefined ? null : new URL(env["CASK_BASE_URL"]);
  const used = new Set<number>();
  const nodes: Settings[] = [];
  const files = places.map(settingsIn);
  const folders = files.map(({ CASK_DISK_BACKEND_ROOT: folder }) => folder);
  for (const { CASK_UUID: name, CASK_DISK_BACKEND_ROOT: folder, ...own } of files) {
    const ports = await portsAfter(used, env, own);
    const url = `${base?.protocol ?? "http:"}//${base?.hostname ?? "127.0.0.1"}:${ports["CASK_PORT"]}`;
    nodes.push({
      ...(base ? forOtherMachines(own) : own),
      ...caskVariables(env),
      ...ports,
      ...nameOf({ name, folder }, folders.length, env),
      CASK_BASE_URL: url,
      CASK_DISK_BACKEND_ROOT: folder,
    });
  }
  const isCluster = folders.length > 1 || env["CASK_NEIGHBORS"] !== undefined;
  const urls = nodes.map((settings) => settings["CASK_BASE_URL"] as string);
  const defaults = {
    ...(base ? {} : { CASK_HOST: "127.0.0.1", CASK_GOSSIP_PROFILE: "local" }),
    ...(isCluster && !base ? { CASK_CLUSTER_SECRET: secretOf(folders) } : {}),
    ...(isCluster ? { CASK_WRITE_QUORUM: "2" } : {}),
  };
  return nodes.map((settings, i) => {
    const others = [...(env["CASK_NEIGHBORS"]?.split(",") ?? []), ...urls.filter((_url, j) => j !== i)];
    return { ...defaults, ...settings, CASK_NEIGHBORS: others.join(",") };
  });
}

/** `cask start` connects the nodes itself, and each clone of the repository has a secret of its own. */
function settingsIn(place: string) {
  const name = path.basename(place);
  if (!statSync(place, { throwIfNoEntry: false })?.isFile()) return { CASK_UUID: name, CASK_DISK_BACKEND_ROOT: place };
  const given = loadEnvFile(place).env;
  const { CASK_CLUSTER_SECRET: _replaced, CASK_CLUSTER_SECRET_FILE: _alsoReplaced, ...settings } = given;
  return { CASK_UUID: name, CASK_DISK_BACKEND_ROOT: `data/${name}`, ...settings };
}

/** With `CASK_BASE_URL` in the shell, the addresses in a file don't apply. */
function forOtherMachines({ CASK_HOST: _local, CASK_GOSSIP_ADVERTISE: _alsoLocal, ...settings }: Settings): Settings {
  return settings;
}

/** Only this machine can reach the nodes. Each folder has its own secret: a cluster of its own. */
function secretOf([folder = ""]: readonly string[]): string {
  return `local-${hash("sha1", path.resolve(folder)).slice(0, 8)}`;
}

async function portsAfter(used: Set<number>, env: Environment, own: Settings): Promise<Settings> {
  const ports: Settings = {};
  for (const [name, first] of Object.entries(FIRST_PORTS)) {
    const given = env[name];
    let port = Number(given ?? own[name] ?? first);
    while (used.has(port) || (given === undefined && !(await isFree(port)))) port++;
    used.add(port);
    ports[name] = String(port);
  }
  return ports;
}

/** Nodes that other machines know get generated names. One that ran before keeps the name that it had. */
function nameOf(
  { name, folder }: Record<"name" | "folder", string>,
  count: number,
  { CASK_UUID: uuid, CASK_BASE_URL: url }: Environment,
): Settings {
  if (uuid !== undefined) return { CASK_UUID: count === 1 ? uuid : `${uuid}-${name}` };
  return url === undefined && !existsSync(path.join(folder, "node.json")) ? { CASK_UUID: name } : {};
}

function caskVariables(env: Environment): Settings {
  const entries = Object.entries(env).filter(([name, value]) => name.startsWith("CASK_") && value !== undefined);
  return Object.fromEntries(entries) as Settings;
}

async function isFree(port: number): Promise<boolean> {
  const server = createServer().listen(port, "127.0.0.1");
  try {
    await once(server, "listening");
  } catch (_inUse) {
    return false;
  }
  server.close();
  await once(server, "close");
  return true;
}

export interface LocalNode {
  readonly url: string;
  readonly s3Url: string;
  readonly folder: string;
  readonly log: string;
  readonly process: ChildProcess;
  /** Resolves when the process has ended, and all its output is in the log. */
  readonly ended: Promise<void>;
}

/** Nodes in processes of their own. Their logs and process ids are in files beside the data folders. */
export class LocalCluster {
  readonly nodes: readonly LocalNode[];
  private readonly clock = new SystemClock();
  private isReady = false;
  private isStopping = false;

  /** `onEnd`: called if a node ends by itself after `ready`. */
  constructor(settings: readonly Settings[], env: Environment, onEnd: (node: LocalNode) => void) {
    this.nodes = settings.map((each) => startNode(each, env));
    for (const node of this.nodes) void node.ended.then(() => this.isReady && !this.isStopping && onEnd(node));
    process.once("exit", () => void this.stop()); // for example after `cask start | head`
  }

  /**
   * Resolves when all nodes have met, or are being stopped. Rejects if one ends before. There is no time
   * limit, because a busy machine or a large disk may need minutes. `onSlow` is called at most once.
   */
  async ready(onSlow: (node: LocalNode) => void = () => undefined): Promise<void> {
    let slowMs = this.clock.nowMs() + SLOW_START_MS;
    for (const node of this.nodes) {
      while (!this.isStopping && !(await hasMet(node, this.nodes.length - 1))) {
        await this.assertRunning();
        if (this.clock.nowMs() >= slowMs) {
          slowMs = Number.POSITIVE_INFINITY;
          onSlow(node);
        }
        await this.clock.sleep(100);
      }
    }
    await this.assertRunning();
    this.isReady = true;
  }

  private async assertRunning(): Promise<void> {
    const failed = this.nodes.find((node) => !isRunning(node));
    if (!failed || this.isStopping) return;
    await failed.ended;
    const { exitCode, signalCode } = failed.process;
    const how = signalCode ?? `exit code ${exitCode}`;
    throw new CaskError("INTERNAL", `the node at ${failed.url} did not start (${how}):\n${lastLines(failed)}`);
  }

  get running(): readonly LocalNode[] {
    return this.nodes.filter(isRunning);
  }

  async stop(): Promise<void> {
    this.isStopping = true;
    await Promise.all(
      this.running.map(({ process: child }) => {
        child.kill("SIGTERM");
        return once(child, "exit");
      }),
    );
  }
}

function startNode(settings: Settings, env: Environment): LocalNode {
  const folder = settings["CASK_DISK_BACKEND_ROOT"] as string;
  mkdirSync(path.dirname(path.resolve(folder)), { recursive: true });
  const [log, pid] = [".log", ".pid"].map((suffix) => folder.replace(/\/*$/, suffix)) as [string, string];
  const others = Object.entries(env).filter(([name]) => !name.startsWith("CASK_"));
  const child = spawn(process.execPath, [MAIN], {
    env: { ...Object.fromEntries(others), ...settings },
    stdio: ["ignore", "pipe", "pipe"],
  });
  writeFileSync(pid, `${child.pid}\n`);
  child.on("exit", () => rmSync(pid, { force: true }));
  const file = createWriteStream(log, { flags: "a" });
  for (const output of [child.stdout, child.stderr]) output.pipe(file, { end: false });
  // The node continues without a log, for example on a full disk.
  file.on("error", () => void [child.stdout.resume(), child.stderr.resume()]);
  const ended = new Promise<void>((resolve) => child.on("close", () => file.end(() => resolve())));
  const s3Url = `http://127.0.0.1:${settings["CASK_S3_API_PORT"]}`;
  return { url: settings["CASK_BASE_URL"] as string, s3Url, folder, log, process: child, ended };
}

function isRunning({ process: { exitCode, signalCode } }: LocalNode): boolean {
  return exitCode === null && signalCode === null;
}

async function hasMet({ url }: LocalNode, others: number): Promise<boolean> {
  const textAt = (path: string) =>
    fetch(url + path, { signal: AbortSignal.timeout(SLOW_START_MS) })
      .then((response) => (response.ok ? response.text() : null))
      .catch(() => null);
  if ((await textAt(pathTo("readyz"))) === null) return false;
  const metrics = (await textAt(pathTo("metrics"))) ?? ""; // needs no access key
  return Number(/^cask_cluster_total (\d+)/m.exec(metrics)?.[1]) > others;
}

export function lastLines({ log }: LocalNode): string {
  try {
    return readFileSync(log, "utf8").trimEnd().split("\n").slice(-5).join("\n") || `${log} is empty`;
  } catch (error) {
    return `${log} can't be read: ${messageOf(error)}`;
  }
}
