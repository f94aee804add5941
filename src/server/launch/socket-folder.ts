import { once } from "node:events";
import { existsSync, mkdtempSync, rmSync, statSync } from "node:fs";
import { connect, createServer } from "node:net";
import { tmpdir } from "node:os";
import path from "node:path";
import type { Clock } from "../../core/async/clock.ts";
import { isPrivateFolder } from "../../dht/peer/drive-sockets.ts";

/** The path of a Unix domain socket has at most 103 bytes on macOS. This leaves room for the folder and the socket. */
const PARENT_MAX_BYTES = 70;

const CHECK_EVERY_MS = 1_000;

const WRITABLE_BY_OTHERS = 0o022;
const STICKY = 0o1000;

/**
 * Makes the private folder of `DriveSockets`, or returns undefined if sockets work in no place. It does not belong on a
 * drive, because a node would hang together with that drive whenever it connects. Even a container with a read-only
 * file system has /dev/shm.
 */
export async function makeSocketFolder(
  parents: readonly string[] = ["/dev/shm", tmpdir(), "/tmp"],
): Promise<string | undefined> {
  for (const parent of parents) {
    let folder: string | undefined;
    try {
      if (Buffer.byteLength(parent) > PARENT_MAX_BYTES || mayOthersRenameIn(parent)) continue;
      folder = mkdtempSync(path.join(parent, "cask-drives-"));
      await trySocket(path.join(folder, "try"));
      return folder;
    } catch (_unfit) {
      // The next place may do.
      if (folder) rmSync(folder, { recursive: true, force: true });
    }
  }
  return undefined;
}

/**
 * A folder does not prove that sockets work: `RestrictAddressFamilies` of systemd.exec(5), SELinux and some file
 * systems forbid them.
 */
async function trySocket(socketPath: string): Promise<void> {
  const server = createServer((socket) => socket.destroy());
  try {
    await once(server.listen(socketPath), "listening");
    const client = connect(socketPath);
    await once(client, "connect");
    client.destroy();
  } finally {
    server.close();
  }
}

/**
 * Resolves with true as soon as the folder exists but is not private, and with false when the server stops. The nodes
 * then use it no more. TLS is no lasting substitute, because they may not accept their own certificate.
 */
export async function becomesUnsafe(folder: string, clock: Clock, stopping: AbortSignal): Promise<boolean> {
  while (!stopping.aborted) {
    // In this order, a folder that is deleted, or that a node makes again, does not look like a foreign one.
    if (!isPrivateFolder(folder) && existsSync(folder) && !isPrivateFolder(folder)) return true;
    await clock.sleep(CHECK_EVERY_MS, stopping).catch(() => undefined);
  }
  return false;
}

/** Whoever can do that could swap the folder between its check and a connection. */
function mayOthersRenameIn(parent: string): boolean {
  const { mode, uid } = statSync(parent);
  const isOwnerTrusted = uid === 0 || uid === process.geteuid?.();
  return !isOwnerTrusted || ((mode & WRITABLE_BY_OTHERS) !== 0 && (mode & STICKY) === 0);
}
