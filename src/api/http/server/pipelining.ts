import type { IncomingMessage, RequestListener, ServerResponse } from "node:http";
import type { Socket } from "node:net";
import type { Duplex } from "node:stream";
import { memorySizes } from "../../../core/memory/budget.ts";
import { isStranger, unreadBytesOf } from "../transfer/request-memory.ts";

/** A client that sends more requests than this without reading the responses is disconnected. */
const PIPELINED_MAX_COUNT = 1_000;

interface Waiting {
  readonly request: IncomingMessage;
  readonly response: ServerResponse;
  readonly bytes: number;
}

/** What the waiting requests of all connections hold. Beyond its limit, a client that adds one is disconnected too. */
let waitingBytes = 0;

/** Handles pipelined requests one by one: node:http would buffer megabytes of responses. */
export class PipelinedRequests {
  private readonly handler: RequestListener;
  /** Requests that wait for the current response of their connection. */
  private readonly waiting = new WeakMap<Socket, Waiting[]>();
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
      this.begin(socket, request, response);
    } else if (waiting.length < PIPELINED_MAX_COUNT && waitingBytes < memorySizes().requestBytes) {
      const bytes = unreadBytesOf(request);
      waiting.push({ request, response, bytes });
      waitingBytes += bytes;
    } else socket.destroy();
  }

  /** Whether closing the connection would cut a response, or the request of an authenticated client. */
  isBusy(socket: Socket): boolean {
    const request = this.current.get(socket)?.req;
    if (!request) return socket.writableLength > 0;
    return request.complete || !isStranger(request);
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

  /** Closes the connection if it is at rest, or else after its response, unless that has begun. */
  closeSoon(socket: Socket): void {
    const response = this.current.get(socket);
    if (response) response.shouldKeepAlive = false;
    else if (this.isAtRest(socket)) socket.destroy();
  }

  private begin(socket: Socket, request: IncomingMessage, response: ServerResponse): void {
    this.current.set(socket, response);
    response.once("close", () => this.next(socket));
    this.handler(request, response);
  }

  private next(socket: Socket): void {
    this.current.delete(socket);
    const waiting = this.waiting.get(socket) ?? [];
    const leaving = waiting.splice(0, socket.writable ? 1 : waiting.length);
    for (const { bytes } of leaving) waitingBytes -= bytes;
    const next = socket.writable ? leaving[0] : undefined;
    if (!next) {
      this.waiting.delete(socket);
      this.answeredBytes.set(socket, socket.bytesRead);
      return;
    }
    // Node.js resets the timeout only for a request that finds the connection idle. This one would inherit the stall
    // timeout of a download, which would cut it if it is a long poll.
    socket.setTimeout(0);
    this.begin(socket, next.request, next.response);
  }
}
