/** Clusters of real processes, one for each way to start, with no quorum setting beyond those that the README shows. */

import { spawn } from "node:child_process";
import { once } from "node:events";
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join, resolve } from "node:path";
import { withUrls } from "../machines/commands.ts";
import { Fleet } from "../machines/fleet.ts";
import { PORTS, ROOT } from "../machines/machine.ts";
import { freePorts } from "../processes/free-ports.ts";
import { INHERITED, ProcessCluster, untilFormed as untilFormedWith } from "../processes/processes.ts";

export interface Member {
  readonly url: string;
  readonly s3Url: string;
  /** Afterwards it gets no change, and answers nobody. */
  goAway(): Promise<void>;
  comeBack(): void;
}

export interface Site {
  readonly members: readonly Member[];
  /** The secret of the admin key, which nodes without access keys ignore. */
  readonly token: string | undefined;
  /** Each restarts some members with the build of this checkout. */
  readonly upgrades: ReadonlyArray<() => Promise<void>>;
  remove(): Promise<void>;
}

export interface SiteOptions {
  readonly count: number;
  /** A built checkout. */
  readonly built: string;
  readonly settings: Readonly<Record<`CASK_${string}`, string>>;
}

export const WAYS = {
  "plain nodes": plainNodes,
  "the README's plain nodes": (options: SiteOptions) =>
    plainNodes({ ...options, settings: { CASK_REPLICATION: "3", CASK_WRITE_QUORUM: "2", ...options.settings } }),
  "cask start": localNodes,
  "cask server": machines,
} satisfies Record<string, (options: SiteOptions) => Promise<Site>>;

export type Way = keyof typeof WAYS;

async function plainNodes({ count, built, settings }: SiteOptions): Promise<Site> {
  const cluster = await ProcessCluster.prepare(count, settings);
  const s3Ports = await freePorts(count);
  const members = cluster.nodes.map((node, i) => ({
    url: node.url,
    s3Url: `http://127.0.0.1:${s3Ports[i]}`,
    goAway: () => node.kill(),
    comeBack: () => node.start({ CASK_S3_API_PORT: String(s3Ports[i]) }),
  }));
  for (const node of cluster.nodes) node.main = resolve(built, "dist/main.js");
  for (const member of members) member.comeBack();
  const upgrades = cluster.nodes.map((node, i) => async () => {
    await node.stop();
    node.main = resolve("dist/main.js");
    members[i]?.comeBack();
  });
  return { members, token: undefined, upgrades, remove: () => cluster.stop() };
}

/** `cask start` does not restart a node, so one that is away is frozen. All nodes are upgraded together. */
async function localNodes({ count, built, settings }: SiteOptions): Promise<Site> {
  const folder = mkdtempSync(join(tmpdir(), "cask-start-"));
  const ports = await freePorts(3 * count);
  const portsOf = (i: number) => ({ main: ports[3 * i], s3: ports[3 * i + 1], gossip: ports[3 * i + 2] });
  const names = Array.from({ length: count }, (_, i) => `node${i}`);
  for (const [i, name] of names.entries()) {
    const { main, s3, gossip } = portsOf(i);
    writeFileSync(join(folder, name), `CASK_PORT=${main}\nCASK_S3_API_PORT=${s3}\nCASK_GOSSIP_PORT=${gossip}\n`);
  }

  function start(checkout: string) {
    const args = [resolve(checkout, "dist/cli/cask.js"), "start", ...names];
    const env = { ...INHERITED, ...settings };
    const child = spawn(process.execPath, args, { cwd: folder, env, stdio: "ignore" });
    const exited = once(child, "exit");
    return async () => {
      child.kill("SIGTERM");
      await exited;
    };
  }
  let stop = start(built);

  const frozen = new Set<number>();
  const pidOf = (name: string) => Number(readFileSync(join(folder, "data", `${name}.pid`), "utf8"));
  const members = names.map((name, i) => ({
    url: `http://127.0.0.1:${portsOf(i).main}`,
    s3Url: `http://127.0.0.1:${portsOf(i).s3}`,
    async goAway() {
      frozen.add(pidOf(name));
      process.kill(pidOf(name), "SIGSTOP");
    },
    comeBack() {
      frozen.delete(pidOf(name));
      process.kill(pidOf(name), "SIGCONT");
    },
  }));
  async function upgrade() {
    await stop();
    stop = start(".");
  }
  async function remove() {
    for (const pid of frozen) process.kill(pid, "SIGCONT");
    await stop();
    rmSync(folder, { recursive: true, force: true });
  }
  return { members, token: undefined, upgrades: [upgrade], remove };
}

async function machines({ count, built, settings }: SiteOptions): Promise<Site> {
  const fleet = new Fleet(built);
  const all = Array.from({ length: count }, () => fleet.add(1, settings));
  const members = all.map((machine) => ({
    url: machine.url(),
    s3Url: `http://${machine.host}:${PORTS.s3}`,
    goAway: () => machine.kill(),
    comeBack: () => machine.start(withUrls(all)),
  }));
  for (const member of members) member.comeBack();
  const upgrades = all.map((machine) => async () => {
    await machine.stop();
    machine.built = ".";
    machine.start(withUrls(all));
  });
  return { members, token: ROOT.secret, upgrades, remove: () => fleet.remove() };
}

export function untilFormed({ members, token }: Site): Promise<void> {
  return untilFormedWith(members, token);
}
