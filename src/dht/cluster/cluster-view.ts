import { hash } from "node:crypto";
import type { Key } from "../../core/key.ts";
import { isShortOf, type ReplicaPurpose, type Shortage } from "../../core/space-policy.ts";
import type { Peer } from "../peer/peer.ts";
import { ALL_NODES } from "../peer/protocol.ts";
import { spreadReplicas } from "../placement/failure-domains.ts";
import type { Placement } from "../placement/placement.ts";

/**
 * One node in a view. `live`: on the ring (alive or suspect). Others are remembered, because they
 * may hold replicas. `awaited`: down for less than CASK_REPAIR_GRACE, so its blobs are not copied
 * elsewhere yet. `draining`: its replicas are served, but do not count. `unaware`: its disk was
 * replaced and it has not acknowledged that yet, so "absent" from it means "unknown".
 */
export interface ViewNode {
  readonly uuid: string;
  readonly baseUrl: string;
  /** The node's version of cask. Empty if it is unknown until the node responds. */
  readonly version: string;
  /** Empty if it has none. */
  readonly zone: string;
  readonly machine?: string | undefined;
  readonly peer: Peer;
  readonly writeable: boolean;
  readonly shortage?: Shortage | undefined;
  readonly live: boolean;
  readonly suspect: boolean;
  readonly awaited: boolean;
  readonly draining: boolean;
  readonly unaware: boolean;
  /** The volume that it had when it was last complete, or "" if unknown. */
  readonly knownStore: string;
}

/** Whether a node says that it takes replicas for this purpose. It checks its space again when one arrives. */
export function accepts(node: ViewNode, purpose: ReplicaPurpose): boolean {
  if (isShortOf(purpose, node.shortage)) return false;
  return node.writeable || (node.shortage === "upload" && !node.draining);
}

export interface ClusterViewOptions {
  readonly self: string;
  readonly nodes: readonly ViewNode[];
  readonly placement: Placement;
  readonly repairPlacement: Placement;
  readonly replication: number;
  /** Replicas that must be durable before an upload succeeds. */
  readonly writeQuorum: number;
  /** Every acknowledged blob has at least this many replicas, whichever member acknowledged it. */
  readonly leastReplicas: number;
  /** CASK_MAX_REPLICATION, on which all nodes must agree. */
  readonly maxReplication: number;
  /** This node deletes its replica if so many nodes ahead of it have one. By default `maxReplication`. */
  readonly keptReplicas?: number | undefined;
  /** Every node holds every blob (CASK_REPLICATION=all). */
  readonly isEverywhere?: boolean;
  readonly ringDigest: string;
  /** Since when the ring and the settings of its nodes are unchanged (monotonic clock). */
  readonly stableSinceMs: number;
  /** Problems that an operator must correct. Nothing is trimmed while there are any. */
  readonly disagreements: readonly string[];
  /** False while the node has neighbors and has met none of them. */
  readonly joined: boolean;
}

const MEMBERS_DIGEST_CHARS = 16;

/** The cluster at one moment. Each change creates a new view; a request keeps the one it has. */
export type ClusterView = Readonly<ReturnType<typeof clusterView>>;

export function clusterView({ placement, repairPlacement, ...facts }: ClusterViewOptions) {
  const byUuid = new Map(facts.nodes.map((node) => [node.uuid, node]));
  const nodesOf = (uuids: readonly string[]) => uuids.map((uuid) => byUuid.get(uuid) as ViewNode);
  const order = (key: Key) => nodesOf(placement.order(key));
  let digest: string | undefined;
  return {
    ...facts,
    keptReplicas: facts.keptReplicas ?? facts.maxReplication,
    ownNode: byUuid.get(facts.self) as ViewNode,
    order,
    /** Nodes that accept uploads, in preference order, with suspects last. */
    writeOrder(key: Key): ViewNode[] {
      const writeable = spreadReplicas(order(key), (node) => node.writeable).chosen;
      return [...writeable.filter((node) => !node.suspect), ...writeable.filter((node) => node.suspect)];
    },
    isOwner(key: Key): boolean {
      const owners = spreadReplicas(order(key), (node) => node.writeable, facts.replication).chosen;
      return owners.some((node) => node.uuid === facts.self);
    },
    /** Like `order`, but a node that is down keeps its position until CASK_REPAIR_GRACE has passed. */
    repairOrder: (key: Key) => nodesOf(repairPlacement.order(key)),
    repairSegments: () => repairPlacement.segments(),
    node: (uuid: string) => byUuid.get(uuid),
    /** Equal on nodes that know the same members, dead or alive. */
    get membersDigest(): string {
      digest ??= hash("sha1", [...byUuid.keys()].sort().join("\n")).slice(0, MEMBERS_DIGEST_CHARS);
      return digest;
    },
  };
}

/**
 * As configured. Without `replication` it is 3, or 1 for a node that has no neighbors and never met
 * another node. ALL_NODES: every node holds every blob.
 */
export interface ReplicationSettings {
  readonly replication: number | undefined;
  readonly maxReplication: number | undefined;
  /** Default: all replicas. */
  readonly writeQuorum?: number | undefined;
}

const DEFAULT_REPLICATION = 3;

/** Returns the numbers of replicas with their defaults. */
export function replicasOf(settings: ReplicationSettings, isAlone: boolean) {
  const replication = settings.replication ?? (isAlone ? 1 : DEFAULT_REPLICATION);
  const maxReplication = settings.maxReplication ?? Math.min(replication + 1, ALL_NODES);
  return { replication, maxReplication };
}
