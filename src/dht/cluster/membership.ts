import { CaskError } from "../../core/errors.ts";
import { MEMBERS_MAX_COUNT } from "../../core/limits.ts";
import { type Neighbor, type NodeInfo, parseNodeInfo, type RemovalRecords } from "../peer/protocol.ts";
import { isFormerAddress } from "./former-addresses.ts";
import { RemovalLog } from "./removal-log.ts";

export type MemberState = "alive" | "suspect" | "dead" | "left";

/** Another node as gossip sees it. Times are monotonic milliseconds of this process. */
export interface Member {
  readonly nodeInfo: NodeInfo;
  readonly state: MemberState;
  readonly stateSinceMs: number;
  /** True once gossip has reported the member to this process. */
  readonly isMet: boolean;
  /** After a replaced disk the former volume, until the member has acknowledged that. */
  readonly knownStore: string;
}

export interface KnownMember {
  readonly uuid: string;
  readonly baseUrl: string;
  readonly store: string;
  readonly points: number;
  readonly zone: string;
  readonly replication: number;
  /** An acknowledged blob that it may hold has at least this many replicas. */
  readonly leastReplicas: number;
  /** See `digestKeys`. Missing if the member does not report it. */
  readonly accessKeys?: string;
  /** The member's version of cask. Missing in files of version 0.1. */
  readonly version?: string;
  /** See `NodeInfo`. */
  readonly givesProof?: boolean;
  readonly drained?: boolean;
  readonly spread?: number;
  /** See `Neighbor`. */
  readonly machine?: string | undefined;
  readonly mountDepth?: number | undefined;
  readonly bindDepth?: number | undefined;
}

export interface MembershipChange {
  readonly uuid: string;
  readonly baseUrl: string;
  readonly from: MemberState | "unknown";
  readonly to: MemberState;
}

/** All members that were ever in the cluster: "dead" after a start, until gossip reports them. */
export class Membership {
  private readonly table = new Map<string, Member>();
  readonly removals: RemovalLog;
  /** Raised with each change that affects the view of the cluster. */
  version = 0;

  constructor(
    known: readonly KnownMember[],
    nowMs: number,
    forgotten: readonly string[] = [],
    records?: RemovalRecords,
  ) {
    this.removals = new RemovalLog(forgotten, records);
    for (const member of known) {
      if (this.hasForgotten(member.uuid)) this.removals.noteAlive(member.uuid, 0); // it came back
      const { baseUrl: base_url, leastReplicas: write_quorum, accessKeys: access_keys = "", ...same } = member;
      const renamed = { mount_depth: same.mountDepth, bind_depth: same.bindDepth, gives_proof: same.givesProof };
      this.table.set(member.uuid, notMet({ ...same, ...renamed, base_url, write_quorum, access_keys }, nowMs));
    }
  }

  get(uuid: string): Member | undefined {
    return this.table.get(uuid);
  }

  all(): Member[] {
    return [...this.table.values()];
  }

  known(): KnownMember[] {
    return this.all().map(knownMember);
  }

  forgotten(): string[] {
    return this.removals.uuids;
  }

  hasForgotten(uuid: string): boolean {
    return this.removals.isRemoved(uuid);
  }

  /** Returns what `known` will contain after `observed`. */
  knownOnceObserved(nodeInfo: NodeInfo): KnownMember {
    const before = this.table.get(nodeInfo.uuid);
    this.refuseBeyondBound(nodeInfo.uuid);
    return knownMember({ nodeInfo, knownStore: knownStoreAfter(before, nodeInfo) });
  }

  observed(nodeInfo: NodeInfo, state: MemberState, nowMs: number): MembershipChange | null {
    this.refuseBeyondBound(nodeInfo.uuid);
    const before = this.table.get(nodeInfo.uuid);
    this.removals.noteAlive(nodeInfo.uuid, nodeInfo.started_ms);
    const changed = before?.state !== state;
    if (changed || viewedPart(before.nodeInfo) !== viewedPart(nodeInfo)) this.version++;
    this.table.set(nodeInfo.uuid, {
      nodeInfo,
      knownStore: knownStoreAfter(before, nodeInfo),
      state,
      isMet: true,
      stateSinceMs: changed ? nowMs : before.stateSinceMs,
    });
    if (!changed) return null;
    const from = before?.isMet ? before.state : "unknown";
    return { uuid: nodeInfo.uuid, baseUrl: nodeInfo.base_url, from, to: state };
  }

  /**
   * Returns whether the member or its address was new. It counts as dead until gossip reports it. A member that has
   * answered itself has also said whether it has access keys, which counts even if gossip never reports it.
   */
  heardOf(neighbor: Neighbor & Partial<Pick<NodeInfo, "access_keys">>, nowMs: number): boolean {
    const { uuid, base_url, store, replication, machine, mount_depth, bind_depth, access_keys = "" } = neighbor;
    const known = this.table.get(uuid);
    if (known) return this.learnAddress(known, base_url);
    if (this.hasForgotten(uuid)) return false;
    this.refuseBeyondBound(uuid);
    const heard = { uuid, base_url, store, replication, machine, mount_depth, bind_depth, access_keys };
    this.table.set(uuid, notMet(heard, nowMs));
    this.version++;
    return true;
  }

  private learnAddress(member: Member, base_url: string): boolean {
    if (!isFormerAddress(member.nodeInfo.base_url) || isFormerAddress(base_url)) return false;
    this.table.set(member.nodeInfo.uuid, { ...member, nodeInfo: { ...member.nodeInfo, base_url } });
    this.version++;
    return true;
  }

  /** Returns whether the member was known. The UUID is remembered as removed in any case. */
  forget(uuid: string, wallMs = 0): boolean {
    this.version++;
    this.removals.remove(uuid, wallMs);
    return this.table.delete(uuid);
  }

  private refuseBeyondBound(uuid: string): void {
    if (this.table.has(uuid) || this.table.size < MEMBERS_MAX_COUNT) return;
    throw new CaskError("OVERLOADED", `cannot add ${uuid}: there are ${MEMBERS_MAX_COUNT} members already`);
  }
}

export function isLive({ state }: Pick<Member, "state">): boolean {
  return state === "alive" || state === "suspect";
}

/** A process keeps its start nonce for its whole life. */
export function isSameProcess(a: NodeInfo, b: NodeInfo): boolean {
  return a.start_nonce === b.start_nonce;
}

function notMet(known: Partial<NodeInfo>, nowMs: number): Member {
  // An omitted `version` would be parsed as that of a Go node, so it is set to "", which means unknown.
  const nodeInfo = parseNodeInfo({
    version: "",
    joined: false,
    draining: known.drained,
    max_replication: known.replication,
    ...known,
  });
  return { nodeInfo, state: "dead", isMet: false, stateSinceMs: nowMs, knownStore: nodeInfo.store };
}

/** The known volume changes only after the node has acknowledged that its disk was replaced. */
function knownStoreAfter(before: Member | undefined, { store, incomplete }: NodeInfo): string {
  return before && before.knownStore !== "" && !incomplete ? before.knownStore : store;
}

export function knownMember({ nodeInfo: a, knownStore }: Pick<Member, "nodeInfo" | "knownStore">): KnownMember {
  const { uuid, base_url: baseUrl, points, zone, replication, access_keys: accessKeys, version } = a;
  const more = {
    ...(accessKeys === "" ? {} : { accessKeys }),
    ...(/^\d/.test(version) ? { version } : {}),
    ...(a.gives_proof && { givesProof: true }),
    ...(a.drained && { drained: true }),
    ...(a.spread && { spread: a.spread }),
    ...(a.machine && { machine: a.machine, mountDepth: a.mount_depth, bindDepth: a.bind_depth }),
  };
  return { uuid, baseUrl, store: knownStore, points, zone, replication, leastReplicas: leastReplicasOf(a), ...more };
}

/** Includes the uploads that the member acknowledges now. */
export function leastReplicasOf(nodeInfo: NodeInfo): number {
  return Math.min(nodeInfo.least_replicas, nodeInfo.write_quorum);
}

/** True if the member's disk was replaced and it has not acknowledged that. */
export function isUnawareOfNewDisk({ nodeInfo, knownStore }: Pick<Member, "nodeInfo" | "knownStore">): boolean {
  return knownStore !== "" && nodeInfo.store !== knownStore && !nodeInfo.incomplete;
}

function viewedPart(a: NodeInfo): string {
  return [
    a.base_url,
    a.version,
    a.start_nonce,
    a.store,
    a.writeable,
    a.shortage,
    a.points,
    a.zone,
    a.machine,
    a.placement === "",
    a.access_keys,
    a.replication,
    a.max_replication,
    leastReplicasOf(a),
    a.draining,
    a.incomplete,
  ].join(" ");
}
