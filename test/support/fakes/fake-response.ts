import { EventEmitter } from "node:events";

/** Records what a handler does with a ServerResponse. */
export class FakeResponse extends EventEmitter {
  readonly headers: Record<string, unknown> = {};
  readonly chunks: string[] = [];
  readonly req = {};
  statusCode = 200;
  headersSent = false;
  writableFinished = false;
  destroyed = false;
  timeoutMs: number | undefined;
  /** While true, `write` asks the handler to wait for "drain". */
  isFull = false;

  get body(): string {
    return this.chunks.join("");
  }

  getHeader(name: string): unknown {
    return this.headers[name];
  }

  hasHeader(name: string): boolean {
    return name in this.headers;
  }

  setHeader(name: string, value: unknown): this {
    this.headers[name] = value;
    return this;
  }

  removeHeader(name: string): void {
    delete this.headers[name];
  }

  writeHead(statusCode: number, headers = {}): this {
    Object.assign(this.headers, headers);
    return Object.assign(this, { statusCode, headersSent: true });
  }

  write(chunk: string | Uint8Array, sent?: () => void): boolean {
    this.chunks.push(Buffer.from(chunk).toString());
    sent?.();
    return !this.isFull;
  }

  end(chunk?: string | Uint8Array): this {
    if (chunk) this.write(chunk);
    this.writableFinished = true;
    this.emit("finish");
    return this;
  }

  setTimeout(ms: number, then: () => void): this {
    this.timeoutMs = ms;
    return this.once("timeout", then);
  }

  destroy(): void {
    this.destroyed = true;
    this.emit("close");
  }
}
