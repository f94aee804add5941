import { once } from "node:events";
import { type AddressInfo, createServer, type ListenOptions, Server, type ServerOpts, type Socket } from "node:net";

/**
 * Node.js accepts one connection of each queue in a turn of its event loop. With one queue, the last
 * of many clients that connect at once waits for many requests of the others.
 */
const QUEUES_COUNT = 16;

/** Listens on one port with several queues, where the system can do that. A port that is in use is refused. */
export class Acceptors {
  private readonly server: Server;
  private readonly onDrop: (remoteAddress: string | undefined) => void;
  private readonly others: Server[] = [];
  /** Promises for the closing of adopted connections, which no accept queue tracks. */
  private readonly adopted = new Set<Promise<unknown>>();

  /** `onDrop` is called for each connection that is closed at once, because there are too many. */
  constructor(server: Server, onDrop: (remoteAddress: string | undefined) => void) {
    this.server = server;
    this.onDrop = onDrop;
    this.reportDrops(server);
  }

  /** Resolves with the port. Rejects with the error of the system, for example if the port is in use. */
  async listen({ host, port }: { readonly host: string; readonly port: number }): Promise<number> {
    if (process.platform !== "linux") return listenOn(this.server, { host, port });
    // Without `reusePort`, the system rejects a port that another process uses.
    const probe = createServer();
    const free = await listenOn(probe, { host, port });
    await new Promise((resolve) => probe.close(resolve));
    await listenOn(this.server, { host, port: free, reusePort: true });
    const { maxConnections, allowHalfOpen, noDelay } = this.server as Server & ServerOpts;
    this.server.maxConnections = Math.ceil(maxConnections / QUEUES_COUNT);
    for (let i = 1; i < QUEUES_COUNT; i++) {
      const other = createServer({ allowHalfOpen, noDelay }, (socket) => {
        this.server.emit("connection", socket);
      });
      other.maxConnections = this.server.maxConnections;
      this.reportDrops(other);
      await listenOn(other, { host, port: free, reusePort: true });
      this.others.push(other);
    }
    return free;
  }

  /** With `secureConnection`, an HTTPS server reads requests from the socket without a handshake. */
  adopt(socket: Socket, event: "connection" | "secureConnection" = "connection"): void {
    const { server, others, adopted } = this;
    if (!server.listening || adopted.size >= server.maxConnections * (others.length + 1)) {
      if (server.listening) this.onDrop(socket.remoteAddress);
      socket.destroy();
      return;
    }
    const end: Promise<unknown> = new Promise((resolve) => socket.once("close", resolve)).then(() =>
      adopted.delete(end),
    );
    adopted.add(end);
    socket.allowHalfOpen = (server as Server & ServerOpts).allowHalfOpen === true;
    server.emit(event, socket);
  }

  /** Resolves when all connections have ended. */
  async close(): Promise<void> {
    const servers = [this.server, ...this.others];
    // http.Server's own `close` would close connections to which the fast path still sends
    await Promise.all(servers.map((each) => new Promise((resolve) => Server.prototype.close.call(each, resolve))));
    await Promise.all(this.adopted);
  }

  private reportDrops(queue: Server): void {
    queue.on("drop", (connection) => this.onDrop(connection?.remoteAddress));
  }
}

async function listenOn(server: Server, options: ListenOptions): Promise<number> {
  server.listen(options);
  await once(server, "listening"); // rejects with an "error"
  return (server.address() as AddressInfo).port;
}
