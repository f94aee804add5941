import { hash } from "node:crypto";
import { withTimeout } from "../../core/async/deadlines.ts";
import { KeyedMutex } from "../../core/async/keyed-mutex.ts";
import { CaskError, messageOf, SPACE_ADVICE } from "../../core/errors.ts";
import type { Services } from "../../core/services.ts";
import { isShortOf } from "../../core/space-policy.ts";
import { describeTooOld, isTooOld } from "../../core/supported-versions.ts";
import type { Peer, RemotePeer } from "../peer/peer.ts";
import { ALL_NODES, isGoNode, type Neighbor, type NodeInfo, type RemovalRecords } from "../peer/protocol.ts";
import { type ClusterView, clusterView, type ReplicationSettings, replicasOf, type ViewNode } from "./cluster-view.ts";
import { disagreementsOf } from "./disagreements.ts";
import { epochIn } from "./homes/announcement.ts";
import { announcedKeys, compareKeys, type KeyComparison, OPEN_KEYS } from "./key-comparison.ts";
import type { KnownCluster } from "./known-members.ts";
import { LeastReplicas } from "./least-replicas.ts";
import {
  isLive,
  isUnawareOfNewDisk,
  type KnownMember,
  leastReplicasOf,
  type Member,
  type MemberState,
  Membership,
  type MembershipChange,
} from "./membership.ts";
import { isSeedOf, OtherClusters } from "./other-cluster.ts";
import { Placements } from "./placements.ts";

/**
 * A new member is saved before it is used, because a 404 needs the answer of every member that ever got a replica.
 * After this time it is used anyway, and saved with the next change: one full or hanging disk must not split the
 * cluster.
 */
export const REMEMBER_TIMEOUT_MS = 500;

/** A member's last response outweighs only removals that are this much older, because the clocks of nodes differ. */
const CLOCK_SKEW_MS = 60_000;

export interface ClusterHooks {
  onViewChange(): void;
  onMeeting(): void;
  onSpreadChange(): void;
  /** A member has announced another epoch, or another stage of it. */
  onEpochChange(): void;
}

export interface ClusterOptions extends ClusterHooks, Services {
  /** What this process announces about itself all the time. */
  readonly self: Pick<
    NodeInfo,
    | "uuid"
    | "base_url"
    | "store"
    | "version"
    | "gives_proof"
    | "start_nonce"
    | "started_ms"
    | "points"
    | "zone"
    | "gossip_address"
    | "machine"
    | "mount_depth"
    | "bind_depth"
    | "moved_ms"
  >;
  /** Digests of the access keys, one for each cluster secret. The first one is announced. May change. */
  readonly accessKeys?: readonly string[];
  /** Each call of `view` reads it, dozens of times for one request, so it must only read fields. */
  readonly state: () => Pick<NodeInfo, "writeable" | "incomplete" | "draining" | "free_bytes"> &
    Partial<Pick<NodeInfo, "layout" | "drained" | "shortage" | "epoch">>;
  /** Whether this node has objects or blobs. It may query the metadata. */
  readonly hasData: () => boolean;
  /** CASK_NEIGHBORS. */
  readonly seeds?: readonly string[];
  readonly settings: ReplicationSettings;
  /** Default: the ring. */
  readonly placements?: Placements;
  readonly hasNeighbors: boolean;
  /** Even without neighbors, this node must meet another one before it knows what its cluster holds. */
  readonly awaitsPeers?: boolean;
  readonly ownPeer: Peer;
  /** Blobs of a node that is down for less than this are not copied elsewhere. */
  readonly repairGraceMs: number;
  readonly makePeer: (nodeInfo: NodeInfo) => RemotePeer;
  readonly known: KnownCluster;
  /** The data folder was created by this process, so no blob was acknowledged with it before. */
  readonly isNew: boolean;
  /** Called at start and after each news of a member, also if nothing changed. */
  readonly save: (known: KnownCluster) => Promise<void>;
  readonly onChange?: (change: MembershipChange) => void;
}

/** Owns the list of members and the view of the cluster that requests work with. */
export class Cluster {
  /** The announced gossip address. It follows the address of this node's name. */
  gossipAddress: string;
  private spread: number | undefined;
  private readonly options: ClusterOptions;
  private readonly membership: Membership;
  private readonly peers = new Map<string, RemotePeer>();
  private hasMetSomebody = false;
  private hasNeighbors: boolean;
  private membersHaveData: boolean;
  /** See `KnownCluster.needsKeys`. */
  private needsKeys: boolean;
  /** Members that are being saved; they are not in the view yet. */
  private readonly remembering = new Map<string, KnownMember>();
  private readonly bySender = new KeyedMutex();
  private current: ClusterView | undefined;
  private builtFrom: readonly unknown[] = [];
  private readonly placements: Placements;
  /** Updated with each change of a member. */
  keyComparison: KeyComparison;
  readonly otherClusters: OtherClusters;
  private told: ReadonlySet<string> = new Set();
  /** When the next node exceeds the repair grace period, which changes the view. */
  private awaitedUntilMs = Number.POSITIVE_INFINITY;
  private stable = { what: "", sinceMs: 0 };
  private readonly leastReplicas: LeastReplicas;

  constructor(options: ClusterOptions) {
    this.options = options;
    this.gossipAddress = options.self.gossip_address;
    this.hasNeighbors = options.hasNeighbors || options.awaitsPeers === true;
    this.membersHaveData = options.known.haveData ?? false;
    this.needsKeys = options.known.needsKeys ?? false;
    this.otherClusters = new OtherClusters(options.clock);
    this.placements = options.placements ?? new Placements();
    const others = options.known.members.filter(({ uuid }) => uuid !== options.self.uuid);
    this.membership = new Membership(others, options.clock.nowMs(), options.known.forgotten, options.known.removals);
    this.keyComparison = this.reviewKeys();
    this.leastReplicas = new LeastReplicas({ ...options, uuid: this.uuid, writeQuorum: this.writeQuorum });
  }

  /** Needed before the first upload: the number of replicas it may get must be on disk by then. */
  async start(): Promise<void> {
    await this.save();
  }

  get uuid(): string {
    return this.options.self.uuid;
  }

  get baseUrl(): string {
    return this.options.self.base_url;
  }

  get joined(): boolean {
    return this.hasMetSomebody || !this.hasNeighbors;
  }

  members(): Member[] {
    return this.membership.all();
  }

  /** Returns the UUIDs of the nodes that have a new disk or have lost blobs, and are not refilled yet. */
  rebuilding(): string[] {
    const nodes = [this.nodeInfo(), ...this.members().map(({ nodeInfo }) => nodeInfo)];
    return nodes.filter(({ incomplete }) => incomplete).map(({ uuid }) => uuid);
  }

  member(uuid: string): Member | undefined {
    return this.membership.get(uuid);
  }

  hasForgotten(uuid: string): boolean {
    return this.membership.hasForgotten(uuid);
  }

  /** The replica counts as they are configured. Nodes with other settings disagree with this one. */
  private get announced() {
    return replicasOf(this.options.settings, this.membership.all().length === 0 && !this.hasNeighbors);
  }

  private get isEverywhere(): boolean {
    return this.announced.replication === ALL_NODES;
  }

  get replication(): number {
    return this.isEverywhere ? this.membersThatStay() : this.announced.replication;
  }

  /** With a replica on every node, also on draining ones, none is surplus. */
  get maxReplication(): number {
    return this.isEverywhere ? this.membership.all().length + 1 : this.announced.maxReplication;
  }

  /**
   * The extra replica that the default of CASK_MAX_REPLICATION tolerates gives way when this node's space runs short.
   */
  private get keptReplicas(): number {
    const isFixed = this.isEverywhere || this.options.settings.maxReplication !== undefined;
    const hasRoom = !isShortOf("extra-replica", this.options.state().shortage);
    return isFixed || hasRoom ? this.maxReplication : this.replication;
  }

  /** Counts the nodes that are not draining. Until this node has met its neighbors, it assumes at least one other. */
  private membersThatStay(): number {
    const others = this.membership.all().filter(({ nodeInfo }) => !nodeInfo.draining).length;
    return Math.max(others, this.joined ? 0 : 1) + (this.options.state().draining ? 0 : 1);
  }

  get writeQuorum(): number {
    return Math.min(this.options.settings.writeQuorum ?? this.replication, this.replication);
  }

  /** After a complete comparison: all blobs of this node are on all of their owners. */
  async noteFullyReplicated(): Promise<void> {
    const ownerCount = this.view().nodes.filter((node) => node.writeable).length;
    const quorums = this.membership.all().map(({ nodeInfo }) => nodeInfo.write_quorum);
    if (this.leastReplicas.noteFullyReplicated(ownerCount, [this.writeQuorum, ...quorums])) await this.save();
  }

  /** See `NodeInfo.spread`. A comparison leaves out nodes that are down, but these still have their replicas. */
  noteSpread(compared: number): void {
    const isPartial = this.view().nodes.some(({ awaited, draining }) => awaited && !draining);
    const spread = isPartial ? Math.max(compared, this.spread ?? 0) : compared;
    if (spread === this.spread) return;
    this.spread = spread;
    this.options.onSpreadChange();
  }

  get isWriteable(): boolean {
    return this.options.state().writeable;
  }

  /** Returns the current view. It is the same object as long as nothing changed. */
  view(): ClusterView {
    const nowMs = this.options.clock.nowMs();
    const { version } = this.membership;
    const { writeable, draining, shortage } = this.options.state();
    const digest = this.options.accessKeys?.[0];
    const builtFrom = [
      version,
      writeable,
      shortage,
      this.joined,
      draining,
      this.leastReplicas.count,
      this.placements.reported,
      digest,
    ];
    const isCurrent = nowMs < this.awaitedUntilMs && builtFrom.every((part, i) => part === this.builtFrom[i]);
    if (this.current && isCurrent) return this.current;
    this.builtFrom = builtFrom;
    this.current = this.build(nowMs);
    this.options.onViewChange();
    return this.current;
  }

  private build(nowMs: number): ClusterView {
    const nodes = this.viewNodes(nowMs);
    const placed = (which: (node: ViewNode) => boolean) =>
      nodes.filter(which).map(({ uuid }) => {
        const { points = 0, zone = "" } = uuid === this.uuid ? this.options.self : (this.member(uuid)?.nodeInfo ?? {});
        return { uuid, points, zone };
      });
    const { placement, digest: ringDigest } = this.placements.of(placed((node) => node.live));
    const awaitsSome = nodes.some((node) => node.awaited);
    const disagreements = disagreementsOf(this.nodeInfo(), this.membership.all());
    this.keyComparison = this.reviewKeys();
    const { closedBecause, differing } = this.keyComparison;
    const consequence = (line: string) => `${line}; no replicas are deleted until then`;
    this.warn([
      ...disagreements.map(consequence),
      ...differing,
      ...(closedBecause === null ? [] : [closedBecause]),
      ...this.spaceWarnings(),
      ...this.versionWarnings(),
      ...this.addressWarnings(),
    ]);
    const stable = [ringDigest, this.replication, this.maxReplication, ...disagreements].join(" ");
    if (stable !== this.stable.what) this.stable = { what: stable, sinceMs: nowMs };
    const ofMembers = this.membership.all().map(({ nodeInfo }) => leastReplicasOf(nodeInfo));
    return clusterView({
      self: this.uuid,
      nodes,
      placement,
      repairPlacement: awaitsSome
        ? this.placements.of(placed((node) => node.live || node.awaited)).placement
        : placement,
      replication: this.replication,
      writeQuorum: this.writeQuorum,
      leastReplicas: Math.min(this.leastReplicas.count, ...ofMembers),
      maxReplication: this.maxReplication,
      keptReplicas: this.keptReplicas,
      isEverywhere: this.isEverywhere,
      ringDigest,
      stableSinceMs: this.stable.sinceMs,
      disagreements,
      joined: this.joined,
    });
  }

  private spaceWarnings(): string[] {
    const { shortage } = this.options.state();
    if (this.membership.all().length === 0 || !isShortOf("rebalance", shortage)) return [];
    const work = isShortOf("repair", shortage) ? "repair" : "rebalancing";
    return [`${work} onto this node is paused to leave its last space for uploads; ${SPACE_ADVICE}`];
  }

  /** The saved version of a member that has not been met is no news: all nodes may have been upgraded together. */
  private versionWarnings(): string[] {
    const tooOld = this.membership.all().filter(({ isMet, nodeInfo }) => isMet && isTooOld(nodeInfo.version));
    return tooOld.map(({ nodeInfo }) => describeTooOld(nodeInfo.base_url, nodeInfo.version));
  }

  /** The containers of one service share their settings. A member that is down may have been replaced by this node. */
  get isAddressShared(): boolean {
    return this.members().some(({ state, nodeInfo }) => state === "alive" && nodeInfo.base_url === this.baseUrl);
  }

  private addressWarnings(): string[] {
    const advice = "give each node a CASK_BASE_URL that leads only to itself";
    return this.isAddressShared
      ? [`another node has the address ${this.baseUrl} too, so requests between nodes fail: ${advice}`]
      : [];
  }

  /** Compares the access keys, and updates `needsKeys`. That is saved no later than the removal of a member. */
  private reviewKeys(): KeyComparison {
    const { accessKeys = [] } = this.options;
    if (accessKeys.includes(OPEN_KEYS)) this.needsKeys = false;
    const comparison = compareKeys(accessKeys, this.membership.all(), { needsKeys: this.needsKeys });
    if (comparison.closedBecause !== null) this.needsKeys = true;
    return comparison;
  }

  nodeInfo(): NodeInfo {
    return {
      ...this.options.self,
      ...this.options.state(),
      gossip_address: this.gossipAddress,
      has_data: this.membersHaveData || this.options.hasData(),
      joined: this.joined,
      replication: this.announced.replication,
      write_quorum: this.writeQuorum,
      least_replicas: this.leastReplicas.count,
      max_replication: this.announced.maxReplication,
      placement: this.placements.reported,
      access_keys: announcedKeys(this.options.accessKeys?.[0] ?? "", this.membership.all(), {
        needsKeys: this.needsKeys,
      }),
      spread: this.spread,
      removals: this.membership.removals.records,
      seeds: this.options.seeds ?? [],
      neighbors: this.membership.all().map(({ nodeInfo: a, knownStore: store }) => {
        const { uuid, base_url, machine, mount_depth, bind_depth } = a;
        return { uuid, base_url, store, replication: leastReplicasOf(a), machine, mount_depth, bind_depth };
      }),
    };
  }

  /** Applies gossip's state of a member. A new member is saved before it gets replicas. */
  observed(nodeInfo: NodeInfo, state: MemberState): Promise<void> {
    return this.bySender.run(nodeInfo.uuid, async () => {
      // only the node itself can rejoin after its removal
      if (state !== "alive" && this.membership.hasForgotten(nodeInfo.uuid)) return;
      this.leastReplicas.noteQuorum(nodeInfo.write_quorum);
      this.membersHaveData ||= nodeInfo.has_data;
      const known = this.membership.knownOnceObserved(nodeInfo);
      this.membership.removals.noteAlive(nodeInfo.uuid, this.lastAliveMs(nodeInfo, state));
      await this.remember(known);
      if (state !== "alive" && this.hasForgotten(nodeInfo.uuid)) return; // removed while it was saved
      const epochBefore = this.member(nodeInfo.uuid)?.nodeInfo.epoch;
      const change = this.membership.observed(nodeInfo, state, this.options.clock.nowMs());
      if (nodeInfo.epoch !== epochBefore && epochIn(nodeInfo.epoch) > 0) this.options.onEpochChange();
      if (change) this.tell(change);
      this.view(); // notices every change of the ring, however short
    });
  }

  /**
   * Records a node that runs a release which is too old. A member counts as dead until gossip reports a supported
   * version. It stays a member, because it may hold the only replica of a blob or the latest version of an object: so
   * it counts in quorums and for 404s, as in a network partition.
   *
   * No handshake can show which cluster a stranger belongs to. A node with data therefore counts it only if it is in
   * CASK_NEIGHBORS, and otherwise only names it in the status. An empty node counts it, since it may have replaced a
   * machine of that cluster, but is not bound to it yet.
   */
  async observedTooOld(nodeInfo: NodeInfo): Promise<void> {
    const { uuid, base_url: baseUrl, store, version } = nodeInfo;
    const known = this.member(uuid)?.nodeInfo;
    const own = this.nodeInfo();
    const counts = known
      ? known.base_url === baseUrl || known.store === store
      : !own.has_data || isSeedOf(own, nodeInfo);
    if (counts) return this.observed({ ...nodeInfo, has_data: false }, "dead");
    const { why, isNew } = this.otherClusters.note(baseUrl, describeTooOld(baseUrl, version));
    if (isNew) this.options.log.error({}, why);
  }

  /** No removal before this wall-clock time applies to the member. */
  private lastAliveMs({ uuid, started_ms, drained }: NodeInfo, state: MemberState): number {
    const { clock } = this.options;
    const hasReturned = this.hasForgotten(uuid) || (this.member(uuid)?.nodeInfo.drained && !drained);
    if (state === "alive") return Math.max(started_ms, hasReturned ? clock.wallMs() : 0);
    const silentMs = clock.nowMs() - (this.peers.get(uuid)?.lastHeardMs ?? Number.NEGATIVE_INFINITY);
    return Math.max(started_ms, clock.wallMs() - silentMs - CLOCK_SKEW_MS);
  }

  /** Applies the removals and returns that another node knows. Live members stay. */
  async learnRemovals(records: RemovalRecords, neighbors: readonly Neighbor[]): Promise<void> {
    const { membership } = this;
    const returned = neighbors.filter(({ uuid }) => uuid !== this.uuid && this.hasForgotten(uuid));
    membership.removals.merge(records, (uuid, atMs) => {
      const member = this.member(uuid);
      // A removal without a time may be older than the member's return.
      return member ? atMs > 0 && !isLive(member) : uuid !== this.uuid;
    });
    for (const neighbor of returned) membership.heardOf(neighbor, this.options.clock.nowMs());
    for (const { uuid } of membership.known().filter((member) => this.hasForgotten(member.uuid))) {
      this.drop(uuid, 0);
      this.options.log.warn({}, `removed member ${uuid}, as other nodes have`);
    }
    await this.save(this.membersToSave());
  }

  /** Adds members that another node knows, because they must be asked before a 404. */
  async learn(neighbors: readonly Neighbor[], haveData = false): Promise<void> {
    this.membersHaveData ||= haveData;
    const nowMs = this.options.clock.nowMs();
    const others = neighbors.filter(({ uuid }) => uuid !== this.uuid);
    if (!others.map((neighbor) => this.membership.heardOf(neighbor, nowMs)).includes(true)) return;
    await this.saveNow();
    this.view();
  }

  /** Another node has responded, and has thereby reported whether this node's disk was replaced. */
  noteMeeting(): void {
    this.hasMetSomebody = true;
    this.options.onMeeting();
  }

  /**
   * All configured neighbors are this node itself. While it is empty, it may be a member that has lost its disk.
   * `hasWaited`: the other members would have found it by now.
   */
  async noteNoNeighbors(hasWaited: boolean): Promise<void> {
    if (this.options.awaitsPeers) return;
    this.hasNeighbors = false;
    if (this.leastReplicas.count <= this.writeQuorum || !(hasWaited || this.options.hasData())) return;
    this.leastReplicas.noteQuorum(this.writeQuorum);
    await this.save();
  }

  /**
   * Resolves with whether the member was known, when the removal is on disk. `isSecondHand`: it was decided earlier or
   * elsewhere, so it must not outweigh a return that only other nodes have seen.
   */
  async forget(uuid: string, isSecondHand = false): Promise<boolean> {
    const known = this.drop(uuid, isSecondHand ? 0 : this.options.clock.wallMs());
    await this.saveNow();
    return known;
  }

  /** Records that these nodes must drain, and be removed when they have stopped. Heartbeats pass it on. */
  async retire(uuids: readonly string[]): Promise<void> {
    const stores = uuids.map((uuid) => this.storeOf(uuid)).filter((store) => store !== "");
    for (const store of stores) this.membership.removals.retire(store, this.options.clock.wallMs());
    await this.saveNow(this.membersToSave());
  }

  /** Changes whenever a member is removed, and survives a restart. */
  get removalsDigest(): string {
    return hash("sha1", JSON.stringify(Object.entries(this.membership.removals.records.removed).sort()));
  }

  retiredMs(uuid: string): number | undefined {
    return this.membership.removals.retiredMs(this.storeOf(uuid));
  }

  private storeOf(uuid: string): string {
    return (uuid === this.uuid ? this.options.self : this.member(uuid)?.nodeInfo)?.store ?? "";
  }

  private drop(uuid: string, wallMs: number): boolean {
    this.reviewKeys(); // no view may have been built since this member became known
    const known = this.membership.forget(uuid, wallMs);
    if (!known) return false;
    this.leastReplicas.noteRemoval();
    return true;
  }

  async stop(): Promise<void> {
    await Promise.all([...this.peers.values()].map((peer) => peer.close()));
  }

  /** Saved first: after a crash this node must still ask this member before it answers 404. */
  private async remember(member: KnownMember): Promise<void> {
    this.remembering.set(member.uuid, member);
    await this.save(this.membersToSave());
    if (this.remembering.get(member.uuid) === member) this.remembering.delete(member.uuid);
  }

  private membersToSave(): KnownMember[] {
    const list = new Map([...this.membership.known(), ...this.remembering.values()].map((each) => [each.uuid, each]));
    return [...list.values()].filter(({ uuid }) => !this.hasForgotten(uuid));
  }

  /** Never rejects: a node whose disk is full or hangs stays a member, and saves again later. */
  private async save(members = this.membership.known()): Promise<void> {
    const { clock, log } = this.options;
    const late = () => new CaskError("STORAGE_FAILED", `not written within ${REMEMBER_TIMEOUT_MS} ms`);
    const saved = this.saveNow(members).catch((error: unknown) =>
      log.error({ err: error }, `could not save the list of members, will try again: ${messageOf(error)}`),
    );
    await withTimeout(clock, REMEMBER_TIMEOUT_MS, saved, late).catch((error: unknown) =>
      log.warn({ err: error }, `the member list is not saved yet, because the disk is slow: ${messageOf(error)}`),
    );
  }

  private saveNow(members = this.membership.known()): Promise<void> {
    const { membership, membersHaveData: haveData, needsKeys } = this;
    const leastReplicas = this.leastReplicas.count;
    const removals = membership.removals.records;
    const known = { members, forgotten: membership.forgotten(), leastReplicas, haveData, removals };
    return this.options.save({ ...known, ...(needsKeys && { needsKeys }) });
  }

  private tell(change: MembershipChange): void {
    const text = `node ${change.uuid} at ${change.baseUrl} is ${change.to} (was ${change.from})`;
    if (change.to === "alive" || change.to === "left") this.options.log.info({}, text);
    else this.options.log.warn({}, text);
    this.options.onChange?.(change);
  }

  private viewNodes(nowMs: number): ViewNode[] {
    this.awaitedUntilMs = Number.POSITIVE_INFINITY;
    const { writeable, draining, shortage } = this.options.state();
    const own: ViewNode = {
      uuid: this.uuid,
      baseUrl: this.baseUrl,
      version: this.options.self.version,
      zone: this.options.self.zone,
      machine: this.options.self.machine,
      peer: this.options.ownPeer,
      writeable,
      shortage,
      live: true,
      suspect: false,
      awaited: false,
      draining,
      unaware: false,
      knownStore: "",
    };
    return [own, ...this.membership.all().map((member) => this.viewNode(member, nowMs))];
  }

  private viewNode(member: Member, nowMs: number): ViewNode {
    const { uuid, base_url, version, writeable, draining } = member.nodeInfo;
    const goneAtMs = member.stateSinceMs + this.options.repairGraceMs;
    const live = isLive(member);
    const awaited = !live && nowMs < goneAtMs;
    if (awaited) this.awaitedUntilMs = Math.min(this.awaitedUntilMs, goneAtMs);
    return {
      uuid,
      baseUrl: base_url,
      version,
      zone: member.nodeInfo.zone,
      machine: member.nodeInfo.machine,
      peer: this.peerOf(member.nodeInfo),
      writeable: writeable && live && !draining,
      shortage: live ? member.nodeInfo.shortage : undefined,
      live,
      suspect: member.state === "suspect",
      awaited,
      draining,
      unaware: isUnawareOfNewDisk(member),
      knownStore: member.knownStore,
    };
  }

  private peerOf(nodeInfo: NodeInfo): RemotePeer {
    const { uuid, base_url } = nodeInfo;
    const before = this.peers.get(uuid);
    if (before?.baseUrl === base_url && before.isGo === isGoNode(nodeInfo)) return before;
    // the node has moved, or runs another program now; old requests end by themselves
    const peer = this.options.makePeer(nodeInfo);
    this.peers.set(uuid, peer);
    return peer;
  }

  /** Logs each line once while it is true. */
  private warn(now: readonly string[]): void {
    for (const line of now) if (!this.told.has(line)) this.options.log.warn({}, line);
    this.told = new Set(now);
  }
}
