/** What a node and its backup process tell each other, and what `/status/` shows of their work. */

import type { BackupSetting } from "../../config/backup-setting.ts";
import { formatBytes, formatCount } from "../../core/format.ts";

/** Outlasts the backup process, so that a restart does not end the warning about pruning. */
export interface PruningState {
  /** When pruning last succeeded, or had nothing to do. */
  readonly succeededMs: number;
  /** Why the last attempt has not succeeded, or null if it has. */
  readonly obstacle: string | null;
}

/** Asks the backup process for one round. */
export interface RoundRequest {
  readonly setting: BackupSetting;
  /** CASK_BACKUP_PASSWORD. */
  readonly password: string | undefined;
  /** CASK_SSL_CA. Each round reads it, because its certificates may be renewed. */
  readonly authoritiesPath?: string | undefined;
  /** The node's port for this process, and the token that it demands. */
  readonly source: { readonly url: string; readonly token: string };
  /** Whether the target is known never to have held this cluster's backup. Only then may an empty target be filled. */
  readonly isNewTarget: boolean;
  /** From the last `RoundResult`, on whichever node. */
  readonly pruning?: PruningState | undefined;
}

/** The result of a round that found or made a snapshot of this cluster. */
export interface RoundResult {
  /**
   * All objects, settings and users that were acknowledged before this time can be restored. Null: not all were saved.
   */
  readonly savedUntilMs: number | null;
  /** The same for blobs stored by hash. Null: this process does not know yet. */
  readonly blobsSavedUntilMs: number | null;
  /** The time of the newest snapshot that is not partial, or null if there is none. */
  readonly snapshotMs: number | null;
  /** What needs the operator's attention. Another node would do no better. */
  readonly problem: string | null;
  /**
   * Whether `problem` reports that the cluster lacks much of what the backup has, or that a second cluster has written
   * to it.
   */
  readonly hasLoss?: boolean;
  readonly pruning?: PruningState | undefined;
}

/** What a round has still to send, at most. A blob counts toward `bytes` only once its transfer has begun. */
export interface Unsent {
  readonly bytes: number;
  readonly blobs: number;
}

export type RunnerMessage =
  | { readonly kind: "unsent"; readonly unsent: Unsent }
  | { readonly kind: "finished"; readonly result: RoundResult }
  | { readonly kind: "failed"; readonly error: string }
  | { readonly kind: "note"; readonly text: string }
  /** The target has accepted a file, so the round is not stuck. */
  | { readonly kind: "progress" };

/** `continuous_backup` in `GET /status/`. */
export interface ContinuousBackupStatus {
  readonly target: string;
  /** Whether the target is encrypted with a password. It is null if that is unknown. */
  readonly encrypted?: boolean | null;
  /** The URL of the node that runs the backup. */
  readonly runner: string | null;
  readonly saved_until: string | null;
  /** The age of `saved_until`. Before the first success, the time since the backup was set up. */
  readonly lag_seconds: number;
  readonly blobs_saved_until: string | null;
  readonly blobs_lag_seconds: number;
  readonly unsent_bytes: number;
  readonly unsent_blobs: number;
  readonly overdue: boolean;
  /** Only present while events and the SQL index wait after a restore or a change of the secret. See `BackupHold`. */
  readonly held?: true;
  /** Only present while the cluster has shrunk, its disks were rolled back, or a second writer is reported. */
  readonly shrunk?: true;
  /** Only present if the target is a folder that was on the device of this node's data at its start. */
  readonly same_device?: true;
  readonly error: string | null;
}

/** Returns a text such as "up to 3 MiB left to send", or null if nothing is. */
export function describeUnsent({ unsent_bytes: bytes, unsent_blobs: blobs }: ContinuousBackupStatus): string | null {
  // The size of a blob is unknown until its transfer begins.
  if (blobs > 0) return `${formatCount(blobs, "blob")} left to send`;
  return bytes > 0 ? `up to ${formatBytes(bytes)} left to send` : null;
}

/** Follows "saved until", which must not read as if the data would survive the failure of its disk. */
export function describeDevice({ same_device: isSame }: ContinuousBackupStatus): string {
  return isSame ? ", but only on the same device as the data" : "";
}

/** Says it in each case, because a shell or Compose can turn a mistyped password into an empty one without an error. */
export function describeEncryption({ encrypted }: { readonly encrypted?: boolean | null | undefined }): string {
  if (encrypted === undefined || encrypted === null) return "encryption unknown";
  return encrypted ? "encrypted" : "not encrypted";
}
