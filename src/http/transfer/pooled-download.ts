import { connect, isIP, type Socket } from "node:net";
import { connect as connectTls } from "node:tls";
import { KIB, MIB } from "../../core/limits.ts";
import { BufferPool, releaseBuffer } from "../../core/memory/buffer-pool.ts";

/** Enough for eight downloads. Aligned for direct writes. */
const BUFFERS = new BufferPool(MIB, 48, { aligned: true });
const WAITING_MAX_COUNT = 2;
const HEAD_MAX_BYTES = 16 * KIB;
/** As in undici. */
const IDLE_MS = 300_000;

/** Returns the length of the body, or null if this is no plain success. */
function lengthIn(head: string): number | null {
  const lengths = [...head.matchAll(/^content-length: *(\d{1,15}) *$/gim)];
  const isPlain = /^HTTP\/1\.[01] 20[06]\b/.test(head) && !/^transfer-encoding:/im.test(head);
  return isPlain && lengths.length === 1 ? Number(lengths[0]?.[1]) : null;
}

/**
 * One GET on a connection of its own. The system writes the body into pooled buffers, which the reader must release.
 * The HTTP clients of Node.js allocate and copy each chunk, which takes longer than to hash it.
 */
export class PooledDownload {
  private readonly head = Promise.withResolvers<boolean>();
  /** Resolves with false if the response is no plain success. */
  readonly begins = this.head.promise;
  private readonly socket: Socket;
  private readonly waiting: Buffer[] = [];
  private buffer: Buffer = Buffer.allocUnsafeSlow(HEAD_MAX_BYTES);
  private filledBytes = 0;
  /** Of the body. Null until the head has arrived. */
  private missingBytes: number | null = null;
  private failure: Error | undefined;
  private isClosed = false;
  private wake: () => void = () => undefined;

  constructor({ protocol, host, hostname, port, pathname, search }: URL, { headers, signal }: RequestInit) {
    const name = hostname.replace(/^\[|\]$/g, "");
    const onread = { buffer: () => this.buffer.subarray(this.filledBytes), callback: (n: number) => this.onRead(n) };
    const options = { host: name, port: Number(port || (protocol === "https:" ? 443 : 80)), onread };
    this.socket =
      protocol === "https:" ? connectTls({ ...options, ...(!isIP(name) && { servername: name }) }) : connect(options);
    const abort = () => this.socket.destroy(signal?.reason);
    signal?.addEventListener("abort", abort);
    if (signal?.aborted) abort();
    this.socket.setTimeout(IDLE_MS, () => this.socket.destroy(new Error("the download made no progress")));
    this.socket.on("error", (error) => {
      this.failure = error;
    });
    this.socket.on("close", () => {
      signal?.removeEventListener("abort", abort);
      this.onClose();
    });
    const lines = [...new Headers(headers), ["host", host], ["connection", "close"]].map((pair) => pair.join(": "));
    this.socket.write(`GET ${pathname}${search} HTTP/1.1\r\n${lines.join("\r\n")}\r\n\r\n`, "latin1");
  }

  /** Yields all bytes that have arrived, also if the connection then breaks. */
  async *chunks(): AsyncGenerator<Uint8Array> {
    try {
      while (this.waiting.length > 0 || !this.isClosed) {
        const chunk = this.waiting.shift();
        this.socket.resume();
        if (chunk) yield chunk;
        else await new Promise<void>((resolve) => (this.wake = resolve));
      }
      if (this.missingBytes !== 0) throw this.failure;
    } finally {
      this.socket.destroy();
      for (const chunk of this.waiting.splice(0)) releaseBuffer(chunk);
    }
  }

  /** Returns whether to read on. */
  private onRead(bytes: number): boolean {
    if (this.missingBytes === null) this.onHead(bytes);
    else this.onBody(bytes, this.missingBytes);
    return this.waiting.length < WAITING_MAX_COUNT;
  }

  private onHead(bytes: number): void {
    this.filledBytes += bytes;
    const received = this.buffer.subarray(0, this.filledBytes);
    const end = received.indexOf("\r\n\r\n");
    if (end < 0 && received.length < HEAD_MAX_BYTES) return;
    const sizeBytes = end < 0 ? null : lengthIn(received.toString("latin1", 0, end));
    this.head.resolve(sizeBytes !== null);
    this.nextBuffer();
    this.onBody(received.copy(this.buffer, 0, end + 4), sizeBytes ?? 0);
  }

  private onBody(bytes: number, missingBytes: number): void {
    const wantedBytes = Math.min(bytes, missingBytes);
    this.filledBytes += wantedBytes;
    this.missingBytes = missingBytes - wantedBytes;
    if (this.filledBytes === this.buffer.length) {
      this.handOver();
      this.nextBuffer();
    }
    if (this.missingBytes === 0) this.socket.destroy();
  }

  private onClose(): void {
    this.failure ??= new Error("the connection was closed early");
    this.head.reject(this.failure);
    this.isClosed = true;
    this.handOver();
  }

  private handOver(): void {
    if (this.filledBytes > 0) this.waiting.push(this.buffer.subarray(0, this.filledBytes));
    else releaseBuffer(this.buffer);
    this.wake();
  }

  private nextBuffer(): void {
    this.buffer = BUFFERS.take() ?? Buffer.allocUnsafeSlow(BUFFERS.bufferBytes);
    this.filledBytes = 0;
  }
}
