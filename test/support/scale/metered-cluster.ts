import { type ChildProcess, spawn } from "node:child_process";
import { once } from "node:events";
import { mkdirSync, readFileSync } from "node:fs";
import path from "node:path";
import { freePorts } from "../processes/free-ports.ts";

const METER = path.join(import.meta.dirname, "meter.mjs");

/** What all nodes together have used. */
export interface Usage {
  readonly seconds: number;
  /** The requests between nodes, by route. */
  readonly requests: ReadonlyMap<string, number>;
  /** All packets on the loopback interface, including those of the client. */
  readonly bytes: number;
  readonly cpuMs: number;
}

export interface MeteredOptions {
  /** The built program. */
  readonly main: string;
  readonly folder: string;
  readonly settings: Readonly<Record<string, string>>;
}

/** Plain nodes on this machine, which count what they use. Needs Linux, and no other traffic on the loopback. */
export class MeteredCluster {
  readonly urls: string[] = [];
  readonly secret = "a secret of the campaign";
  private readonly options: MeteredOptions;
  private readonly children: ChildProcess[] = [];

  constructor(options: MeteredOptions) {
    this.options = options;
  }

  /** Starts further nodes, which find the cluster through the first two. Returns their URLs. */
  async add(count: number): Promise<string[]> {
    const ports = await freePorts(2 * count);
    const urls = ports.slice(0, count).map((port) => `http://127.0.0.1:${port}`);
    const neighbors = [...this.urls, ...urls].slice(0, 2).join();
    for (const [i, url] of urls.entries()) {
      const root = path.join(this.options.folder, `node${this.urls.length}`);
      mkdirSync(root);
      const env = {
        CASK_HOST: "127.0.0.1",
        CASK_PORT: new URL(url).port,
        CASK_GOSSIP_PORT: String(ports[count + i]),
        CASK_BASE_URL: url,
        CASK_NEIGHBORS: neighbors,
        CASK_CLUSTER_SECRET: this.secret,
        CASK_DISK_BACKEND_ROOT: root,
        ...this.options.settings,
      };
      const args = ["--import", METER, this.options.main];
      this.children.push(spawn(process.execPath, args, { env, stdio: ["ignore", "ignore", "inherit", "ipc"] }));
      this.urls.push(url);
    }
    return urls;
  }

  async during(work: () => Promise<unknown>): Promise<Usage> {
    const before = await this.usage();
    await work();
    const after = await this.usage();
    const added = [...after.requests].map(
      ([route, count]) => [route, count - (before.requests.get(route) ?? 0)] as const,
    );
    return {
      seconds: after.seconds - before.seconds,
      requests: new Map(added.filter(([, count]) => count > 0)),
      bytes: after.bytes - before.bytes,
      cpuMs: after.cpuMs - before.cpuMs,
    };
  }

  /** Reads a node's stage in its epoch from its disk, because its metrics take requests to other nodes. */
  stageAt(url: string): string {
    const file = path.join(this.options.folder, `node${this.urls.indexOf(url)}`, "epoch.json");
    return JSON.parse(readFileSync(file, "utf8")).stage;
  }

  /** The mean of the memory that the nodes do not share. */
  memoryBytes(): number {
    const sizes = this.children.map(({ pid }) => /RssAnon:\s+(\d+)/.exec(readFileSync(`/proc/${pid}/status`, "utf8")));
    return (1_024 * sizes.reduce((sum, match) => sum + Number(match?.[1]), 0)) / sizes.length;
  }

  async stop(): Promise<void> {
    await Promise.all(this.children.map((child) => child.kill("SIGKILL") && once(child, "exit")));
  }

  private async usage(): Promise<Usage> {
    const readings = await Promise.all(
      this.children.map(async (child) => {
        child.send("read");
        return (await once(child, "message"))[0] as { requests: Record<string, number>; cpuMs: number };
      }),
    );
    const requests = new Map<string, number>();
    for (const [route, count] of readings.flatMap((reading) => Object.entries(reading.requests))) {
      requests.set(route, (requests.get(route) ?? 0) + count);
    }
    return {
      seconds: performance.now() / 1_000,
      requests,
      bytes: Number(/lo:\s*(\d+)/.exec(readFileSync("/proc/net/dev", "utf8"))?.[1]),
      cpuMs: readings.reduce((sum, { cpuMs }) => sum + cpuMs, 0),
    };
  }
}
