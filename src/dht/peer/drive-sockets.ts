/**
 * On a machine with TLS, the nodes of the drives reach each other through Unix domain sockets (decision 155).
 *
 * Their requests carry the cluster's secret and all data in the clear, and no certificate shows who answers. What takes
 * the place of both is the folder of the sockets, which only the server's user can enter. A cleaner of temporary files
 * may delete that folder, and another user could then make one of the same name. So its owner and mode are checked
 * before each connection, and without a private folder, a node connects with TLS as it does to other machines.
 */
import { lstatSync } from "node:fs";
import { connect, type Socket } from "node:net";
import path from "node:path";
import type { buildConnector } from "undici";

export interface DriveSockets {
  readonly folder: string;
  /** The base URL of each drive's node. */
  readonly urls: readonly string[];
}

export function socketPathOf({ folder }: Pick<DriveSockets, "folder">, driveIndex: number): string {
  return path.join(folder, `${driveIndex}.sock`);
}

/** A symbolic link is not private, because its target may change. */
export function isPrivateFolder(folder: string): boolean {
  try {
    const stats = lstatSync(folder);
    return stats.isDirectory() && stats.uid === process.geteuid?.() && (stats.mode & 0o077) === 0;
  } catch (_missingOrHidden) {
    return false;
  }
}

/** Returns a connector for undici that leaves all other addresses to `usual`. */
export function preferringDriveSockets(
  sockets: DriveSockets | undefined,
  usual: buildConnector.connector,
): buildConnector.connector {
  if (!sockets) return usual;
  const origins = sockets.urls.map((url) => new URL(url).origin);
  return (address, callback) => {
    const driveIndex = origins.indexOf(`${address.protocol}//${address.host}`);
    if (driveIndex < 0 || !isPrivateFolder(sockets.folder)) return usual(address, callback);
    return connectTo(socketPathOf(sockets, driveIndex), callback);
  };
}

function connectTo(socketPath: string, callback: buildConnector.Callback): Socket {
  const onError = (error: Error) => callback(error, null);
  const socket = connect(socketPath, () => {
    socket.off("error", onError);
    callback(null, socket);
  });
  return socket.once("error", onError);
}
