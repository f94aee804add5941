import { TransientRefusal } from "../../config/transient-refusal.ts";

/** `refused`: another live node has the same UUID, or uses the same prefix on S3. */
export const EXIT = { stopped: 0, failed: 1, badConfig: 2, refused: 3 } as const;

/**
 * The exit code after BAD_CONFIG. The units in `deploy/` restart a process unless it ends with `badConfig` or
 * `refused`.
 */
export function exitCodeOfRefusal(error: unknown): number {
  return error instanceof TransientRefusal ? EXIT.failed : EXIT.badConfig;
}
