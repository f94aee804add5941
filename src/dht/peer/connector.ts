import type { Socket } from "node:net";
import type { buildConnector } from "undici";
import { type Clock, withGrace } from "../../core/async/clock.ts";
import { PEER_ASK_TIMEOUT_MS } from "../../core/limits.ts";
import { type DriveSockets, preferringDriveSockets } from "./drive-sockets.ts";
import { trustingConnector } from "./trusting-connector.ts";

/** Opens connections for undici, with a timeout that runs on the given clock. It allows for one lost SYN. */
export function connectorOn(
  clock: Clock,
  authorities: readonly string[] | undefined,
  driveSockets?: DriveSockets,
): buildConnector.connector {
  const connect = preferringDriveSockets(driveSockets, trustingConnector({ authorities, timeoutMs: 0 }));
  return (address, callback) => {
    // undici returns the socket, but its types do not say so.
    const socket = connect(address, (...result) => {
      cancel();
      callback(...result);
    }) as unknown as Socket;
    const cancel = clock.timer(withGrace(clock, PEER_ASK_TIMEOUT_MS), () =>
      socket.destroy(new Error("connect timeout")),
    );
  };
}
