import { type ChildProcess, fork } from "node:child_process";
import { addAbortListener, once } from "node:events";
import { type AddressInfo, createServer, type Socket } from "node:net";
import type { MachinePlan, PlannedNode } from "../config/minio/several-folders.ts";
import { cannotStart } from "../config/minio/variables.ts";
import { messageOf } from "../core/errors.ts";
import type { Services } from "../core/services.ts";
import { type Handover, REPORT_EVERY_MS, type Report } from "../node/supervised.ts";

/** The first word for a node that a supervisor starts. */
export const SUPERVISED = "--supervised";

/** The pause before a node is started again. It doubles while the node keeps failing. */
const [RESTART_MS, RESTART_MAX_MS] = [1_000, 60_000];

/** Scripts take an open port as the sign that requests work. It opens after this time even if they don't. */
const OPEN_WITHIN_MS = 10_000;

/** A node that hangs is killed so long after the request to stop. */
const KILL_AFTER_MS = 25_000;

/** Connections that may wait for one node to take them. */
const WAITING_MAX_COUNT = 1_000;

interface Child {
  readonly planned: PlannedNode;
  process?: ChildProcess;
  report?: (Report & { readonly atMs: number }) | undefined;
  hasFailed: boolean;
  waiting: Set<Socket>;
}

/** Runs a process for each folder, and hands each connection of the S3 port to one that is ready. It copies no bytes. */
export class Supervisor {
  private readonly plan: MachinePlan;
  private readonly services: Services;
  private readonly children: readonly Child[];
  private readonly stopping = new AbortController();
  private readonly server = createServer({ pauseOnConnect: true, noDelay: true }, (socket) => this.hand(socket));
  private hasServed = false;
  private handedCount = 0;
  private exitCode = 0;

  constructor(plan: MachinePlan, services: Services) {
    this.plan = plan;
    this.services = services;
    this.children = plan.nodes.map((planned) => ({ planned, hasFailed: false, waiting: new Set() }));
  }

  /** Resolves with the exit code, after a signal or if no node can start. Rejects with BAD_CONFIG. */
  async run(): Promise<number> {
    for (const signal of ["SIGTERM", "SIGINT"] as const) process.on(signal, () => this.stop());
    process.on("SIGHUP", () => this.signal("SIGHUP"));
    await Promise.all([this.open(), ...this.children.map((child) => this.keepRunning(child))]);
    return this.exitCode;
  }

  private async open(): Promise<void> {
    const [{ clock, log }, { s3 }, { signal }] = [this.services, this.plan, this.stopping];
    const areReady = () => this.children.every(({ report, hasFailed }) => hasFailed || report?.isReady);
    while (!signal.aborted && !this.hasServed) await clock.sleep(50);
    const endMs = clock.nowMs() + OPEN_WITHIN_MS;
    while (!signal.aborted && !areReady() && clock.nowMs() < endMs) await clock.sleep(50);
    if (signal.aborted) return;
    await once(this.server.listen({ ...s3, signal }), "listening").catch((error: unknown) => {
      this.stop();
      throw cannotStart(`${messageOf(error)}. Choose another --address`);
    });
    this.server.on("error", (err) => log.warn({ err }, `could not accept a connection: ${err.message}`));
    log.info({}, `${this.children.length} nodes serve S3 at the port ${(this.server.address() as AddressInfo).port}`);
  }

  private async keepRunning(child: Child): Promise<void> {
    const [{ clock, log }, { signal }] = [this.services, this.stopping];
    for (let pauseMs = RESTART_MS; !signal.aborted; pauseMs = Math.min(2 * pauseMs, RESTART_MAX_MS)) {
      const begunMs = clock.nowMs();
      const code = await this.runOnce(child);
      if (signal.aborted) return;
      if (!this.hasServed && this.children.every(({ hasFailed }) => hasFailed)) {
        this.exitCode = code || 1;
        return this.stop();
      }
      if (clock.nowMs() > begunMs + RESTART_MAX_MS) pauseMs = RESTART_MS;
      log.error({ code }, `the node of ${child.planned.folder} has ended, and starts again in ${pauseMs / 1_000} s`);
      await clock.sleep(pauseMs, signal).catch(() => undefined);
    }
  }

  private async runOnce(child: Child): Promise<number | null> {
    const { clock } = this.services;
    const { words, env } = child.planned;
    const running = fork(process.argv[1] as string, ["server", SUPERVISED, ...words], { env });
    child.process = running.on("message", (report: Report) => {
      child.report = { ...report, atMs: clock.nowMs() };
      this.hasServed = true;
    });
    let cancel: (() => void) | undefined;
    const killLater = () => {
      cancel = clock.timer(KILL_AFTER_MS, () => running.kill("SIGKILL"));
    };
    const listening = addAbortListener(this.stopping.signal, killLater);
    const code = await new Promise<number | null>((resolve) =>
      running.on("error", () => undefined).on("close", resolve),
    );
    listening[Symbol.dispose]();
    cancel?.();
    for (const socket of child.waiting) socket.destroy();
    Object.assign(child, { report: undefined, hasFailed: true, waiting: new Set() });
    return code;
  }

  /** Nodes take turns. One that is not ready, or has stopped reporting, gets connections only if all are like that. */
  private hand(socket: Socket): void {
    const sinceMs = this.services.clock.nowMs() - 3 * REPORT_EVERY_MS;
    const running = this.children.filter(({ report, waiting }) => report && waiting.size < WAITING_MAX_COUNT);
    const reporting = running.filter(({ report }) => report && report.atMs > sinceMs);
    const best =
      [reporting.filter(({ report }) => report?.isReady), reporting].find(({ length }) => length > 0) ?? running;
    const child = best[this.handedCount++ % best.length];
    socket.on("error", () => undefined);
    if (!child) {
      socket.destroy();
      return;
    }
    const handover: Handover = { consolePort: Number(running[0]?.planned.env["CASK_PORT"]) };
    child.waiting.add(socket);
    // With `keepOpen`, this process closes its side itself, also if the node dies before it has taken the connection.
    child.process?.send(handover, socket, { keepOpen: true }, () => {
      child.waiting.delete(socket);
      socket.destroy();
    });
  }

  private stop(): void {
    this.stopping.abort();
    this.signal("SIGTERM");
  }

  private signal(name: NodeJS.Signals): void {
    for (const child of this.children) child.process?.kill(name);
  }
}

/** Returns the port if it is free, and otherwise any free one. */
export async function freePort(port: number): Promise<number> {
  const probe = createServer();
  try {
    await once(probe.listen(port, "127.0.0.1"), "listening");
  } catch (error) {
    if (port === 0) throw error;
    return freePort(0);
  }
  const found = (probe.address() as AddressInfo).port;
  await once(probe.close(), "close");
  return found;
}
