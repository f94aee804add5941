import { subscribe, unsubscribe } from "node:diagnostics_channel";
import type { IncomingMessage, RequestListener, ServerResponse } from "node:http";
import type { Socket } from "node:net";
import { HttpServer, type ServerOptions } from "../../../src/api/http/server/server.ts";
import type { FastPathSource } from "../../../src/api/http/transfer/fast-path.ts";
import type { Content } from "../../../src/api/http/transfer/serve-content.ts";
import { serveBlob } from "../../../src/api/http/transfer/serve-content.ts";
import { type Clock, SystemClock } from "../../../src/core/async/clock.ts";
import { CaskError } from "../../../src/core/errors.ts";
import { type Key, keyOfBytes } from "../../../src/core/key.ts";
import { silentLogger } from "../../../src/core/log.ts";
import { RawClient } from "../processes/raw-client.ts";

export interface FastPathServerOptions {
  readonly clock?: Clock;
  /** If false, node:http answers everything. */
  readonly hasFastPath?: boolean;
  readonly stallMs?: number;
  readonly headTimeoutMs?: number;
  readonly tls?: ServerOptions["tls"];
  /** Replaces the responses of this class. */
  readonly handler?: RequestListener;
}

/** A real server with a few blobs that records whether the fast path or the handler answered. */
export class FastPathServer {
  /** Blobs in memory. */
  readonly blobs = new Map<Key, Buffer>();
  /** Requests that reached the handler. */
  readonly handled: string[] = [];
  /** Results of requests on the fast path. */
  readonly answered: string[] = [];
  /** Replaces the disk, which is empty by default. */
  read: FastPathSource["read"] = async () => null;
  /** Counts the lookups of the fast path. */
  looked = 0;
  port = 0;
  readonly server: HttpServer;
  private readonly stallMs: number;
  private readonly sockets = new Map<number, Socket>();
  private readonly onSocket = (message: unknown) => {
    const { socket } = message as { socket: Socket };
    if (socket.localPort === this.port) this.sockets.set(socket.remotePort as number, socket);
  };

  constructor({
    hasFastPath = true,
    stallMs = 5_000,
    headTimeoutMs = 30_000,
    tls,
    handler,
    clock = new SystemClock(),
  }: FastPathServerOptions = {}) {
    this.stallMs = stallMs;
    const blobs: FastPathSource = {
      getCached: (key) => {
        this.looked++;
        return this.blobs.get(key) ?? null;
      },
      read: (key) => this.read(key),
      answered: (status, seconds) => void this.answered.push(seconds < 60 ? status : `${status} after ${seconds} s`),
    };
    this.server = new HttpServer({
      log: silentLogger(),
      handler: (req, res) => {
        this.handled.push(`${req.method} ${req.url}`);
        (handler ?? ((...both) => this.answer(...both)))(req, res);
      },
      host: "127.0.0.1",
      port: 0,
      headTimeoutMs,
      tls,
      clock,
      fastPath: hasFastPath ? { blobs, stallMs } : undefined,
    });
  }

  async start(): Promise<this> {
    subscribe("net.server.socket", this.onSocket);
    this.port = await this.server.start();
    return this;
  }

  async stop(): Promise<void> {
    unsubscribe("net.server.socket", this.onSocket);
    for (const socket of this.sockets.values()) socket.destroy();
    await this.server.stop();
  }

  add(bytes: Buffer): Key {
    const key = keyOfBytes(bytes);
    this.blobs.set(key, bytes);
    return key;
  }

  /** Returns the server's socket for a client's connection. */
  endOf({ port }: RawClient): Socket {
    return this.sockets.get(port as number) as Socket;
  }

  /**
   * Sends a piece and waits until the server has received it, so that it does not merge with the
   * next one.
   */
  async sendPiece(client: RawClient, piece: string): Promise<void> {
    const end = this.endOf(client);
    const count = end.bytesRead + piece.length;
    client.send(piece);
    while (end.bytesRead < count && !end.destroyed) await new Promise((resolve) => setImmediate(resolve));
  }

  /** Returns a connection on which the fast path is active. */
  async activeClient(): Promise<RawClient> {
    const client = await RawClient.at(this.port);
    const key = this.add(Buffer.from("the first"));
    for (let i = 0; i < 2; i++) await client.ask(fetchOf(key));
    this.handled.length = 0;
    this.answered.length = 0;
    this.looked = 0;
    return client;
  }

  /** Responds like a node: with blobs, with the length of a body, or with an error. */
  answer(req: IncomingMessage, res: ServerResponse): void {
    const key = req.url?.split("/")[2] as Key;
    if (req.method === "POST") {
      void req.toArray().then((pieces) => res.end(`took ${Buffer.concat(pieces).length}\n`));
      return;
    }
    const open: Content["open"] = async () => ({ kind: "whole", sizeBytes: this.sizeOf(key), bytes: this.of(key) });
    const content: Content = {
      open,
      openRange: async (sizeBytes, { start, end }) => {
        return { kind: "whole", sizeBytes, bytes: this.of(key).subarray(start, end + 1) };
      },
      size: async () => this.sizeOf(key),
    };
    serveBlob(req, res, { key, content, stallMs: this.stallMs }).catch(() => {
      if (!res.headersSent) res.writeHead(404, { "content-length": 7 }).end("absent\n");
    });
  }

  private of(key: Key): Buffer {
    const bytes = this.blobs.get(key);
    if (!bytes) throw new CaskError("NOT_FOUND", "absent");
    return bytes;
  }

  private sizeOf(key: Key): number {
    return this.of(key).length;
  }
}

/** Returns the simplest fetch. `more` has additional header lines. */
export function fetchOf(key: string, more = ""): string {
  return `GET /file/${key}/ HTTP/1.1\r\nhost: x\r\n${more}\r\n`;
}
