/** When a blob has enough replicas to be acknowledged. Uploads, their admission and health all ask here. */

import { countZones, type LocatedNode } from "./failure-domains.ts";

export interface WriteQuorum {
  readonly replicaCount: number;
  readonly zoneCount: number;
}

interface WriteSettings {
  readonly replication: number;
  readonly writeQuorum: number;
  /** The replicas must be in two zones, if the cluster has two and keeps two replicas. */
  readonly needsTwoZones: boolean;
}

/**
 * `staying`: all members that are not draining. Those that are down count, so that an outage does not lower the quorum.
 */
export function writeQuorumOf(staying: readonly LocatedNode[], settings: WriteSettings): WriteQuorum {
  const { replication, writeQuorum, needsTwoZones } = settings;
  return { replicaCount: writeQuorum, zoneCount: needsTwoZones ? Math.min(2, replication, countZones(staying)) : 0 };
}

/** `holders` must have different volumes. */
export function meetsQuorum(holders: readonly LocatedNode[], quorum: WriteQuorum): boolean {
  return holders.length >= quorum.replicaCount && spansEnoughZones(holders, quorum);
}

export function spansEnoughZones(holders: readonly LocatedNode[], { zoneCount }: WriteQuorum): boolean {
  return zoneCount === 0 || countZones(holders) >= zoneCount;
}
