import type { Socket } from "node:net";
import type { buildConnector } from "undici";
import type { Clock } from "../core/async/clock.ts";
import { late } from "../core/late.ts";
import { PEER_ASK_TIMEOUT_MS } from "../core/limits.ts";

const undici = late<typeof import("undici")>("undici");

/** Opens connections for undici, with a timeout that runs on the given clock. It allows for one lost SYN. */
export function connectorOn(clock: Clock, options: buildConnector.BuildOptions): buildConnector.connector {
  const connect = undici().buildConnector({ ...options, timeout: 0 });
  return (address, callback) => {
    // undici returns the socket, but its types do not say so.
    const socket = connect(address, (...result) => {
      cancel();
      callback(...result);
    }) as unknown as Socket;
    const cancel = clock.timer(PEER_ASK_TIMEOUT_MS, () => socket.destroy(new Error("connect timeout")));
  };
}
