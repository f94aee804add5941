/**
 * Lets another thread write to a client's connection. If its descriptor were closed meanwhile, the system would give
 * the number to the next connection or file, and the thread would write there. Decision 148 has the whole argument,
 * which rests on two rules:
 *
 * 1. The descriptor is not closed until the loan has ended.
 * 2. The loan ends only when the thread is not writing, and can never begin another write.
 */
import { writeSync } from "node:fs";
import { Socket } from "node:net";

/** What the thread gets. Both sides use `state` only through this file. */
export interface BorrowedSocket {
  readonly fd: number;
  readonly state: Int32Array;
}

/** The indexes in `state`. */
const FLAGS = 0;
const SENT_BYTES = 1;

/** The thread sets this flag for the time of each write, and only if no flag is set. */
const WRITING = 1;
/** The main thread sets this flag, and nothing clears it. */
const RECALLED = 2;

/** Returns null unless bytes that are written to the descriptor reach the client as they are. With TLS, they don't. */
export function descriptorOf(socket: Socket): number | null {
  if (Object.getPrototypeOf(socket) !== Socket.prototype || !socket.writable) return null;
  const fd = (socket as Socket & { _handle?: { fd?: number } })._handle?.fd;
  return fd !== undefined && fd >= 0 ? fd : null;
}

/**
 * Checks that this Node.js closes a socket in the private method `_destroy`, and not before. If a release changed that,
 * nothing would fail, but a thread could write into another client's connection. The check destroys a socket whose
 * handle only counts how often it is closed. Any surprise counts as a no.
 */
export function canDelayClosing(): boolean {
  let closeCount = 0;
  let finishDestroy: (() => void) | undefined;
  try {
    const socket = new Socket();
    Object.assign(socket, { _handle: { close: () => closeCount++ } });
    socket._destroy = (...args) => {
      finishDestroy = () => Socket.prototype._destroy.apply(socket, args);
    };
    socket.destroy();
    if (closeCount > 0) return false;
    finishDestroy?.();
    return closeCount === 1;
  } catch (_otherInternals) {
    return false;
  }
}

/** The main thread's side of a loan. */
export class SocketLoan {
  readonly borrowed: BorrowedSocket;
  private readonly socket: Socket;
  private readonly end = Promise.withResolvers<number>();
  /** Resolves with the bytes that the thread has sent. From then on, the socket may be written to, or lent again. */
  readonly ended: Promise<number>;

  /** Returns null if the socket can't be lent. Bytes that Node.js still buffers would be overtaken by the thread's. */
  static tryBegin(socket: Socket): SocketLoan | null {
    const fd = descriptorOf(socket);
    const isLent = socket._destroy !== Socket.prototype._destroy;
    return fd === null || isLent || socket.writableLength > 0 ? null : new SocketLoan(socket, fd);
  }

  private constructor(socket: Socket, fd: number) {
    this.socket = socket;
    this.borrowed = { fd, state: new Int32Array(new SharedArrayBuffer(2 * Int32Array.BYTES_PER_ELEMENT)) };
    this.ended = this.end.promise.finally(() => {
      socket._destroy = Socket.prototype._destroy;
    });
    // Whatever ends a connection, Node.js closes its descriptor in this method.
    socket._destroy = (...args) => {
      this.recall();
      void this.ended.then(() => Socket.prototype._destroy.apply(socket, args));
    };
  }

  /**
   * Ends the loan at once, even if the thread waits for a disk. If it is just writing, the loan ends with its answer.
   */
  recall(): void {
    const { state } = this.borrowed;
    const isWriting = (Atomics.or(state, FLAGS, RECALLED) & WRITING) !== 0;
    if (!isWriting) this.end.resolve(Atomics.load(state, SENT_BYTES));
  }

  /** Must be called when the thread has answered or exited, and not before. */
  onBorrowerDone(): void {
    const { state } = this.borrowed;
    // If it died during a write, nobody knows which bytes the client has got.
    if (Atomics.load(state, FLAGS) & WRITING) this.socket.destroy();
    this.end.resolve(Atomics.load(state, SENT_BYTES));
  }
}

/**
 * The thread's side of a loan. Never blocks, and returns how many bytes the socket took. Throws if the connection is
 * broken or the loan was recalled. The thread must then answer at once.
 */
export function writeBorrowed({ fd, state }: BorrowedSocket, bytes: Uint8Array): number {
  if (Atomics.compareExchange(state, FLAGS, 0, WRITING) !== 0) throw new Error("the socket was recalled");
  let sentBytes = 0;
  try {
    sentBytes = writeSync(fd, bytes);
    Atomics.add(state, SENT_BYTES, sentBytes);
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code !== "EAGAIN") throw error;
  } finally {
    Atomics.and(state, FLAGS, ~WRITING);
  }
  if (Atomics.load(state, FLAGS) & RECALLED) throw new Error("the socket was recalled");
  return sentBytes;
}
