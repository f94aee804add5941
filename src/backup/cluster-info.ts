import type { Cask } from "../client/cask-on-node.ts";
import type { Clock } from "../core/async/clock.ts";
import { hasCode } from "../core/errors.ts";
import type { Vector } from "../peer/replication-protocol.ts";
import type { ClusterState, EncryptedBackup } from "../protocol/backup.ts";
import { pathTo } from "../protocol/routes.ts";

export interface ClusterInfo {
  /** A clock with the cluster's time of day, because this machine's may be wrong. */
  readonly clock: Clock;
  /** The ids of the cluster's volumes. A node of version 0.2 reports none. */
  readonly volumes: readonly string[];
  /** Changes with each snapshot of the cluster. It is undefined while a backup runs, and for nodes up to 0.9. */
  readonly backupsEnded: string | undefined;
  readonly encryptedBackup: EncryptedBackup | undefined;
  /** See `ClusterState`. Undefined if the node is older than 0.10. */
  readonly firstRestoredState: string | null | undefined;
  readonly hasWebIdentities: boolean;
}

export async function fetchClusterInfo(cask: Cask, own: Clock): Promise<ClusterInfo> {
  const {
    time_ms: timeMs = own.wallMs(),
    volumes = [],
    backups_ended: backupsEnded,
    encrypted_target: encryptedTarget,
    has_seen_key: hasSeenKey = false,
    first_restored_state: firstRestoredState,
    has_web_identities: hasWebIdentities = false,
  } = await cask.requests
    .json<Partial<ClusterState>>(pathTo("backup-state"))
    .catch((error: unknown): Partial<ClusterState> => {
      if (hasCode(error, "BAD_METHOD")) return {};
      throw error;
    });
  const offsetMs = timeMs - own.wallMs();
  const clock: Clock = {
    wallMs: () => own.wallMs() + offsetMs,
    nowMs: () => own.nowMs(),
    sleep: (ms, signal) => own.sleep(ms, signal),
    timer: (ms, then) => own.timer(ms, then),
  };
  const encryptedBackup = encryptedTarget === undefined ? undefined : { target: encryptedTarget, hasSeenKey };
  return { clock, volumes, backupsEnded, encryptedBackup, firstRestoredState, hasWebIdentities };
}

/**
 * Whether the cluster has all changes up to a position, or undefined if its nodes are older than 0.6. Rejects with
 * DONT_KNOW if too few nodes respond.
 */
export async function hasPosition(cask: Cask, position: Vector): Promise<boolean | undefined> {
  const query = `?position=${encodeURIComponent(JSON.stringify(position))}`;
  const state = await cask.requests.json<ClusterState>(pathTo("backup-state") + query);
  return state.has_position;
}
