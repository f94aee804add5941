import type { IncomingMessage, RequestListener, ServerResponse } from "node:http";
import type { Socket } from "node:net";
import type { Duplex } from "node:stream";

/** A client that sends more requests than this without reading the responses is disconnected. */
const PIPELINED_MAX_COUNT = 1_000;

type Request = readonly [IncomingMessage, ServerResponse];

/** Handles pipelined requests one by one: node:http would buffer megabytes of responses. */
export class PipelinedRequests {
  private readonly handler: RequestListener;
  /** Requests that wait for the current response of their connection. */
  private readonly waiting = new WeakMap<Socket, Request[]>();
  private readonly current = new WeakMap<Duplex, ServerResponse>();
  /** How many bytes each connection had received when its last response was complete. */
  private readonly answeredBytes = new WeakMap<Socket, number>();

  constructor(handler: RequestListener) {
    this.handler = handler;
  }

  handle(request: IncomingMessage, response: ServerResponse): void {
    const { socket } = request;
    const waiting = this.waiting.get(socket);
    if (!waiting) {
      this.waiting.set(socket, []);
      this.begin(socket, [request, response]);
    } else if (waiting.length < PIPELINED_MAX_COUNT) waiting.push([request, response]);
    else socket.destroy();
  }

  hasWaiting(socket: Socket): boolean {
    return Boolean(this.waiting.get(socket)?.length);
  }

  /** Whether anything else that is written to the connection now would become part of a response's body. */
  isInsideResponse(socket: Duplex): boolean {
    const response = this.current.get(socket);
    return response?.headersSent === true && !response.writableEnded;
  }

  /** Whether the last response has been sent in full, and no byte has arrived since. */
  isAtRest(socket: Socket): boolean {
    const isAnswered = !this.current.has(socket) && socket.writableLength === 0;
    return isAnswered && this.answeredBytes.get(socket) === socket.bytesRead;
  }

  private begin(socket: Socket, [request, response]: Request): void {
    this.current.set(socket, response);
    response.once("close", () => this.next(socket));
    this.handler(request, response);
  }

  private next(socket: Socket): void {
    this.current.delete(socket);
    const next = socket.writable ? this.waiting.get(socket)?.shift() : undefined;
    if (!next) {
      this.waiting.delete(socket);
      this.answeredBytes.set(socket, socket.bytesRead);
      return;
    }
    // Node.js resets the timeout only for a request that finds the connection idle. This one would inherit the stall
    // timeout of a download, which would cut it if it is a long poll.
    socket.setTimeout(0);
    this.begin(socket, next);
  }
}
