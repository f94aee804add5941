import { CaskError } from "../../../core/errors.ts";

/** The target has refused a write for lack of space, or because of a quota. */
export class TargetFull extends CaskError {
  constructor(message: string, cause?: unknown) {
    super("STORAGE_FAILED", message, cause);
  }
}

export function isTargetFull(error: unknown): error is TargetFull {
  return error instanceof TargetFull;
}

/** Adds what helps to the error of a full target, and returns any other error as it is. */
export function withAdviceIfFull(error: unknown, keepOption: "keep=" | "--keep"): unknown {
  if (!isTargetFull(error)) return error;
  const advice =
    "Raise the target's quota or free some space there, because even pruning must write a lock file. " +
    `Then shorten ${keepOption} to prune more. Don't delete files of the backup by hand`;
  return new CaskError("STORAGE_FAILED", `${error.message.replace(/\.$/, "")}. ${advice}`, error);
}
