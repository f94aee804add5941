import type { BlobTotals } from "../../dht/peer/sample-protocol.ts";
import type { Remains } from "../../model/metadata/store/versions/erasure.ts";
import type { PurgeStatus } from "../../model/objects/gc/erasure.ts";
import type { ContinuousBackupStatus } from "./continuous-backup.ts";
import type { ReportedNotice } from "./overview.ts";

export interface ListedNode {
  readonly uuid: string;
  readonly base_url: string;
  readonly version: string;
  readonly zone: string | null;
  readonly free_bytes: number | null;
}

/** The part of `GET /status/` that the CLI reads. */
export interface NodeStatus {
  readonly node: ListedNode;
  readonly members: ReadonlyArray<ListedNode & { readonly state: string; readonly draining?: boolean }>;
  readonly names?: {
    readonly encryption_keys?: ReadonlyArray<{
      readonly id: string;
      readonly versions: number;
      readonly for_new_files: boolean;
    }>;
  };
  readonly last_backup?: { readonly age_seconds: number; readonly encrypted?: boolean | undefined } | null;
  readonly purge?: PurgeStatus;
  readonly unerased?: readonly (Remains & { readonly node: string })[];
  readonly continuous_backup?: ContinuousBackupStatus | null;
  readonly repair: { readonly drain: { readonly state: string; readonly text: string } };
}

/** The response of `GET /status/?notices`. Each notice names the `nodes` that report it. */
export interface StatusOfAll extends NodeStatus {
  readonly notices: ReadonlyArray<ReportedNotice & { readonly nodes: readonly string[] }>;
  /** What the failure of each zone would do. */
  readonly outlook: readonly string[];
  /**
   * Why no node should stop now. With `&waited_ms=N`, it is empty only after all nodes have audited their storage
   * within the last N milliseconds, and compared the replicas that they had before. It ignores later uploads.
   */
  readonly recovering: readonly string[];
  readonly machines: readonly ListedMachine[];
  /** The cluster's space usage. It is missing while the node fetches the metadata. */
  readonly space?: ClusterSpace | undefined;
  /** The standalone blobs, or null if they could not be counted. */
  readonly blobs: BlobTotals | null;
  readonly scrubs: readonly ListedScrub[];
}

/** When a node has last read all of its replicas, and when it does so next. Null: unknown. */
export interface ListedScrub {
  readonly uuid: string;
  /** The time since its last complete pass began. */
  readonly last_pass_age_seconds: number | null;
  /** Negative from when the next pass is due until it is complete. */
  readonly due_seconds: number | null;
}

/** Where the space of a cluster is. */
export interface ClusterSpace {
  /** The size of current objects, without replicas. */
  readonly current_bytes: number;
  /** The size of noncurrent versions, and deleted or overwritten objects that are still kept, without replicas. */
  readonly history_bytes: number;
  /** The estimated size of the replicas beyond CASK_REPLICATION. */
  readonly extra_replica_bytes: number;
  /** Deleted data on all nodes that compaction has not freed yet. */
  readonly reclaimable_bytes: number;
  /** Some blobs need another replica, for which no node has room. */
  readonly repair_waits: boolean;
  /**
   * The estimated size of the replicas that would find no room after the worst loss of one machine, or null if it is
   * unknown.
   */
  readonly shortfall_bytes: number | null;
}

/** A machine, and what would happen without it. */
export interface ListedMachine {
  readonly id: string;
  readonly nodes: readonly string[];
  readonly urls: readonly string[];
  readonly may_stop: boolean;
  readonly may_lose_data: boolean;
  readonly effect: string;
}

/** The response of `POST /retire/`. `waiting`: it is not known yet whether some nodes of the machine run. */
export interface Retirement {
  readonly machine: string;
  readonly state: "waiting" | "draining" | "done";
  readonly text: string;
  readonly warning?: string | undefined;
}

/** The shell commands that start the nodes of `cask start` again, by base URL. */
export type StartCommands = Readonly<Record<string, string>>;
