import { type ChildProcess, fork } from "node:child_process";
import { once } from "node:events";
import type { RequestListener, Server } from "node:http";
import type { AddressInfo } from "node:net";
import type {
  PruningState,
  RoundRequest,
  RoundResult,
  RunnerMessage,
  Unsent,
} from "../../../api/schemas/continuous-backup.ts";
import type { BackupSetting } from "../../../config/backup-setting.ts";
import { IdleTimeout } from "../../../core/async/clock.ts";
import { abortable, untilAny } from "../../../core/async/deadlines.ts";
import { MIB } from "../../../core/limits.ts";
import { memorySizes } from "../../../core/memory/budget.ts";
import type { Random } from "../../../core/random.ts";
import { programModule } from "../../../core/runtime/program-files.ts";
import type { Services } from "../../../core/services.ts";
import type { Runner } from "./scheduler.ts";

// An import would also load the WebSocket client of Node.js.
const { createServer } = process.getBuiltinModule("node:http");

const SMALL_HEAP_FLAGS = ["--max-semi-space-size=2", "--heap-growing-percent=30", "--v8-pool-size=1"];
const TOKEN_BYTES = 32;
/**
 * A working round renews its lock every minute. One that writes nothing for this long is stuck, as on a dead NFS
 * server.
 */
const STUCK_MS = 10 * 60_000;
/** The time in which a stopping process removes its lock and its unfinished uploads. */
const CLEAN_UP_MS = 3_000;

export interface RunnerProcessOptions extends Services, Pick<RoundRequest, "password" | "authoritiesPath"> {
  readonly setting: BackupSetting;
  /** Returns the handler for the requests of the process, which present this token. */
  readonly handlerFor: (token: string) => Promise<RequestListener>;
  readonly random: Random;
}

interface Started {
  readonly child: ChildProcess;
  readonly source: RoundRequest["source"];
  /** Resolves with the reason when the process has ended. */
  readonly ended: Promise<string>;
}

/**
 * Runs rounds in a child process, so that neither their CPU time nor a hanging target can hold up the node's event loop
 * or its disk threads. The process starts with the first round, and again after it has ended.
 */
export class RunnerProcess implements Runner {
  unsent: Unsent | undefined;
  private readonly options: RunnerProcessOptions;
  private starting: Promise<Started> | undefined;
  private abandonRound: (error: Error) => void = () => undefined;

  constructor(options: RunnerProcessOptions) {
    this.options = options;
  }

  async round(isNewTarget: boolean, pruning?: PruningState): Promise<RoundResult> {
    const { setting, password, authoritiesPath, clock } = this.options;
    const { child, source } = await this.running();
    const { promise, resolve, reject } = Promise.withResolvers<RoundResult>();
    const idle = new IdleTimeout(clock, STUCK_MS, () => new Error("the target has not responded for ten minutes"));
    const onMessage = (message: RunnerMessage) => {
      if (message.kind === "unsent") this.unsent = message.unsent;
      else idle.progress();
      if (message.kind === "finished") resolve(message.result);
      if (message.kind === "failed") reject(new Error(message.error));
    };
    this.abandonRound = reject;
    child.on("message", onMessage);
    child.send(
      { setting, password, authoritiesPath, source, isNewTarget, pruning } satisfies RoundRequest,
      (error) => error && reject(error),
    );
    try {
      return await abortable(promise, idle.signal);
    } finally {
      idle.stop();
      child.off("message", onMessage);
      if (idle.signal.aborted) await this.stop();
    }
  }

  async stop(): Promise<void> {
    const started = await this.starting?.catch(() => undefined);
    if (!started) return;
    this.starting = undefined;
    started.child.kill("SIGTERM");
    await untilAny(this.options.clock, CLEAN_UP_MS, [started.ended], () => false);
    started.child.kill("SIGKILL");
    this.abandonRound(new Error("the backup process was stopped"));
  }

  private running(): Promise<Started> {
    if (this.starting) return this.starting;
    const starting = this.start();
    this.starting = starting;
    const forget = (reason: unknown) => {
      if (this.starting !== starting) return;
      this.starting = undefined;
      this.abandonRound(new Error(`the backup process ended (${reason}), and will be started again`));
    };
    starting.then(({ ended }) => ended).then(forget, forget);
    return starting;
  }

  private async start(): Promise<Started> {
    const token = this.options.random.hex(TOKEN_BYTES);
    const server = await listenOnLoopback(await this.options.handlerFor(token));
    const close = () => server.close().closeAllConnections();
    try {
      const child = fork(programModule("cli/backup/continuous/main"), [String(memorySizes().budgetBytes)], {
        execArgv: SMALL_HEAP_FLAGS,
        stdio: ["ignore", "ignore", "inherit", "ipc"],
      });
      const ended = new Promise<string>((resolve) => {
        child.on("error", (error) => resolve(error.message));
        child.on("exit", (code, signal) => resolve(signal ?? `exit code ${code}`));
      });
      // Snapshots and pruning go on between rounds.
      child.on("message", (message: RunnerMessage) => {
        if (message.kind === "note") this.options.log.info({}, `backup: ${message.text}`);
      });
      await once(child, "spawn");
      const { port } = server.address() as AddressInfo;
      return { child, source: { url: `http://127.0.0.1:${port}`, token }, ended: ended.finally(close) };
    } catch (error) {
      close();
      throw error;
    }
  }
}

async function listenOnLoopback(handler: RequestListener): Promise<Server> {
  // A query has a version vector, which grows with each restart while a member is down.
  const server = createServer({ maxHeaderSize: MIB }, handler).listen(0, "127.0.0.1");
  await once(server, "listening");
  return server;
}
