import { addAbortListener } from "node:events";
import { createServer, type Server, type Socket } from "node:net";
import { CONNECTIONS_MAX_COUNT } from "../../core/limits.ts";

export type Api = "s3" | "main";

/** A message from the supervisor. `listen` comes with a bound socket. */
export interface ListenerOrder {
  readonly kind: "listen" | "stop listening";
  readonly api: Api;
  readonly index: number;
}

/** The answer to `listen`. */
export interface ListenerOutcome extends Omit<ListenerOrder, "kind"> {
  readonly kind: "listening";
  readonly error: string | null;
}

export interface SharedListenersOptions {
  readonly onConnection: (socket: Socket, api: Api) => void;
  readonly onOutcome: (outcome: ListenerOutcome) => void;
  readonly stopping: AbortSignal;
}

/** Accepts connections at the machine's addresses, on the sockets that the supervisor lends to this node. */
export class SharedListeners {
  private readonly options: SharedListenersOptions;
  private readonly servers = new Map<string, Server>();

  constructor(options: SharedListenersOptions) {
    this.options = options;
    addAbortListener(options.stopping, () => {
      for (const server of this.servers.values()) server.close();
    });
  }

  /** Connections that were accepted before `stop listening` stay open. */
  follow({ kind, api, index }: ListenerOrder, boundSocket: unknown): void {
    const { onConnection, onOutcome, stopping } = this.options;
    const name = `${api} ${index}`;
    this.servers.get(name)?.close();
    this.servers.delete(name);
    if (kind === "stop listening") return;
    const server = createServer({ noDelay: true }, (socket) => onConnection(socket, api));
    server.on("listening", () => onOutcome({ kind: "listening", api, index, error: null }));
    server.on("error", ({ message }) => {
      // A listener survives a connection that it could not accept.
      if (!server.listening) onOutcome({ kind: "listening", api, index, error: message });
    });
    server.listen(boundSocket, CONNECTIONS_MAX_COUNT);
    if (stopping.aborted) server.close();
    else this.servers.set(name, server);
  }
}
