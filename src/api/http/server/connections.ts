import type { Socket } from "node:net";

/** After a search has found only busy connections, the next ones would be in vain for about this time. */
const SEARCH_PAUSE_MS = 100;

/** A new connection gets its second chance too, although its request has not been read yet. */
const NOT_VISITED = -1;

export interface Connection {
  /** With TLS, the raw socket until the handshake is done, and then the one on which requests arrive. */
  socket: Socket;
  /** Whether closing it would cut a response, or the request of an authenticated client. */
  isBusy(): boolean;
}

/**
 * Makes room for new connections by closing those that are idle, or on which a stranger is still sending a request.
 * Such a connection costs its client nothing, so refusing new ones instead would let anybody lock all others out.
 */
export class Connections {
  /** With the bytes that each had received when a search last passed it, in the order of those visits. */
  private readonly open = new Map<Connection, number>();
  private vainSearchMs = Number.NEGATIVE_INFINITY;

  get count(): number {
    return this.open.size;
  }

  add(connection: Connection): void {
    this.open.set(connection, NOT_VISITED);
    connection.socket.once("close", () => this.open.delete(connection));
  }

  /**
   * Closes a connection that has been quiet for long, if there is one. As in the clock algorithm for pages, one that
   * has received anything since the last visit gets a second chance, so no request needs to record its time.
   */
  closeSpare(nowMs: number): void {
    if (nowMs < this.vainSearchMs + SEARCH_PAUSE_MS) return;
    let visitsLeft = 2 * this.open.size;
    for (const [connection, seenBytes] of this.open) {
      if (visitsLeft-- === 0) break;
      const { socket } = connection;
      this.open.delete(connection);
      if (socket.bytesRead === seenBytes && !connection.isBusy()) {
        socket.destroy();
        return;
      }
      this.open.set(connection, socket.bytesRead);
    }
    this.vainSearchMs = nowMs;
  }
}
