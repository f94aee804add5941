import { readdirSync, statSync } from "node:fs";
import path from "node:path";
import { CaskError, systemCode } from "../core/errors.ts";

/**
 * A refusal to start that may pass without anybody's help, because a drive, an address or another process is late. A
 * service manager gives up on invalid settings, and must not give up on this. So the process ends with another exit
 * code.
 */
export class TransientRefusal extends CaskError {
  constructor(message: string) {
    super("BAD_CONFIG", message);
  }
}

export function cannotStartYet(why: string): TransientRefusal {
  return new TransientRefusal(`cask cannot start: ${why}`);
}

/**
 * Whether a folder, or that of a file, is missing or empty, as it is before its mount. Among other files, a missing one
 * is a typo.
 */
export function mayBeUnmounted(fileOrFolder: string): boolean {
  try {
    const isFolder = statSync(fileOrFolder, { throwIfNoEntry: false })?.isDirectory();
    return readdirSync(isFolder ? fileOrFolder : path.dirname(fileOrFolder)).length === 0;
  } catch (error) {
    return systemCode(error) !== "EACCES" && systemCode(error) !== "ENOTDIR";
  }
}
