import type { IncomingMessage, ServerResponse } from "node:http";
import type { Socket } from "node:net";
import type { Clock } from "../../../core/async/clock.ts";
import type { Key } from "../../../core/key.ts";
import { releaseBuffer } from "../../../core/memory/buffer-pool.ts";
import { BLOB_HEADERS } from "./serve-content.ts";
import { endsWhereAHeadEnds, PLAIN_HEAD_MAX_BYTES, simpleGet } from "./simple-get.ts";

export interface FastPathSource {
  getCached(key: Key): Buffer | null;
  /**
   * Reads a small blob. Resolves with null if that needs more than one disk read, so that node:http answers. Never
   * rejects.
   */
  read(key: Key): Promise<Buffer | null>;
  /** Records a response for the metrics. `status` is its HTTP status, or "cut" if the client disconnected first. */
  answered(status: string, seconds: number): void;
}

/** Metric labels of the requests answered here. */
export const FETCH = { route: "file", method: "GET" };

export interface FastPathOptions {
  readonly blobs: FastPathSource;
  /** How long a connection may be idle. node:http announces and enforces the same time. */
  readonly keepAliveMs: number;
  readonly stallMs: number;
  readonly clock: Pick<Clock, "nowMs" | "wallMs">;
}

const FIXED_HEADERS = Object.entries(BLOB_HEADERS)
  .map(([name, value]) => `${name}: ${value}\r\n`)
  .join("");

/** Answers simple GETs for small blobs at the socket. All other bytes go on to node:http. */
export class FastPath {
  readonly options: FastPathOptions;
  /** Connections that wait for a read. */
  readonly waiting = new Set<FastPathConnection>();
  /** While true, node:http handles every request. */
  isStopped = false;
  private readonly connections = new WeakMap<Socket, FastPathConnection>();
  private readonly unsent = new Set<Promise<void>>();
  private second = -1;
  private headEnd = "";

  constructor(options: FastPathOptions) {
    this.options = options;
  }

  /** Attaches the fast path to a connection after its first GET request for a blob, which node:http answers. */
  begun(req: IncomingMessage, res: ServerResponse): void {
    const { socket } = req;
    let connection = this.connections.get(socket);
    if (!connection && req.method === "GET" && req.url?.startsWith("/file/")) {
      const [parse, ...others] = socket.listeners("data");
      if (!parse || others.length > 0) return; // unknown listeners: leave the connection to node:http
      connection = new FastPathConnection(socket, parse as (chunk: Buffer) => void, this);
      this.connections.set(socket, connection);
    }
    connection?.begun(req, res);
  }

  /** Resolves when all responses have been sent. New and waiting requests go to node:http. */
  async stop(): Promise<void> {
    this.isStopped = true;
    for (const connection of this.waiting) connection.passWaiting();
    await Promise.all(this.unsent);
  }

  send(socket: Socket, fetch: Fetch, bytes: Buffer): void {
    socket.cork(); // headers and body in one system call
    socket.write(this.head(fetch.key, bytes.length), "latin1");
    socket.write(bytes);
    socket.uncork();
    const sent = (status: string) => {
      releaseBuffer(bytes);
      this.answered(fetch, status);
    };
    if (socket.writableLength === 0) sent("200");
    else this.watch(socket, sent);
  }

  /** Reads no further request until the operating system has accepted the whole response. */
  private watch(socket: Socket, sent: (status: string) => void): void {
    const idleMs = socket.timeout ?? 0;
    socket.pause();
    socket.setTimeout(this.options.stallMs); // node:http destroys the connection at this timeout
    const ended = new Promise<void>((resolve) => {
      socket.write("", (error) => {
        socket.setTimeout(idleMs);
        socket.resume();
        sent(error ? "cut" : "200");
        resolve();
      });
    }).finally(() => this.unsent.delete(ended));
    this.unsent.add(ended);
  }

  /** Records a finished request. `status` is "cut" if the client closed the connection before it got the response. */
  answered({ begunMs }: Fetch, status: string): void {
    const { blobs, clock } = this.options;
    blobs.answered(status, (clock.nowMs() - begunMs) / 1000);
  }

  /** The headers that node:http would send, including those of serve-content.ts. */
  private head(key: Key, sizeBytes: number): string {
    const second = Math.floor(this.options.clock.wallMs() / 1000);
    if (second !== this.second) {
      this.second = second;
      const date = new Date(second * 1000).toUTCString();
      const keepAlive = `Keep-Alive: timeout=${Math.floor(this.options.keepAliveMs / 1000)}`;
      this.headEnd = `Date: ${date}\r\nConnection: keep-alive\r\n${keepAlive}\r\n\r\n`;
    }
    return `HTTP/1.1 200 OK\r\netag: "${key}"\r\n${FIXED_HEADERS}content-length: ${sizeBytes}\r\n${this.headEnd}`;
  }
}

interface Fetch {
  readonly key: Key;
  readonly begunMs: number;
}

interface Received {
  readonly chunk: Buffer;
  readonly text: string;
}

/** After these headers, the parser may not be at the start of the next request. */
const GOING_ON = ["content-length", "transfer-encoding", "upgrade"];

/** A request is taken out of the stream only if node:http is certainly between two requests. */
class FastPathConnection {
  private readonly socket: Socket;
  private readonly parse: (chunk: Buffer) => void;
  private readonly fastPath: FastPath;
  private begunCount = 0;
  private active = 0;
  /** The last request had a body or an upgrade; the parser may silently drop bytes after those. */
  private lastGoesOn = false;
  /** Whether the next byte is certainly the start of a request. */
  private isAtStart = false;
  private waiting: Received | null = null;

  /** `parse` is the `data` listener of node:http, which now gets its bytes from here. */
  constructor(socket: Socket, parse: (chunk: Buffer) => void, fastPath: FastPath) {
    this.socket = socket;
    this.parse = parse;
    this.fastPath = fastPath;
    socket.on("data", (chunk: Buffer) => this.take(chunk));
    socket.off("data", parse);
    // node:http closes the connection at this event unless it knows of a request.
    socket.prependListener("end", () => this.passWaiting());
  }

  /** Called when node:http has parsed the headers of a request. */
  begun({ headers }: IncomingMessage, res: ServerResponse): void {
    this.begunCount++;
    this.lastGoesOn = GOING_ON.some((name) => headers[name] !== undefined);
    this.active++;
    res.once("close", () => this.active--);
  }

  passWaiting(): void {
    const { waiting } = this;
    if (!waiting) return;
    this.wait(null);
    this.pass(waiting);
  }

  private take(chunk: Buffer): void {
    this.passWaiting(); // its response comes first, so node:http must send both
    const text = chunk.length <= PLAIN_HEAD_MAX_BYTES ? chunk.toString("latin1") : "";
    const key = this.isFree() ? simpleGet(text) : null;
    if (key === null) this.pass({ chunk, text });
    else this.fetch(key, { chunk, text });
  }

  private isFree(): boolean {
    const { socket } = this;
    const isIdle = this.isAtStart && this.active === 0;
    return isIdle && socket.writableLength === 0 && socket.writable && !this.fastPath.isStopped;
  }

  private fetch(key: Key, received: Received): void {
    const { fastPath, socket } = this;
    const fetch = { key, begunMs: fastPath.options.clock.nowMs() };
    const bytes = fastPath.options.blobs.getCached(key);
    if (bytes) {
      fastPath.send(socket, fetch, bytes);
      return;
    }
    this.wait(received);
    void fastPath.options.blobs.read(key).then((read) => this.found(fetch, received, read));
  }

  private found(fetch: Fetch, received: Received, read: Buffer | null): void {
    const { fastPath, socket } = this;
    const isWaiting = this.waiting === received;
    if (isWaiting) this.wait(null);
    if (isWaiting && read && socket.writable) {
      fastPath.send(socket, fetch, read);
      return;
    }
    if (read) releaseBuffer(read);
    if (!isWaiting) return; // node:http has already got it
    if (socket.writable) this.pass(received);
    else fastPath.answered(fetch, "cut");
  }

  private wait(received: Received | null): void {
    this.waiting = received;
    this.fastPath.waiting[received ? "add" : "delete"](this);
  }

  private pass({ chunk, text }: Received): void {
    const before = this.begunCount;
    this.parse.call(this.socket, chunk);
    // These bytes ended exactly one request, which has no body, and its headers can only end at
    // their last byte. So the parser holds nothing, whatever it held before.
    this.isAtStart = this.begunCount === before + 1 && !this.lastGoesOn && endsWhereAHeadEnds(text);
  }
}
