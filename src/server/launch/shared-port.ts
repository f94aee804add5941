import type { ChildProcess, SendHandle } from "node:child_process";
import type { AddressInfo } from "node:net";
import type { Api, ListenerOrder, ListenerOutcome } from "../node/shared-listeners.ts";
import { type BoundSocket, bindSockets } from "./bound-sockets.ts";

/** Node.js accepts one connection for each listener in a turn of its event loop, and a busy node has long turns. */
export const LISTENERS_PER_NODE_COUNT = 16;

/**
 * A port whose sockets the supervisor keeps, and lends to nodes. Connections wait in the kernel until a node accepts
 * them, so those that a frozen node leaves there go to its successor.
 */
export class SharedPort {
  readonly address: AddressInfo;
  /** The last answer of a node that was told to listen. */
  lastOutcome: ListenerOutcome | undefined;
  private readonly api: Api;
  private readonly nodeCount: number;
  private sockets: BoundSocket[];
  /** The process of each listener, by its index. */
  private readonly holders = new Map<number, ChildProcess>();

  /** `nodeCount`: the most nodes that accept at a time. Throws if the address can't be bound. */
  constructor(api: Api, address: AddressInfo, nodeCount: number) {
    this.api = api;
    this.address = address;
    this.nodeCount = nodeCount;
    this.sockets = bindSockets(address, nodeCount);
  }

  /** Lets only these processes accept connections. Throws if the port was closed, and can't be bound again. */
  lendTo(processes: readonly ChildProcess[]): void {
    const { api, holders } = this;
    if (this.sockets.length === 0) this.sockets = bindSockets(this.address, this.nodeCount);
    for (let index = 0; index < this.nodeCount * LISTENERS_PER_NODE_COUNT; index++) {
      const previous = holders.get(index);
      const next = processes[index % processes.length] as ChildProcess;
      if (next === previous) continue;
      if (previous) sendOrder(previous, { kind: "stop listening", api, index });
      sendOrder(next, { kind: "listen", api, index }, this.sockets[index % this.sockets.length]);
      holders.set(index, next);
    }
  }

  /** After a failure, the next `lendTo` tries that listener again. */
  noteOutcome(sender: ChildProcess | undefined, outcome: ListenerOutcome): void {
    this.lastOutcome = outcome;
    if (outcome.error !== null && this.holders.get(outcome.index) === sender) this.holders.delete(outcome.index);
  }

  /** For when all nodes stop or have ended. Connections are then refused until the next `lendTo`. */
  close(): void {
    for (const socket of this.sockets.splice(0)) socket.close();
    this.holders.clear();
  }
}

/** Does nothing if the process has ended. */
function sendOrder(receiver: ChildProcess, order: ListenerOrder, socket?: BoundSocket): void {
  receiver.send(order, socket as unknown as SendHandle, () => undefined);
}
