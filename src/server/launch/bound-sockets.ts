/** Sockets that this process binds, but on which only other processes listen and accept. */
import { once } from "node:events";
import net, { type AddressInfo } from "node:net";
import { getSystemErrorName } from "node:util";

/** libuv's UV_TCP_REUSEPORT. */
const REUSE_PORT = 2;

export interface BoundSocket {
  /** Returns a negative error number if the socket could not be bound. */
  getsockname(into: object): number;
  close(): void;
}

/**
 * A `net.Server` can't stop accepting. So this uses the undocumented function with which `node:cluster` binds its
 * sockets.
 */
const { _createServerHandle: createServerHandle } = net as unknown as {
  _createServerHandle(ip: string, port: number, family: 4 | 6, fd: undefined, flags: number): BoundSocket | number;
};

/** Resolves the host name and the port 0. Rejects with the system's error, for example if the port is in use. */
export async function freeAddress(wanted: { readonly host: string; readonly port: number }): Promise<AddressInfo> {
  const probe = net.createServer((socket) => socket.destroy());
  await once(probe.listen(wanted), "listening");
  const address = probe.address() as AddressInfo;
  await once(probe.close(), "close");
  return address;
}

/** Linux spreads connections evenly over the sockets of one port. Other systems don't, so they get only one socket. */
export function bindSockets({ address, port, family }: AddressInfo, wantedCount: number): BoundSocket[] {
  const count = process.platform === "linux" ? wantedCount : 1;
  const sockets: BoundSocket[] = [];
  while (sockets.length < count) {
    const result = createServerHandle(address, port, family === "IPv6" ? 6 : 4, undefined, count > 1 ? REUSE_PORT : 0);
    if (typeof result !== "number") sockets.push(result);
    const errorNumber = typeof result === "number" ? result : result.getsockname({});
    if (errorNumber === 0) continue;
    for (const socket of sockets) socket.close();
    throw new Error(`bind ${getSystemErrorName(errorNumber)} ${address}:${port}`);
  }
  return sockets;
}
