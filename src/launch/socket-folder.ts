import { mkdtempSync, statSync } from "node:fs";
import { tmpdir } from "node:os";
import path from "node:path";

/** The path of a Unix domain socket has at most 103 bytes on macOS. This leaves room for the folder and the socket. */
const PARENT_MAX_BYTES = 70;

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

/** Whoever can do that could swap the folder between its check and a connection. */
function mayOthersRenameIn(parent: string): boolean {
  const { mode, uid } = statSync(parent);
  const isOwnerTrusted = uid === 0 || uid === process.geteuid?.();
  return !isOwnerTrusted || ((mode & WRITABLE_BY_OTHERS) !== 0 && (mode & STICKY) === 0);
}
