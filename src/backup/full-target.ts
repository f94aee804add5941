import { CaskError, hasCode } from "../core/errors.ts";

/** How file systems and S3 servers say that they are full. They have no common code for it. */
const FULL_TARGET =
  /ENOSPC|EDQUOT|system error -122|StorageFull|InsufficientStorage|quota ?(exceeded|is reached)|cap exceeded|status 507|is full/i;

export function isTargetFull(error: unknown): error is CaskError {
  return hasCode(error, "STORAGE_FAILED") && FULL_TARGET.test(error.message);
}

/** Adds what helps to the error of a full target, and returns any other error as it is. */
export function withAdviceIfFull(error: unknown, keepOption: "keep=" | "--keep"): unknown {
  if (!isTargetFull(error)) return error;
  const advice =
    "Raise the target's quota or free some space there, because even pruning must write a lock file. " +
    `Then shorten ${keepOption} to prune more. Don't delete files of the backup by hand`;
  return new CaskError("STORAGE_FAILED", `${error.message.replace(/\.$/, "")}. ${advice}`, error);
}
