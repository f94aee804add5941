import { existsSync, mkdtempSync, statSync } from "node:fs";
import { tmpdir } from "node:os";
import path from "node:path";
import type { Clock } from "../core/async/clock.ts";
import { isPrivateFolder } from "../peer/drive-sockets.ts";

/** The path of a Unix domain socket has at most 103 bytes on macOS. This leaves room for the folder and the socket. */
const PARENT_MAX_BYTES = 70;

const CHECK_EVERY_MS = 1_000;

const WRITABLE_BY_OTHERS = 0o022;
const STICKY = 0o1000;

/**
 * Makes the private folder of `DriveSockets`, or returns undefined if there is no place for it. It does not belong on a
 * drive, because a node would hang together with that drive whenever it connects. Even a container with a read-only
 * file system has /dev/shm.
 */
export function makeSocketFolder(parents: readonly string[] = ["/dev/shm", tmpdir(), "/tmp"]): string | undefined {
  for (const parent of parents) {
    try {
      if (Buffer.byteLength(parent) > PARENT_MAX_BYTES || mayOthersRenameIn(parent)) continue;
      return mkdtempSync(path.join(parent, "cask-drives-"));
    } catch (_missingOrReadOnly) {
      // The next place may do.
    }
  }
  return undefined;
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
