import type { Dispatcher } from "undici";

export interface WholeAnswer {
  readonly statusCode: number;
  readonly headers: Readonly<Record<string, string | string[] | undefined>>;
  readonly body: Buffer;
}

export interface WholeAnswerOptions {
  readonly signal: AbortSignal;
  /** Gets the headers of each response, including interim ones. */
  readonly onProgress: (headers?: WholeAnswer["headers"]) => void;
  readonly maxBytes: number;
  readonly tooLong: () => Error;
}

/** Sends a request and buffers its response. undici's `request` creates a stream, which is slow for small bodies. */
export async function wholeAnswer(
  dispatcher: Dispatcher,
  request: Dispatcher.DispatchOptions,
  options: WholeAnswerOptions,
): Promise<WholeAnswer> {
  options.signal.throwIfAborted(); // avoids opening a connection
  const gathering = new Gathering(options);
  dispatcher.dispatch(request, gathering);
  return gathering.answer.promise;
}

class Gathering implements Dispatcher.DispatchHandler {
  readonly answer = Promise.withResolvers<WholeAnswer>();
  private readonly options: WholeAnswerOptions;
  private readonly onAbort = () => this.giveUp(this.options.signal.reason);
  private controller: Dispatcher.DispatchController | undefined;
  private statusCode = 0;
  private headers: WholeAnswer["headers"] = {};
  private parts: Buffer[] = [];
  private sizeBytes = 0;

  constructor(options: WholeAnswerOptions) {
    const { signal } = options;
    this.options = options;
    signal.addEventListener("abort", this.onAbort, { once: true });
  }

  onRequestStart(controller: Dispatcher.DispatchController): void {
    this.controller = controller;
    // while it waited for a connection
    if (this.options.signal.aborted) controller.abort(this.options.signal.reason);
  }

  onResponseStart(_: Dispatcher.DispatchController, statusCode: number, headers: WholeAnswer["headers"]): void {
    this.options.onProgress(headers);
    this.statusCode = statusCode; // the last one counts: codes below 200 are preliminary
    this.headers = headers;
  }

  onResponseData(_: Dispatcher.DispatchController, chunk: Buffer): void {
    this.options.onProgress();
    this.sizeBytes += chunk.length;
    if (this.sizeBytes > this.options.maxBytes) this.giveUp(this.options.tooLong());
    else this.parts.push(chunk);
  }

  onResponseEnd(): void {
    const { statusCode, headers, parts } = this;
    this.end();
    this.answer.resolve({
      statusCode,
      headers,
      body: parts.length === 1 ? (parts[0] as Buffer) : Buffer.concat(parts),
    });
  }

  onResponseError(_: Dispatcher.DispatchController, error: Error): void {
    this.end();
    this.answer.reject(error);
  }

  /** Rejects immediately, whatever the connection is waiting for. */
  private giveUp(reason: Error): void {
    this.end();
    this.answer.reject(reason);
    this.controller?.abort(reason);
  }

  private end(): void {
    this.parts = [];
    this.options.signal.removeEventListener("abort", this.onAbort);
  }
}
