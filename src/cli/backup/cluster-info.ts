import type { ClusterState, EncryptedBackup } from "../../api/schemas/backup.ts";
import { pathTo } from "../../api/schemas/routes.ts";
import type { Cask } from "../../client/cask-on-node.ts";
import type { Clock } from "../../core/async/clock.ts";
import { CaskError } from "../../core/errors.ts";
import { OLDEST_SUPPORTED_VERSION } from "../../core/supported-versions.ts";
import type { Removals } from "../../model/iam/iam-records.ts";
import type { Vector } from "../../model/metadata/protocol/replication-protocol.ts";

export interface ClusterInfo {
  /** A clock with the cluster's time of day, because this machine's may be wrong. */
  readonly clock: Clock;
  /** The ids of the cluster's volumes. */
  readonly volumes: readonly string[];
  /** Changes with each snapshot of the cluster. It is undefined while a backup runs. */
  readonly backupsEnded: string | undefined;
  readonly encryptedBackup: EncryptedBackup | undefined;
  readonly hasWebIdentities: boolean;
  /** See `BackupHold`. */
  readonly canHold?: boolean | undefined;
}

/** Rejects with NOT_BUILT if the node is too old for this command. */
export async function fetchClusterInfo(cask: Cask, own: Clock): Promise<ClusterInfo> {
  const {
    time_ms: timeMs,
    volumes,
    backups_ended: backupsEnded,
    encrypted_target: encryptedTarget,
    has_seen_key: hasSeenKey = false,
    has_web_identities: hasWebIdentities,
    can_hold: canHold,
  } = await cask.requests.json<ClusterState>(pathTo("backup-state"));
  // The answer names no version, but every supported release sends this field, and no earlier one.
  if (hasWebIdentities === undefined) {
    const advice = "upgrade all nodes, or use the cask command of their version";
    throw new CaskError("NOT_BUILT", `the node is older than cask ${OLDEST_SUPPORTED_VERSION}: ${advice}`);
  }
  const offsetMs = timeMs - own.wallMs();
  const clock: Clock = {
    wallMs: () => own.wallMs() + offsetMs,
    nowMs: () => own.nowMs(),
    sleep: (ms, signal) => own.sleep(ms, signal),
    timer: (ms, then) => own.timer(ms, then),
  };
  const encryptedBackup = encryptedTarget === undefined ? undefined : { target: encryptedTarget, hasSeenKey };
  return { clock, volumes, backupsEnded, encryptedBackup, hasWebIdentities, canHold };
}

/** Returns undefined if the node is too old to tell. Rejects with DONT_KNOW if too few nodes respond. */
export async function fetchRemovals(cask: Cask): Promise<Removals | undefined> {
  const state = await cask.requests.json<ClusterState>(`${pathTo("backup-state")}?removals`);
  return state.removals;
}

/** Whether the cluster has all changes up to a position. Rejects with DONT_KNOW if too few nodes respond. */
export async function hasPosition(cask: Cask, position: Vector): Promise<boolean> {
  const query = `?position=${encodeURIComponent(JSON.stringify(position))}`;
  const state = await cask.requests.json<ClusterState>(pathTo("backup-state") + query);
  if (state.has_position === undefined) throw new CaskError("DONT_KNOW", "the node did not compare the position");
  return state.has_position;
}
