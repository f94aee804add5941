import { once } from "node:events";
import { createServer, type IncomingMessage, request, type ServerResponse } from "node:http";
import type { AddressInfo, Socket } from "node:net";
import { setTimeout as sleep } from "node:timers/promises";

/** A load balancer in front of some nodes, which loses responses as a real network does. */
export class FaultyProxy {
  /** Delays each response to a change. */
  latencyMs = 0;
  /** How many responses were lost. */
  lostCount = 0;
  private readonly server = createServer((req, res) => this.forward(req, res));
  private readonly sockets = new Set<Socket>();
  private readonly nodes: readonly string[];
  private nodeIndex = 0;
  private loss: { changesLeft: number; resetsAll: boolean } | null = null;

  private constructor(nodes: readonly string[]) {
    this.nodes = nodes;
    this.server.on("connection", (socket) => {
      this.sockets.add(socket);
      socket.once("close", () => this.sockets.delete(socket));
    });
  }

  static async start(nodes: readonly string[]): Promise<FaultyProxy> {
    const proxy = new FaultyProxy(nodes);
    await once(proxy.server.listen(0, "127.0.0.1"), "listening");
    return proxy;
  }

  get url(): string {
    return `http://127.0.0.1:${(this.server.address() as AddressInfo).port}`;
  }

  /** Resets the connection of the next change once a node has made it. All later requests go to the next node. */
  loseNextResponse(): void {
    this.loss = { changesLeft: 1, resetsAll: false };
  }

  /** Like `loseNextResponse`, but resets all connections, once so many changes have been made. */
  resetAllAfter(changeCount: number): void {
    this.loss = { changesLeft: changeCount, resetsAll: true };
  }

  /** Sends all later requests to the next node. */
  useNextNode(): void {
    this.nodeIndex = (this.nodeIndex + 1) % this.nodes.length;
  }

  /** Ends all faults. */
  heal(): void {
    this.loss = null;
    this.latencyMs = 0;
    this.lostCount = 0;
  }

  async stop(): Promise<void> {
    this.server.close().closeAllConnections();
    await once(this.server, "close");
  }

  private forward(req: IncomingMessage, res: ServerResponse): void {
    const { method, headers, url: path } = req;
    const isChange = method !== "GET" && method !== "HEAD";
    const upstream = request(this.nodes[this.nodeIndex] as string, { method, headers, path }, async (answer) => {
      if (isChange && this.latencyMs > 0) await sleep(this.latencyMs);
      if (isChange && this.losesResponse(req.socket)) return void answer.resume();
      answer.pipe(res.writeHead(answer.statusCode as number, answer.headers));
    });
    upstream.on("error", () => res.destroy());
    res.once("close", () => res.writableFinished || upstream.destroy());
    req.pipe(upstream);
  }

  private losesResponse(own: Socket): boolean {
    if (!this.loss || --this.loss.changesLeft > 0) return false;
    for (const socket of this.loss.resetsAll ? this.sockets : [own]) socket.resetAndDestroy();
    this.loss = null;
    this.lostCount++;
    this.useNextNode();
    return true;
  }
}
