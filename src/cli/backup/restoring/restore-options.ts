import type { Cask } from "../../../client/cask-on-node.ts";
import type { Clock } from "../../../core/async/clock.ts";
import type { Target } from "../targets/target.ts";

/**
 * The option of the CLI that messages name, wherever a restore leaves out or keeps access that differs from the
 * state's.
 */
export const ROLLBACK_OPTION = "--rollback-access";

export interface RestoreOptions {
  readonly cask: Cask;
  readonly target: Target;
  /** The beginning of the name of a snapshot. Default: see `findSnapshot`. */
  readonly snapshot?: string | undefined;
  /** Restore the last state that was saved by this time. */
  readonly atMs?: number | undefined;
  /** Restore only objects whose `bucket/key` begins with this text. Without a slash, it names a bucket or a blob. */
  readonly place?: string | undefined;
  /** Restore only the one object whose `bucket/key` equals the given text. */
  readonly exact?: boolean | undefined;
  /** Makes it a dry run: nothing is stored, and this is called instead. */
  readonly onPlanned?: ((what: string) => Promise<void>) | undefined;
  /** Replace newer objects and settings in the cluster. */
  readonly replace?: boolean | undefined;
  /** Restore objects that would expire at once, as if they were uploaded now. */
  readonly expired?: boolean | undefined;
  /** Restore lost access keys too. This is optional because one may have been removed since the backup. */
  readonly keys?: boolean | undefined;
  /** Give the cluster exactly the access of the state: its keys, policies, access settings of buckets, and ACLs. */
  readonly rollbackAccess?: boolean | undefined;
  /** Called for what is left out on purpose. */
  readonly onNote?: (text: string) => void;
  readonly bytesPerSecond: number;
  readonly clock?: Clock;
  readonly onProgress?: (bytes: number) => void;
  /** Called for each object or blob that could not be restored. */
  readonly onProblem: (problem: string) => void;
}
