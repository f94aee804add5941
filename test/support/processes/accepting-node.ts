/**
 * A process that takes the supervisor's orders as a node does. It answers each connection with its first argument, and with
 * the turn of its event loop in which it accepted the connection. It echoes the message `sync`.
 */
import { type ListenerOrder, SharedListeners } from "../../../src/server/node/shared-listeners.ts";

let turn = 0;

const listeners = new SharedListeners({
  onConnection(socket) {
    socket.on("error", () => undefined).end(JSON.stringify({ node: Number(process.argv[2]), turn }));
    setImmediate(() => turn++);
  },
  onOutcome: (outcome) => process.send?.(outcome),
  stopping: new AbortController().signal,
});

process.on("message", (message: ListenerOrder | { kind: "sync" }, socket) => {
  if (message.kind === "listen" || message.kind === "stop listening") listeners.follow(message, socket);
  if (message.kind === "sync") process.send?.(message);
});
process.on("disconnect", () => process.exit());
