import { createSocket, type Socket as UdpSocket } from "node:dgram";
import { once } from "node:events";
import { type AddressInfo, connect, createServer, isIPv6, type Server, type Socket } from "node:net";
import { CaskError, messageOf, systemCode } from "../../core/errors.ts";
import { GOSSIP_STREAMS_MAX_COUNT } from "../../core/limits.ts";
import { addrOf, formatEndpoint, hostOf } from "./wire/endpoint.ts";
import type { Endpoint } from "./wire/messages.ts";

export interface NetTransportOptions {
  readonly host: string;
  /** 0 takes any free port. */
  readonly port: number;
}

const FREE_PORT_TRIES = 20;

export class NetTransport {
  private readonly options: NetTransportOptions;
  private readonly sockets = new Set<Socket>();
  private server: Server | undefined;
  private udp: UdpSocket | undefined;
  /** Only beside a socket on `::`. */
  private udpForIPv4: UdpSocket | undefined;
  private handlers: TransportHandlers = { packet: () => undefined, stream: (stream) => stream.destroy() };

  constructor(options: NetTransportOptions) {
    this.options = options;
  }

  /** Resolves with the port, the same for UDP and TCP. Rejects with BAD_CONFIG. */
  async start(): Promise<number> {
    for (let attempt = 1; ; attempt++) {
      try {
        return await this.listen();
      } catch (error) {
        await this.stop();
        // TCP got a free port that is in use for UDP: try the next one.
        if (this.options.port === 0 && systemCode(error) === "EADDRINUSE" && attempt < FREE_PORT_TRIES) continue;
        throw this.cannotListen(error);
      }
    }
  }

  /** Sets who handles packets and connections. Before that, they are dropped. */
  receive(handlers: TransportHandlers): void {
    this.handlers = handlers;
  }

  send(to: Endpoint, packet: Uint8Array): void {
    const host = hostOf(to.addr);
    if (host === "" || to.port === 0) return;
    const socket = isIPv6(host) ? this.udp : (this.udpForIPv4 ?? this.udp);
    // An IPv6 socket needs IPv4 addresses in mapped notation.
    const needsMapping = socket === this.udp && isIPv6(this.options.host) && !isIPv6(host);
    const target = needsMapping ? `::ffff:${host}` : host;
    // Errors are ignored: UDP may lose any packet, and probes notice.
    socket?.send(packet, to.port, target, () => undefined);
  }

  /** Rejects with PEER_FAILED. The signal closes the connection, also after it was established. */
  async dial(to: Endpoint, signal: AbortSignal): Promise<GossipStream> {
    signal.throwIfAborted();
    const socket = connect({ host: hostOf(to.addr), port: to.port });
    const stop = () => socket.destroy();
    signal.addEventListener("abort", stop, { once: true });
    socket.once("close", () => signal.removeEventListener("abort", stop));
    try {
      await once(socket, "connect", { signal });
      return this.streamOf(socket);
    } catch (error) {
      socket.destroy();
      signal.throwIfAborted();
      throw new CaskError("PEER_FAILED", `gossip port ${formatEndpoint(to)}: ${messageOf(error)}`, error);
    }
  }

  async stop(): Promise<void> {
    const { server } = this;
    const udpSockets = [this.udp, this.udpForIPv4].filter((udp) => udp !== undefined);
    this.server = undefined;
    this.udp = undefined;
    this.udpForIPv4 = undefined;
    for (const socket of this.sockets) socket.destroy();
    if (server?.listening) await new Promise<void>((resolve) => server.close(() => resolve()));
    for (const udp of udpSockets) await new Promise<void>((resolve) => udp.close(() => resolve()));
  }

  private async listen(): Promise<number> {
    const { host, port } = this.options;
    const server = createServer({ allowHalfOpen: true }, (socket) => this.handlers.stream(this.streamOf(socket)));
    server.maxConnections = GOSSIP_STREAMS_MAX_COUNT;
    this.server = server;
    server.listen(port, host);
    await once(server, "listening");
    const bound = (server.address() as AddressInfo).port;
    // Node.js makes a TCP socket on `::` dual-stack, but leaves a UDP socket to the system's default, which may be IPv6
    // only (net.ipv6.bindv6only). So each family gets its own.
    const isDualStack = host === "::";
    this.udp = createSocket({ type: isIPv6(host) ? "udp6" : "udp4", ipv6Only: isDualStack });
    await this.bindUdp(this.udp, host, bound);
    if (isDualStack) {
      this.udpForIPv4 = createSocket({ type: "udp4" });
      await this.bindUdp(this.udpForIPv4, "0.0.0.0", bound);
    }
    return bound;
  }

  private async bindUdp(udp: UdpSocket, host: string, port: number): Promise<void> {
    udp.on("message", (bytes, { address, port: senderPort }) => {
      const addr = addrOf(address);
      if (addr) this.handlers.packet(bytes, { addr, port: senderPort });
    });
    udp.bind(port, host);
    await once(udp, "listening");
    udp.on("error", () => undefined); // errors of single packets (ICMP) count as packet loss
  }

  private streamOf(socket: Socket): GossipStream {
    this.sockets.add(socket);
    socket.once("close", () => this.sockets.delete(socket));
    socket.on("error", () => undefined); // the iterator reports it to the reader
    return {
      // a reader that leaves the loop after one message still sends its response
      chunks: { [Symbol.asyncIterator]: () => socket.iterator({ destroyOnReturn: false }) },
      end: (bytes) => void socket.end(bytes),
      destroy: () => void socket.destroy(),
    };
  }

  private cannotListen(error: unknown): CaskError {
    const { host, port } = this.options;
    const hint =
      systemCode(error) === "EADDRINUSE"
        ? "another process uses it; set CASK_GOSSIP_PORT"
        : "check CASK_HOST and CASK_GOSSIP_PORT";
    return new CaskError("BAD_CONFIG", `cannot use ${host}:${port} for gossip: ${messageOf(error)} (${hint})`, error);
  }
}

/** True if the connection was refused: nobody listens there, but the machine was reached. */
export function isRefusedConnection(error: unknown): boolean {
  return error instanceof CaskError && systemCode(error.cause) === "ECONNREFUSED";
}

export interface GossipStream {
  /** Ends when the other side ends its half. Rejects if the connection breaks. */
  readonly chunks: AsyncIterable<Uint8Array>;
  end(bytes: Uint8Array): void;
  destroy(): void;
}

export interface TransportHandlers {
  packet(bytes: Uint8Array, from: Endpoint): void;
  stream(stream: GossipStream): void;
}

/** Packets and connections between gossip ports. Tests pass in one that loses, delays and cuts. */
export type GossipTransport = Pick<NetTransport, "start" | "receive" | "send" | "dial" | "stop">;
