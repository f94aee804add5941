import { type ChildProcess, spawn, spawnSync } from "node:child_process";
import { once } from "node:events";
import { mkdtempSync, readFileSync, writeFileSync } from "node:fs";
import { join, resolve } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { fileURLToPath } from "node:url";
import { Agent, fetch } from "undici";
import { freePorts } from "../support/processes/free-ports.ts";
import { until } from "../support/processes/processes.ts";

/** An HTTP server in separate processes. */
export interface Server {
  readonly name: string;
  readonly url: string;
  readonly pids: readonly number[];
  /** Resolves when it has exited. Until then, its folder can't be removed. */
  stop(): Promise<void>;
}

export interface NodeOptions {
  readonly name: string;
  /** The built program. */
  readonly main: string;
  /** A folder in which the server creates its data folder. */
  readonly folder: string;
  readonly settings?: Readonly<Record<`CASK_${string}`, string>>;
  /** Arguments for `node` itself, for example to write a profile. */
  readonly nodeArguments?: readonly string[];
}

/** Starts a single node. */
export async function startNode(options: NodeOptions): Promise<Server> {
  const [server] = await startNodes(options, 1);
  return server as Server;
}

/** Starts nodes that know each other. */
export async function startNodes(
  options: NodeOptions,
  count: number,
  settingsOf: (index: number) => NodeOptions["settings"] = () => ({}),
): Promise<Server[]> {
  const ports = await freePorts(2 * count);
  const authority = options.settings?.["CASK_SSL_CA"];
  const urls = ports.slice(0, count).map((port) => `${authority ? "https" : "http"}://127.0.0.1:${port}`);
  const servers = urls.map((url, i) => {
    const others = urls.filter((other) => other !== url).join(",");
    const env = {
      PATH: process.env["PATH"],
      CASK_PORT: new URL(url).port,
      CASK_HOST: "127.0.0.1",
      CASK_BASE_URL: url,
      CASK_UUID: `node${i}`,
      CASK_DISK_BACKEND_ROOT: mkdtempSync(join(options.folder, "node-")),
      CASK_GOSSIP_PORT: String(ports[count + i]),
      CASK_GOSSIP_PROFILE: "local",
      CASK_KEEP_FREE: "1MiB",
      CASK_LOG_LEVEL: "warn",
      // Prevents the first pass of the scrub, which would affect the measurement.
      CASK_AAE_INTERVAL: "60",
      ...(others === "" ? {} : { CASK_NEIGHBORS: others, CASK_CLUSTER_SECRET: "a secret of the bench" }),
      ...options.settings,
      ...settingsOf(i),
    };
    const args = [...(options.nodeArguments ?? []), resolve(options.main)];
    const child = spawn(process.execPath, args, { env, stdio: ["ignore", "ignore", "inherit"], cwd: options.folder });
    return serverOf(count === 1 ? options.name : `${options.name}, node ${i} of ${count}`, url, child);
  });
  const secret = options.settings?.["CASK_ACCESS_KEYS"]?.split(":")[1];
  const headers = secret === undefined ? {} : { authorization: `Bearer ${secret}` };
  const dispatcher = new Agent({ connect: authority ? { ca: readFileSync(authority) } : {} });
  for (const { url } of servers) {
    await until(`${url} has joined the others`, async () => {
      if (count === 1) return (await fetch(`${url}/readyz`, { dispatcher })).ok;
      const status = (await (await fetch(`${url}/status/`, { headers, dispatcher })).json()) as {
        members: { state: string }[];
      };
      return status.members.filter(({ state }) => state === "alive").length === count - 1;
    });
  }
  await dispatcher.destroy();
  return servers;
}

/** A cluster, whose requests go to the first server. */
export function asOne(name: string, servers: readonly Server[]): Server {
  return {
    name,
    url: (servers[0] as Server).url,
    pids: servers.flatMap(({ pids }) => pids),
    stop: async () => void (await Promise.all(servers.map((server) => server.stop()))),
  };
}

export async function startControl(files: string): Promise<Server> {
  const script = fileURLToPath(new URL("control.ts", import.meta.url));
  const child = spawn(process.execPath, [script, files], { stdio: ["ignore", "pipe", "inherit"] });
  const [port] = (await once(child.stdout, "data")) as [Buffer];
  return serverOf("control", `http://127.0.0.1:${port.toString().trim()}`, child);
}

export function hasNginx(): boolean {
  return spawnSync("nginx", ["-v"]).status === 0;
}

/** Starts nginx with two workers, whose CPU time is not measured. */
export async function startNginx(folder: string, files: string): Promise<Server> {
  const [port] = await freePorts(1);
  const config = join(folder, "nginx.conf");
  const temporary = ["client_body", "proxy", "fastcgi", "uwsgi", "scgi"].map((n) => `${n}_temp_path ${folder}/${n};`);
  writeFileSync(
    config,
    `${process.getuid?.() === 0 ? "user root; " : ""}daemon off; worker_processes 2; pid ${folder}/pid;
     error_log ${folder}/error.log; events {}
     http { access_log off; sendfile on; tcp_nopush on; keepalive_requests 100000000; default_type application/octet;
       ${temporary.join(" ")} server { listen 127.0.0.1:${port}; root ${files}; } }`,
  );
  const child = spawn("nginx", ["-c", config], { stdio: ["ignore", "inherit", "inherit"] });
  await sleep(500);
  if (child.exitCode !== null) throw new Error("nginx did not start");
  return { ...serverOf("nginx, 2 workers", `http://127.0.0.1:${port}`, child), pids: [] };
}

export function serverOf(name: string, url: string, child: ChildProcess, signal: NodeJS.Signals = "SIGTERM"): Server {
  const stop = async () => {
    if (child.kill(signal)) await once(child, "exit");
  };
  return { name, url, pids: [child.pid as number], stop };
}
