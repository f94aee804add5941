import { type ChildProcessWithoutNullStreams, execFileSync, spawn } from "node:child_process";
import { once } from "node:events";
import { mkdirSync, readFileSync, symlinkSync } from "node:fs";
import { join } from "node:path";
import type { MemoryGroup } from "../../bench/memory-group.ts";
import { PROJECT_ROOT } from "../rules/source-files.ts";
import { freePorts } from "./free-ports.ts";
import { until } from "./processes.ts";

/** The user and the group `nobody`. */
const NOBODY = 65_534;

/** The variables with which npm reaches its registry from this network. */
const NETWORK_VARIABLES = /^((https?|no)_proxy|NODE_EXTRA_CA_CERTS)$/i;

export interface MachineOptions {
  /** The exact version of the machine's own Node.js. */
  readonly node: string;
  /** A version or a range. */
  readonly npm: string;
  /** Variables of the user's shell. */
  readonly env?: Readonly<Record<string, string>>;
  /** Limits the memory of all commands. They then run as root, who alone may enter the group. */
  readonly memory?: MemoryGroup;
}

/** Returns in one line why there can be no such machine here, or null. */
export function whyNoFreshMachine(): string | null {
  return process.platform === "linux" && process.getuid?.() === 0
    ? null
    : "it needs Linux and root, to be another user";
}

/**
 * A machine as a new user has it: a stock Node.js with its npm, an empty home folder, and a clone of the last commit.
 * Its commands have neither the rights nor the variables of the tests. npm needs its registry.
 */
export class FreshMachine {
  readonly home: string;
  /** Commands run here. */
  clone: string;
  private readonly env: NodeJS.ProcessEnv;
  private readonly memory: MemoryGroup | undefined;

  /** `folder` must be empty, and other users must be able to reach it. */
  constructor(folder: string, { node, npm, env, memory }: MachineOptions) {
    this.home = join(folder, "Zoë Smith");
    this.clone = join(this.home, "cask");
    this.memory = memory;
    this.env = {
      ...Object.fromEntries(Object.entries(process.env).filter(([name]) => NETWORK_VARIABLES.test(name))),
      HOME: this.home,
      PATH: `${installNode(join(folder, "system"), node, npm)}:/usr/bin:/bin`,
      npm_config_registry: execFileSync("npm", ["config", "get", "registry"], { encoding: "utf8" }).trim(),
      npm_config_update_notifier: "false",
      ...env,
    };
    // Without hard links, because the files change their owner.
    execFileSync("git", ["clone", "--quiet", "--no-hardlinks", PROJECT_ROOT, this.clone], { stdio: "pipe" });
    if (!memory) execFileSync("chown", ["-R", `${NOBODY}:${NOBODY}`, folder]);
  }

  /** Resolves with all that the command has printed. Rejects with that if it fails. */
  async run(command: string): Promise<string> {
    const { child, output } = this.spawn(command);
    const [status] = await once(child, "close");
    if (status !== 0) throw new Error(`${command} ended with ${status}:\n${output()}`);
    return output();
  }

  /** Runs `npm start`, stores a file with the clone's `cask` command, and fetches it from another node. */
  async expectStartToServe(): Promise<void> {
    // The ports of the three nodes count up from these.
    const [http, , , s3, , , gossip] = await freePorts(9);
    const { child, output } = this.spawn(
      `CASK_PORT=${http} CASK_S3_API_PORT=${s3} CASK_GOSSIP_PORT=${gossip} npm start`,
    );
    const closed = once(child, "close");
    const hasEnded = () => child.exitCode !== null || child.signalCode !== null;
    try {
      await until("npm start is ready", async () => hasEnded() || output().includes("Ctrl-C to stop"), 300_000);
      expect(output()).toContain("Fetched it from");

      const file = "docs/images/buckets.png";
      const [, pathLine] = /^(export PATH=.*)$/m.exec(readFileSync(join(this.clone, "README.md"), "utf8")) ?? [];
      await this.run(`${pathLine}\nexport CASK_URL=http://127.0.0.1:${http}\ncask mb photos\ncask put ${file} photos/`);
      const response = await fetch(`http://127.0.0.1:${Number(http) + 2}/files/photos/buckets.png`);
      expect(Buffer.from(await response.arrayBuffer())).toEqual(readFileSync(join(this.clone, file)));
    } finally {
      if (!hasEnded()) process.kill(-(child.pid as number), "SIGINT");
      await closed;
    }
  }

  private spawn(command: string): { child: ChildProcessWithoutNullStreams; output: () => string } {
    const options = { cwd: this.clone, env: this.env, detached: true };
    const child = this.memory
      ? spawn("sh", this.memory.shellArgs(["sh", "-ec", command]), options)
      : spawn("sh", ["-ec", command], { ...options, uid: NOBODY, gid: NOBODY });
    let output = "";
    for (const stream of [child.stdout, child.stderr]) {
      stream.on("data", (chunk) => {
        output += chunk;
      });
    }
    return { child, output: () => output };
  }
}

/** Returns a folder with the commands `node`, `npm` and `npx`. */
function installNode(prefix: string, node: string, npm: string): string {
  const nodePackage = `node-linux-${process.arch}`;
  const options = ["--ignore-scripts", "--no-audit", "--prefer-offline", "--prefix", prefix];
  execFileSync("npm", ["install", ...options, `${nodePackage}@${node}`, `npm@${npm}`], { stdio: "pipe" });
  const bin = join(prefix, "bin");
  mkdirSync(bin);
  symlinkSync(`../node_modules/${nodePackage}/bin/node`, join(bin, "node"));
  for (const name of ["npm", "npx"]) symlinkSync(`../node_modules/npm/bin/${name}-cli.js`, join(bin, name));
  return bin;
}
