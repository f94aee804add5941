import { once } from "node:events";
import { existsSync, mkdirSync, rmSync } from "node:fs";
import { createServer, type Server, type Socket } from "node:net";
import { messageOf } from "../../core/errors.ts";
import { CONNECTIONS_MAX_COUNT } from "../../core/limits.ts";
import type { Services } from "../../core/services.ts";
import { isPrivateFolder, socketPathOf } from "../../dht/peer/drive-sockets.ts";

const CHECK_EVERY_MS = 1_000;

export interface DriveListenerOptions extends Services {
  readonly folder: string;
  readonly driveIndex: number;
  readonly onConnection: (socket: Socket) => void;
}

/** Accepts the connections of the machine's other drives, and makes its socket again if somebody deletes it. */
export class DriveListener {
  private readonly options: DriveListenerOptions;
  private readonly path: string;
  private server: Server | undefined;
  private cancelCheck: (() => void) | undefined;
  private isStopped = false;
  private lastProblem = "";

  constructor(options: DriveListenerOptions) {
    this.options = options;
    this.path = socketPathOf(options, options.driveIndex);
  }

  /** Never rejects: a problem is logged, and the listener keeps trying. */
  async start(): Promise<void> {
    const { clock, log, folder } = this.options;
    try {
      if (!this.server?.listening || !isPrivateFolder(folder) || !existsSync(this.path)) await this.listen();
      this.lastProblem = "";
    } catch (error) {
      const problem = messageOf(error);
      if (problem !== this.lastProblem) {
        log.error({}, `the machine's other drives may not reach this one: ${problem}. Restart the server`);
      }
      this.lastProblem = problem;
    }
    if (!this.isStopped) this.cancelCheck = clock.timer(CHECK_EVERY_MS, () => void this.start());
  }

  /** Open connections stay open. */
  stop(): void {
    this.isStopped = true;
    this.cancelCheck?.();
    this.server?.close();
  }

  private async listen(): Promise<void> {
    const { folder, onConnection } = this.options;
    mkdirSync(folder, { mode: 0o700, recursive: true });
    if (!isPrivateFolder(folder)) throw new Error(`other users have access to ${folder}`);
    this.server?.close();
    rmSync(this.path, { force: true }); // a node that was killed leaves its socket behind
    this.server = createServer(onConnection);
    await once(this.server.listen(this.path, CONNECTIONS_MAX_COUNT), "listening");
    this.server.on("error", () => undefined); // a listener survives a connection that it could not accept
  }
}
