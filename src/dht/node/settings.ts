import type { AccessKey } from "../../core/access-key.ts";
import type { NeighborAddress } from "../cluster/neighbor-address.ts";
import type { GossipOptions } from "../gossip/gossip.ts";
import type { OwnEndpointOptions } from "../gossip/own-endpoint.ts";
import type { RepairSettings } from "../repair/anti-entropy.ts";

/** The settings that a reload can change. */
export interface Secrets {
  readonly CASK_CLUSTER_SECRET?: string | undefined;
  readonly CASK_CLUSTER_SECRET_OLD?: string | undefined;
  /** Nodes only compare these with each other. */
  readonly CASK_ACCESS_KEYS: readonly AccessKey[];
}

/** The rows of `config/settings.ts` that the blob cluster reads. Times are in milliseconds, and sizes in bytes. */
export interface DhtSettings extends Secrets, RepairSettings {
  readonly CASK_UUID?: string | undefined;
  readonly CASK_BASE_URL: string;
  readonly CASK_HOST: string;
  readonly CASK_STATE_DIR: string;
  readonly CASK_NEIGHBORS: readonly NeighborAddress[];
  readonly CASK_GOSSIP_PORT: number | "off";
  readonly CASK_GOSSIP_ADVERTISE?: OwnEndpointOptions["advertise"];
  readonly CASK_GOSSIP_ENCRYPTION: GossipOptions["encryption"];
  readonly CASK_GOSSIP_PROFILE: GossipOptions["profile"];
  readonly CASK_HEARTBEAT_INTERVAL: number;
  readonly CASK_PLACEMENT: "ring" | "table";
  readonly CASK_VNODES: number;
  readonly CASK_ZONE?: string | undefined;
  readonly CASK_REPLICATION?: number | undefined;
  readonly CASK_MAX_REPLICATION?: number | undefined;
  readonly CASK_WRITE_QUORUM?: number | undefined;
  /** With "majority", an object needs replicas in two zones. */
  readonly CASK_NAMES_QUORUM: string;
  readonly CASK_REPAIR_GRACE: number;
  readonly CASK_WRITEABLE: boolean;
  readonly CASK_KEEP_FREE: number;
  readonly CASK_MAX_UPLOAD_SIZE: number;
  readonly CASK_CACHE_BYTES: number;
}

/** The secrets that this node accepts. It uses the first one. */
export function secretsOf(settings: Omit<Secrets, "CASK_ACCESS_KEYS">): string[] {
  return [settings.CASK_CLUSTER_SECRET, settings.CASK_CLUSTER_SECRET_OLD].filter((secret) => secret !== undefined);
}
