import type { ChildProcess } from "node:child_process";
import { createWriteStream, mkdirSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import path from "node:path";
import { fileURLToPath } from "node:url";
import { hasMet, indexOfUnformed } from "../../api/schemas/formation.ts";
import type { StartCommands } from "../../api/schemas/status.ts";
import type { Environment } from "../../config/config.ts";
import { SystemClock } from "../../core/async/clock.ts";
import { type CaskError, MultilineError, messageOf } from "../../core/errors.ts";
import { silentLogger } from "../../core/log.ts";
import { programFile } from "../../core/runtime/program-files.ts";
import { localHost } from "../../server/launch/planner.ts";
import { type Child, type PlannedNode, Supervisor } from "../../server/launch/supervisor.ts";
import { SUPERVISED } from "../../server/node/supervised.ts";

/** After this time, `cask start` says which node it waits for. */
const SLOW_START_MS = 30_000;
export const MAIN = fileURLToPath(programFile("main.js").href);

export interface LocalNode extends PlannedNode {
  readonly url: string;
  readonly s3Url: string;
  readonly log: string;
}

/** The nodes of `cask start`. Their logs and process ids are in files beside the data folders. */
export class LocalCluster {
  readonly nodes: readonly LocalNode[];
  /** Resolves when no node is left. */
  readonly ended: Promise<unknown>;
  private readonly clock = new SystemClock();
  private readonly supervisor: Supervisor;
  private isReady = false;

  /**
   * `onEnd`: called if a node ends by itself after `ready`. It stays down, so that people can try out failures. The
   * dashboards of the others then show its entry in `startCommands`.
   */
  constructor(
    settings: readonly Environment[],
    env: Environment,
    onEnd: (node: LocalNode) => void,
    startCommands: StartCommands = {},
  ) {
    this.nodes = settings.map((each) => localNode(each, env, startCommands));
    this.supervisor = new Supervisor(this.nodes, {
      clock: this.clock,
      log: silentLogger(),
      restarts: false,
      onEnd: (child) => this.isReady && onEnd(nodeOf(child)),
    });
    this.ended = this.supervisor.run();
    process.once("exit", () => void this.stop()); // for example after `cask start | head`
  }

  /**
   * Resolves when the cluster has formed, or its nodes are being stopped. Rejects if one ends before. There is no time
   * limit, because a busy machine or a large disk may need minutes. `onSlow` is called at most once.
   */
  async ready(onSlow: (node: LocalNode) => void = () => undefined): Promise<void> {
    const { children, stopping } = this.supervisor;
    let slowMs = this.clock.nowMs() + SLOW_START_MS;
    for (;;) {
      const failed = children.find(({ hasFailed }) => hasFailed);
      if (failed) throw didNotStart(failed);
      const awaited = awaitedAmong(children);
      if (!awaited || stopping.aborted) break;
      if (this.clock.nowMs() >= slowMs) {
        slowMs = Number.POSITIVE_INFINITY;
        onSlow(nodeOf(awaited));
      }
      await this.clock.sleep(100);
    }
    this.isReady = true;
  }

  get running(): readonly LocalNode[] {
    return this.supervisor.children.filter(({ report }) => report).map(nodeOf);
  }

  async stop(): Promise<void> {
    this.supervisor.stop();
    await this.ended;
  }
}

/** A cluster with further members may not form, because those may be down. Then it is enough that these have met. */
function awaitedAmong(children: readonly Child[]): Child | undefined {
  const unmet = children.find(({ report }) => !report?.isReady || !hasMet(report.formation, children.length));
  if (unmet) return unmet;
  const formations = children.flatMap(({ report }) => report?.formation ?? []);
  const hasFurtherMembers = formations.some(({ memberCount }) => memberCount > children.length);
  return hasFurtherMembers ? undefined : children[indexOfUnformed(formations)];
}

function nodeOf({ planned }: Child): LocalNode {
  return planned as LocalNode;
}

function didNotStart(child: Child): CaskError {
  const node = nodeOf(child);
  const how = child.process?.signalCode ?? `exit code ${child.process?.exitCode}`;
  return new MultilineError("INTERNAL", `the node at ${node.url} did not start (${how}):\n${lastLines(node)}`);
}

function localNode(settings: Environment, env: Environment, startCommands: StartCommands): LocalNode {
  const folder = settings["CASK_DISK_BACKEND_ROOT"] as string;
  mkdirSync(path.dirname(path.resolve(folder)), { recursive: true });
  const log = folder.replace(/\/*$/, ".log");
  const pid = folder.replace(/\/*$/, ".pid");
  const others = Object.entries(env).filter(([name]) => !name.startsWith("CASK_"));
  const args = [MAIN, SUPERVISED, JSON.stringify(startCommands)];
  const s3Host = localHost(settings["CASK_S3_API_HOST"] || settings["CASK_HOST"]);
  return {
    url: settings["CASK_BASE_URL"] as string,
    s3Url: `${settings["CASK_SSL_KEY"] ? "https" : "http"}://${s3Host}:${settings["CASK_S3_API_PORT"]}`,
    folder,
    log,
    command: async () => ({ args, env: { ...Object.fromEntries(others), ...settings } }),
    capture: (child) => keepFiles(child, log, pid),
  };
}

/** Resolves when the process has ended, and all its output is in the log. */
function keepFiles(child: ChildProcess, log: string, pid: string): Promise<void> {
  writeFileSync(pid, `${child.pid}\n`);
  child.on("exit", () => rmSync(pid, { force: true }));
  const file = createWriteStream(log, { flags: "a", mode: 0o600 });
  for (const output of [child.stdout, child.stderr]) output?.pipe(file, { end: false });
  // The node continues without a log, for example on a full disk.
  file.on("error", () => void [child.stdout?.resume(), child.stderr?.resume()]);
  return new Promise((resolve) => child.on("close", () => file.end(() => resolve())));
}

export function lastLines({ log }: LocalNode): string {
  try {
    return readFileSync(log, "utf8").trimEnd().split("\n").slice(-5).join("\n") || `${log} is empty`;
  } catch (error) {
    return `${log} can't be read: ${messageOf(error)}`;
  }
}
