import { accessSync, constants } from "node:fs";
import { DatabaseSync } from "node:sqlite";
import { CaskError, messageOf } from "../../../core/errors.ts";
import { lockAdviceFor } from "../../../core/system/network-share.ts";

const SQLITE_BUSY = 5;

export interface HeldLock {
  release(): void;
}

/** Locks a data folder by a file in it. Throws ROOT_IN_USE or BAD_ROOT. */
export type TakeLock = (file: string, root: string) => HeldLock;

/**
 * An endless SQLite transaction, which the kernel ends with the process: Node.js has no flock.
 * A process id in a file may belong to another process or container after a crash. Another part of this process can't
 * take the lock either, and must not open the file: closing any descriptor of it releases the lock.
 */
export const lockFolder: TakeLock = (file, root) => {
  let database: DatabaseSync | undefined;
  const release = () => {
    if (database?.isOpen) database.close();
  };
  try {
    database = new DatabaseSync(file);
    database.exec("PRAGMA journal_mode=MEMORY"); // needs no second file and works on a full disk
    database.exec("BEGIN EXCLUSIVE");
    // SQLite pretends to lock read-only files. Closing a descriptor would release the lock.
    accessSync(file, constants.W_OK);
    return { release };
  } catch (error) {
    release();
    throw refusal(error, file, root);
  }
};

function refusal(error: unknown, file: string, root: string): CaskError {
  if (typeof error === "object" && error !== null && "errcode" in error && error.errcode === SQLITE_BUSY) {
    return new CaskError(
      "ROOT_IN_USE",
      `another process uses the data folder ${root}: stop it, or set another folder for this node${lockAdviceFor(root)}`,
      error,
    );
  }
  const detail = messageOf(error);
  return new CaskError(
    "BAD_ROOT",
    `cannot lock the data folder ${root} (${file}: ${detail}): the process must be able to ` +
      "write to it, and its disk must support locks",
    error,
  );
}
