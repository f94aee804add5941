import { readFileSync } from "node:fs";
import type { IncomingMessage, RequestListener, Server, ServerResponse } from "node:http";
import { createServer as createTlsServer, Server as TlsServer } from "node:https";
import type { Socket } from "node:net";
import type { Duplex } from "node:stream";
import type { SecureContext } from "node:tls";
import { type Clock, withGrace } from "../../../core/async/clock.ts";
import { CaskError } from "../../../core/errors.ts";
import { CONNECTIONS_MAX_COUNT, STOP_TIMEOUT_MS } from "../../../core/limits.ts";
import type { Logger } from "../../../core/log.ts";
import { memorySizes } from "../../../core/memory/budget.ts";
import { FastPath, type FastPathOptions } from "../transfer/fast-path.ts";
import { discardUnreadBody } from "../transfer/read-body.ts";
import { joinTinyChunks } from "../transfer/tiny-chunks.ts";
import { Acceptors } from "./acceptors.ts";
import { type Connection, Connections } from "./connections.ts";
import { PipelinedRequests } from "./pipelining.ts";

// An import would also load the WebSocket client of Node.js.
const { createServer } = process.getBuiltinModule("node:http");

const STOP_LOOK_EVERY_MS = 50;
const REPORT_DROPS_EVERY_MS = 60_000;

export interface ServerOptions {
  readonly handler: RequestListener;
  readonly host: string;
  /** The port to listen on, or 0 for any free one. */
  readonly port: number;
  /** Where the port was set, for error messages. */
  readonly portSetting?: string;
  readonly tls: { readonly cert: string; readonly key: string } | undefined;
  /** Returns the certificate for a host name that a client asks for (SNI), or undefined for that of `tls`. */
  readonly contextFor?: (name: string) => SecureContext | undefined;
  /** The timeout for request headers. A body's timeout is applied where it is read. */
  readonly headTimeoutMs: number;
  /** Set to answer GET requests for small blobs at the socket. */
  readonly fastPath?: Pick<FastPathOptions, "blobs" | "stallMs"> | undefined;
  /** Called when the server stops. It must end long-lived responses, such as event streams. */
  readonly onStop?: () => void;
  readonly clock: Clock;
  readonly log: Pick<Logger, "warn">;
}

/** Proxies reuse connections for up to two minutes (Caddy), and fail if a node has closed one. */
const KEEP_ALIVE_MS = 130_000;
const LINGER_MS = 1_000;
/** The statuses that Node.js itself sends for these parser errors. */
const STATUS_OF_PARSER_ERROR: Readonly<Record<string, string>> = {
  HPE_HEADER_OVERFLOW: "431 Request Header Fields Too Large",
  HPE_CHUNK_EXTENSIONS_OVERFLOW: "413 Payload Too Large",
  ERR_HTTP_REQUEST_TIMEOUT: "408 Request Timeout",
};

/** The accept queues fill unevenly, so spare connections are closed from this fraction of a port's limit on. */
const CROWDED_FRACTION = 0.8;

/** Like the memory itself, they are shared by the whole process. */
const CONNECTIONS = new Connections();

export class HttpServer {
  private readonly server: Server;
  private readonly options: ServerOptions;
  private readonly acceptors: Acceptors;
  private readonly sockets = new Set<Socket>();
  /** The TLS connections by their addresses, which is all that their two sockets publicly have in common. */
  private readonly byAddresses = new Map<string, Connection>();
  private readonly fastPath: FastPath | undefined;
  private readonly turns: PipelinedRequests;
  private stopping = false;
  private dropReportedMs = Number.NEGATIVE_INFINITY;

  constructor(options: ServerOptions) {
    this.options = options;
    const settings = { connectionsCheckingInterval: Math.min(5_000, options.headTimeoutMs) };
    const { fastPath } = options;
    if (fastPath) this.fastPath = new FastPath({ ...fastPath, keepAliveMs: KEEP_ALIVE_MS, clock: options.clock });
    const turns = new PipelinedRequests((request, response) => {
      // Otherwise a busy client would keep its connection, and delay the stop, until the timeout.
      if (this.stopping) response.shouldKeepAlive = false;
      options.handler(request, response);
    });
    this.turns = turns;
    const handler: RequestListener = (request, response) => {
      request.url = originForm(request.url as string);
      if ("encrypted" in request.socket && !turns.hasWaiting(request.socket)) keepParsing(request.socket);
      joinTinyChunks(request, options.clock);
      discardUnreadBody(request, response);
      this.fastPath?.begun(request, response);
      turns.handle(request, response);
    };
    this.server = options.tls
      ? createTlsServer(
          {
            ...settings,
            ...options.tls,
            ciphers: ciphers(),
            SNICallback: (name, done) => done(null, options.contextFor?.(name)),
          },
          handler,
        )
      : createServer(settings, handler);
    this.server.on("checkContinue", (request, response) => {
      continueWhenRead(request, response);
      handler(request, response);
    });
    const maxCount = connectionsMax();
    this.acceptors = new Acceptors(this.server, (from) => this.reportDrop(maxCount, from));
    this.server.headersTimeout = options.headTimeoutMs;
    this.server.requestTimeout = 0; // a long upload is fine as long as it makes progress
    this.server.keepAliveTimeout = KEEP_ALIVE_MS;
    this.server.maxConnections = maxCount;
    // A client may close its sending side as soon as it has sent the request.
    Object.assign(this.server, { httpAllowHalfOpen: true });
    this.server.on("clientError", (error: NodeJS.ErrnoException, socket) => {
      if (turns.isInsideResponse(socket)) socket.destroy();
      else this.refuse(error, socket);
    });
    // With TLS, there are two sockets; requests arrive on the inner one.
    for (const event of ["connection", "secureConnection"]) {
      this.server.on(event, (socket: Socket) => {
        this.sockets.add(socket);
        socket.once("close", () => this.sockets.delete(socket));
      });
    }
    this.server.on("connection", (socket: Socket) => this.admit(socket, maxCount));
    this.server.on("secureConnection", (socket: Socket) => {
      const connection = this.byAddresses.get(addressesOf(socket));
      if (connection) connection.socket = socket;
    });
  }

  /** Closes the new connection if the memory budget has no room for it, and all others are busy. */
  private admit(socket: Socket, maxCount: number): void {
    const { connectionCount } = memorySizes();
    const crowdedCount = Math.min(connectionCount, CROWDED_FRACTION * maxCount);
    if (CONNECTIONS.count >= crowdedCount) CONNECTIONS.closeSpare(this.options.clock.nowMs());
    if (CONNECTIONS.count >= connectionCount) {
      this.reportDrop(maxCount, socket.remoteAddress);
      socket.destroy();
      return;
    }
    const connection: Connection = { socket, isBusy: () => this.turns.isBusy(connection.socket) };
    CONNECTIONS.add(connection);
    if (!this.options.tls) return;
    const addresses = addressesOf(socket);
    this.byAddresses.set(addresses, connection);
    socket.once("close", () => this.byAddresses.delete(addresses));
  }

  /** Resolves with the port. Rejects with BAD_CONFIG. */
  start(): Promise<number> {
    const { host, port, portSetting = "CASK_PORT" } = this.options;
    return this.acceptors.listen({ host, port }).catch((error: NodeJS.ErrnoException) => {
      throw cannotListen(`${host}:${port}`, portSetting, error);
    });
  }

  /** Serves a connection that was accepted at another port. */
  adopt(socket: Socket): void {
    this.acceptors.adopt(socket);
  }

  /** Serves a connection without TLS, even if this server has a certificate. Nobody else must be able to use it. */
  adoptPrivate(socket: Socket): void {
    this.acceptors.adopt(socket, this.options.tls ? "secureConnection" : "connection");
  }

  /** The client sees only a closed connection, so the log has to give the reason. */
  private reportDrop(maxCount: number, from: string | undefined): void {
    const { clock, log, portSetting = "CASK_PORT" } = this.options;
    if (clock.nowMs() - this.dropReportedMs < REPORT_DROPS_EVERY_MS) return;
    this.dropReportedMs = clock.nowMs();
    const { connectionCount } = memorySizes();
    let advice = "spread the clients over more nodes";
    if (maxCount < CONNECTIONS_MAX_COUNT)
      advice = "raise the limit of open files (ulimit -n, or LimitNOFILE= of systemd)";
    if (connectionCount < maxCount) advice = "give the node more memory (CASK_MEMORY)";
    log.warn(
      { from },
      `new connections are dropped, because the port of ${portSetting} is at its limit of about ${Math.min(maxCount, connectionCount)} connections. ` +
        `Look for a client that leaves its connections open, or ${advice}`,
    );
  }

  /**
   * Answers a malformed request, and keeps discarding its bytes for a moment. Closing at once would cause a TCP reset,
   * which could reach the client before the response.
   */
  private refuse(error: NodeJS.ErrnoException, socket: Duplex): void {
    if (!socket.writable) {
      socket.destroy();
      return;
    }
    const status = STATUS_OF_PARSER_ERROR[error.code ?? ""] ?? "400 Bad Request";
    socket.end(`HTTP/1.1 ${status}\r\nconnection: close\r\ncontent-length: 0\r\n\r\n`);
    socket.resume();
    const { clock } = this.options;
    const cancel = clock.timer(withGrace(clock, LINGER_MS), () => socket.destroy());
    socket.once("close", cancel).on("error", () => socket.destroy());
  }

  /** Replaces the TLS certificate for new connections. Throws if the certificate and key don't match. */
  renew(tls: { readonly cert: string; readonly key: string }): void {
    if (this.server instanceof TlsServer) this.server.setSecureContext({ ...tls, ciphers: ciphers() });
  }

  /** Makes all clients connect again for their next request. No request is cut off. */
  releaseClients(): void {
    for (const socket of this.sockets) this.turns.closeSoon(socket);
  }

  /** Waits a limited time for active requests, then closes the rest. */
  async stop(): Promise<void> {
    const { clock } = this.options;
    this.stopping = true;
    this.options.onStop?.();
    const cancel = clock.timer(STOP_TIMEOUT_MS, () => this.server.closeAllConnections());
    const closed = this.acceptors.close();
    await this.fastPath?.stop();
    let cancelLook: () => void = () => undefined;
    const closeUnused = () => {
      if (!this.hasUnsentEnd()) this.server.closeIdleConnections();
      else for (const socket of this.sockets) if (this.turns.isAtRest(socket)) socket.destroy();
      for (const socket of this.sockets) if (socket.bytesRead === 0) socket.destroy();
      cancelLook = clock.timer(STOP_LOOK_EVERY_MS, closeUnused);
    };
    closeUnused();
    await closed;
    cancel();
    cancelLook();
    this.server.close(); // ends the timer that checks the connections
  }

  /**
   * For Node.js, a connection is idle as soon as its response has ended, even if the last bytes still wait for a slow
   * client. `closeIdleConnections` and `close` would discard those bytes. Neither can spare a connection, so while
   * there are such bytes, a stop closes only the connections that it knows to be at rest.
   */
  private hasUnsentEnd(): boolean {
    return [...this.sockets].some((socket) => socket.writableLength > 0 && !this.turns.isInsideResponse(socket));
  }
}

/**
 * Node.js pauses its parser if a request arrives before the last response has drained. TLS still delivers the records
 * that it has read, and the connection fails with HPE_PAUSED. Call this only for the first request that waits: nothing
 * but the pause limits requests that Node.js answers itself, such as those with an unknown Expect.
 */
function keepParsing(socket: Socket & { _paused?: boolean }): void {
  if (!socket._paused) return;
  socket._paused = false;
  socket.resume();
}

function addressesOf({ remoteAddress, remotePort, localAddress, localPort }: Socket): string {
  return `${remoteAddress} ${remotePort} ${localAddress} ${localPort}`;
}

/** Clients that were configured for a proxy send the whole URL (RFC 9112, section 3.2.2). */
function originForm(target: string): string {
  if (target.startsWith("/")) return target;
  return target.replace(/^https?:\/\/[^/?]*/i, "").replace(/^(?=\?|$)/, "/");
}

/** Sends `100 Continue` only when a handler reads the body, so that a client never sends a body that is refused. */
function continueWhenRead(request: IncomingMessage, response: ServerResponse): void {
  const onListener = (event: string | symbol) => {
    if (event !== "data" && event !== "readable") return;
    request.off("newListener", onListener);
    if (!response.headersSent) response.writeContinue();
  };
  request.on("newListener", onListener);
}

/** Connections may use half of the file descriptors of the process. */
function connectionsMax(): number {
  try {
    const limits = readFileSync("/proc/self/limits", "latin1");
    const openFiles = Number(/^Max open files +(\d+)/m.exec(limits)?.[1] ?? Number.POSITIVE_INFINITY);
    return Math.min(CONNECTIONS_MAX_COUNT, Math.floor(openFiles / 2));
  } catch (_notLinux) {
    return CONNECTIONS_MAX_COUNT;
  }
}

function cannotListen(address: string, setting: string, error: NodeJS.ErrnoException): CaskError {
  const hint =
    error.code === "EADDRINUSE" ? `another process uses this port; set ${setting}` : `check CASK_HOST and ${setting}`;
  return new CaskError("BAD_CONFIG", `cannot listen on ${address}: ${error.message} (${hint})`, error);
}

/** Node.js prefers AES-256 for TLS 1.3. This prefers the faster AES-128, as Go and browsers do, and adds no cipher. */
function ciphers(): string {
  const names = process.getBuiltinModule("node:tls").DEFAULT_CIPHERS.split(":");
  const isFaster = (name: string) => name === "TLS_AES_128_GCM_SHA256";
  return [...names.filter(isFaster), ...names.filter((name) => !isFaster(name))].join(":");
}
