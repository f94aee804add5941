import { CaskError, messageOf, systemCode } from "../../../core/errors.ts";

const NO_SPACE_CODES = new Set(["ENOSPC", "EDQUOT"]);
/** The fault concerns this one file; reading it again does not help. */
const UNREADABLE_CODES = new Set(["EIO", "EUCLEAN", "EBADMSG"]);
const ABSENT_CODES = new Set(["ENOENT", "ENOTDIR"]);

/** Converts a system error to NO_SPACE or STORAGE_FAILED. */
export function storageFailure(error: unknown, doing: string): CaskError {
  if (error instanceof CaskError) return error;
  const detail = messageOf(error);
  if (isNoSpace(error)) return new CaskError("NO_SPACE", `no space left while ${doing}: ${detail}`, error);
  return new CaskError("STORAGE_FAILED", `storage failed while ${doing}: ${detail}`, error);
}

export function isNoSpace(error: unknown): boolean {
  return NO_SPACE_CODES.has(systemCode(error) ?? "");
}

/** True if nothing exists at the path. The folder itself may be missing. */
export function isAbsent(error: unknown): boolean {
  return ABSENT_CODES.has(systemCode(error) ?? "");
}

export function isUnreadable(error: unknown): boolean {
  return UNREADABLE_CODES.has(systemCode(rootCause(error)) ?? "");
}

function rootCause(error: unknown): unknown {
  return error instanceof CaskError && error.cause !== undefined ? rootCause(error.cause) : error;
}

/** Unless the same file returns, only a start can read what is at the path. */
export function needsRestart(path: string): CaskError {
  return new CaskError(
    "STORAGE_FAILED",
    `${path} was deleted or replaced while the node was running: restart the node, or mount its drive if that is detached`,
  );
}
