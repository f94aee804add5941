import { type ChildProcess, spawn } from "node:child_process";
import { addAbortListener } from "node:events";
import type { Environment } from "../../config/config.ts";
import { messageOf } from "../../core/errors.ts";
import type { Services } from "../../core/services.ts";
import { EXIT } from "../node/exit-codes.ts";
import { type FromNode, REPORT_EVERY_MS, type Report } from "../node/supervised.ts";

/** The pause before a node is started again. It doubles while the node keeps failing. */
const RESTART_MS = 1_000;
const RESTART_MAX_MS = 60_000;

/** How often a drive that can't be used is looked at again. */
const RECHECK_MS = 2_000;

/** A node that hangs is killed so long after the request to stop. */
const KILL_AFTER_MS = 25_000;

/** A node that has served is killed when it misses this many reports in a row, which takes a minute. */
const MISSED_REPORTS_MAX_COUNT = 60_000 / REPORT_EVERY_MS;

export interface Command {
  /** The arguments of Node.js. */
  readonly args: readonly string[];
  readonly env: Environment;
}

export interface PlannedNode {
  readonly folder: string;
  /** Called before each start. Rejects with the reason while the node must not start. */
  command(): Promise<Command>;
  /** Takes the output of a new process, and resolves when all of it is written. Default: the supervisor's output. */
  capture?(process: ChildProcess): Promise<void>;
}

export interface Child {
  readonly planned: PlannedNode;
  process?: ChildProcess;
  /** Undefined while the node serves no requests. */
  report?: (Report & { readonly atMs: number }) | undefined;
  /** The node has ended at least once, or could not be started. */
  hasFailed: boolean;
}

export interface SupervisorOptions extends Services {
  /** Whether a node that ends or freezes is started again. */
  readonly restarts: boolean;
  readonly onMessage?: (child: Child, message: FromNode) => void;
  /** Called when a node ends without a request to stop. */
  readonly onEnd?: (child: Child) => void;
}

/** Runs each node of a machine in a process of its own, for `cask server` and `cask start`. */
export class Supervisor {
  readonly children: readonly Child[];
  /** Whether any node has ever served requests. */
  hasServed = false;
  private readonly options: SupervisorOptions;
  private readonly stopper = new AbortController();
  private exitCode = 0;

  constructor(nodes: readonly PlannedNode[], options: SupervisorOptions) {
    this.options = options;
    this.children = nodes.map((planned) => ({ planned, hasFailed: false }));
  }

  get stopping(): AbortSignal {
    return this.stopper.signal;
  }

  /** Resolves with an exit code when all nodes have ended for good: after `stop`, or if none can start. */
  async run(): Promise<number> {
    await Promise.all(this.children.map((child) => this.keepRunning(child)));
    return this.exitCode;
  }

  /** False if the node does not run, or has stopped reporting because it hangs or is overloaded. */
  isResponsive({ report }: Child): boolean {
    return report !== undefined && report.atMs > this.options.clock.nowMs() - 3 * REPORT_EVERY_MS;
  }

  stop(): void {
    this.stopper.abort();
    this.signal("SIGTERM");
  }

  signal(name: NodeJS.Signals): void {
    for (const child of this.children) child.process?.kill(name);
  }

  private async keepRunning(child: Child): Promise<void> {
    const { clock, log, restarts, onEnd } = this.options;
    for (let pauseMs = RESTART_MS; ; pauseMs = Math.min(2 * pauseMs, RESTART_MAX_MS)) {
      const command = await this.awaitCommand(child);
      if (!command || this.stopping.aborted) return;
      const begunMs = clock.nowMs();
      const code = await this.runOnce(child, command);
      if (this.stopping.aborted) return;
      this.noteFailure(child, code);
      onEnd?.(child);
      if (!restarts || this.stopping.aborted) return;
      if (clock.nowMs() > begunMs + RESTART_MAX_MS) pauseMs = RESTART_MS;
      log.error({ code }, `the node of ${child.planned.folder} has ended, and starts again in ${pauseMs / 1_000} s`);
      await clock.sleep(pauseMs, this.stopping).catch(() => undefined);
    }
  }

  /** Returns null after a request to stop. */
  private async awaitCommand(child: Child): Promise<Command | null> {
    const { clock, log } = this.options;
    let logged = "";
    while (!this.stopping.aborted) {
      try {
        return await child.planned.command();
      } catch (error) {
        if (messageOf(error) !== logged) log.error({}, messageOf(error));
        logged = messageOf(error);
        this.noteFailure(child, null);
      }
      await clock.sleep(RECHECK_MS, this.stopping).catch(() => undefined);
    }
    return null;
  }

  private noteFailure(child: Child, code: number | null): void {
    child.hasFailed = true;
    const cannotStart = !this.hasServed && this.children.every(({ hasFailed }) => hasFailed);
    // A duplicate suggests that the whole machine is a copy, so none of its nodes may stay in the cluster.
    const isDuplicate = this.options.restarts && code === EXIT.refused;
    if (!cannotStart && !isDuplicate) return;
    this.exitCode = code || 1;
    this.stop();
  }

  private async runOnce(child: Child, { args, env }: Command): Promise<number | null> {
    const { clock, onMessage } = this.options;
    const output = child.planned.capture ? "pipe" : "inherit";
    const running = spawn(process.execPath, args, { env, stdio: ["ignore", output, output, "ipc"] });
    child.process = running.on("message", (message: FromNode) => {
      if (message.kind === "report") child.report = { ...message, atMs: clock.nowMs() };
      this.hasServed ||= message.kind === "report";
      onMessage?.(child, message);
    });
    let cancelKill: (() => void) | undefined;
    const listening = addAbortListener(this.stopping, () => {
      cancelKill = clock.timer(KILL_AFTER_MS, () => running.kill("SIGKILL"));
    });
    const stopWatching = this.options.restarts ? this.killIfFrozen(child) : undefined;
    const closed = new Promise<number | null>((resolve) => running.on("error", () => undefined).on("close", resolve));
    const [code] = await Promise.all([closed, child.planned.capture?.(running)]);
    listening[Symbol.dispose]();
    cancelKill?.();
    stopWatching?.();
    child.report = undefined;
    return code;
  }

  /**
   * Counts checks rather than time, because the whole machine may have been suspended. Returns a function that ends
   * them.
   */
  private killIfFrozen(child: Child): () => void {
    const { clock, log } = this.options;
    let missedCount = 0;
    const check = () => {
      missedCount = child.report && !this.isResponsive(child) ? missedCount + 1 : 0;
      if (missedCount < MISSED_REPORTS_MAX_COUNT) {
        cancel = clock.timer(REPORT_EVERY_MS, check);
        return;
      }
      log.error(
        {},
        `the node of ${child.planned.folder} has not responded for a minute, and is killed. Check its drive`,
      );
      child.process?.kill("SIGKILL");
    };
    let cancel = clock.timer(REPORT_EVERY_MS, check);
    return () => cancel();
  }
}
