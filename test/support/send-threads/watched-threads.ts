import { type NodeProcess, until } from "../processes/processes.ts";

export interface ThreadFaults {
  /** A send thread is terminated after about this many jobs. */
  readonly killEvery?: number;
  /** In a send thread, reads from a file of this size take so long. */
  readonly slowFile?: { readonly sizeBytes: number; readonly delayMs: number };
  /** Takes away the guard, so that sockets close while they are lent. */
  readonly closesLentSockets?: boolean;
}

export interface ThreadCounts {
  readonly sentBytes: number;
  readonly killedCount: number;
}

/** Makes a node count what its send threads do, and injects faults. Must be called before it starts. */
export function watchThreads(node: NodeProcess, faults: ThreadFaults = {}): void {
  node.preload = `
    const { killEvery, slowFile, closesLentSockets } = ${JSON.stringify(faults)};
    const { isMainThread, Worker } = process.getBuiltinModule("worker_threads");
    const fs = process.getBuiltinModule("fs");
    const states = [];
    let killedCount = 0;

    const { postMessage } = Worker.prototype;
    Worker.prototype.postMessage = function (job) {
      postMessage.call(this, job);
      if (job?.fileFd === undefined) return;
      if (states.push(job.socket.state) % killEvery === 0) this.terminate().then(() => killedCount++);
    };
    process.on("SIGURG", () => {
      const sentBytes = states.reduce((sum, state) => sum + state[1], 0);
      console.error("send threads:", JSON.stringify({ sentBytes, killedCount }));
    });

    if (slowFile && !isMainThread) {
      const apply = (read, _, args) =>
        fs.fstatSync(args[0]).size === slowFile.sizeBytes ? setTimeout(read, slowFile.delayMs, ...args) : read(...args);
      fs.read = new Proxy(fs.read, { apply });
    }
    if (closesLentSockets) {
      const { prototype } = process.getBuiltinModule("net").Socket;
      const { _destroy } = prototype;
      // Only accepted sockets lose the guard, or the node would notice at its start and use no threads.
      function set(value) {
        if (!this.server) Object.defineProperty(this, "_destroy", { value });
      }
      Object.defineProperty(prototype, "_destroy", { get: () => _destroy, set });
    }`;
}

export async function countsOf(node: NodeProcess): Promise<ThreadCounts> {
  const from = node.output.length;
  const report = () => /send threads: (.*)\n/.exec(node.output.slice(from))?.[1];
  node.signal("SIGURG");
  await until("the node has reported on its threads", async () => report() !== undefined);
  return JSON.parse(report() as string);
}
