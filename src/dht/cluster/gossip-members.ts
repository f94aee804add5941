import type { Clock } from "../../core/async/clock.ts";
import { Semaphore } from "../../core/async/semaphore.ts";
import { CaskError, hasCode, messageOf } from "../../core/errors.ts";
import { INTRODUCTIONS_CONCURRENCY, MEMBERS_MAX_COUNT } from "../../core/limits.ts";
import type { Logger } from "../../core/log.ts";
import { describeTooOld, isTooOld } from "../../core/supported-versions.ts";
import type { Gossip } from "../gossip/gossip.ts";
import type { GossipMember, MemberEvent } from "../gossip/swim/types.ts";
import { isGoNode, type NodeInfo } from "../peer/protocol.ts";
import type { Cluster } from "./cluster.ts";
import type { Heartbeat } from "./heartbeat.ts";
import { isLive, type MemberState } from "./membership.ts";
import { parseMetadata } from "./metadata.ts";

/** Interval between attempts for a member that did not respond. */
export const INTRODUCTION_RETRY_MS = 5_000;

/** A node with data that never responds is added after so many attempts: it may hold metadata. */
const MEETINGS_MAX_COUNT = 12;

export interface GossipMembersOptions {
  readonly cluster: Cluster;
  readonly heartbeat: Pick<Heartbeat, "meet">;
  readonly gossip: Pick<Gossip, "updateMeta">;
  readonly metadata: () => Buffer;
  /** Part of the metadata while Go nodes need it there. */
  readonly secretInClear: string | undefined;
  /** Without encryption, only the secret shows that a member belongs here. */
  readonly wantsSecretInClear: boolean;
  readonly clock: Pick<Clock, "timer">;
  readonly log: Logger;
}

/** Converts between gossip metadata and the cluster's node information. */
export class GossipMembers {
  private readonly options: GossipMembersOptions;
  private readonly introductions = new Semaphore("introductions", INTRODUCTIONS_CONCURRENCY, MEMBERS_MAX_COUNT);
  private readonly introducing = new Map<string, Promise<void>>();
  /** Members that are being saved, so they get no replicas yet. */
  private readonly observing = new Set<Promise<void>>();
  /** Members that may belong to another cluster: they have not responded yet. */
  private readonly unknown = new Map<string, { readonly nodeInfo: NodeInfo; readonly state: MemberState }>();
  /** Nodes whose last response showed that they belong to another cluster. */
  private readonly refused = new Set<string>();
  private readonly warned = new Set<string>();
  private announced = "";
  private lastTooOld: NodeInfo | undefined;
  private hasSeenSupportedNode = false;

  constructor(options: GossipMembersOptions) {
    this.options = options;
  }

  announce(): void {
    const meta = this.options.metadata();
    const text = meta.toString("latin1");
    if (text === this.announced) return;
    this.announced = text;
    this.options.gossip.updateMeta(meta);
  }

  onEvent(event: MemberEvent): void {
    if (event.kind === "unrefuted") {
      this.options.log.error(
        {},
        'cannot refute a "dead" message about this node: its incarnation number ' +
          `${event.incarnation} is the highest possible (possibly forged). Restart the node`,
      );
      return;
    }
    const nodeInfo = this.nodeInfoOf(
      event.member.name,
      event.kind === "conflict" ? event.otherMeta : event.member.meta,
    );
    if (!nodeInfo) return;
    if (event.kind === "conflict") this.handleDuplicateUuid(nodeInfo);
    else if (nodeInfo.uuid !== this.options.cluster.uuid) this.observe(nodeInfo, event.kind, event.member);
  }

  /**
   * Resolves when all new members can get replicas, and were asked what they know of this node. Rejects if gossip has
   * shown only nodes that are too old. These can't tell this node that its disk was replaced, so it has not joined.
   */
  async introduced(): Promise<void> {
    await Promise.all([...this.observing, ...this.introducing.values()]);
    if (this.lastTooOld && !this.hasSeenSupportedNode) {
      throw new CaskError("OTHER_CLUSTER", describeTooOld(this.lastTooOld.base_url, this.lastTooOld.version));
    }
  }

  private observe(nodeInfo: NodeInfo, kind: MemberEvent["kind"], member: GossipMember): void {
    const { cluster } = this.options;
    if (isTooOld(nodeInfo.version)) {
      this.lastTooOld = nodeInfo;
      this.unknown.delete(nodeInfo.uuid);
      this.track(cluster.observedTooOld(nodeInfo));
      return;
    }
    this.hasSeenSupportedNode = true;
    const state: MemberState = kind === "dead" || kind === "left" ? kind : member.state;
    if (this.mayBeOfOtherCluster(nodeInfo)) this.observeUnknown(nodeInfo, state);
    else {
      this.unknown.delete(nodeInfo.uuid);
      this.track(cluster.observed(nodeInfo, state));
    }
    if (kind === "joined") this.introduce(nodeInfo);
  }

  /**
   * Whether a node must prove its cluster in a handshake before it becomes a member. That includes an empty node if
   * this one has data, because the handshake binds it to one cluster.
   */
  private mayBeOfOtherCluster(nodeInfo: NodeInfo): boolean {
    const { cluster } = this.options;
    const store = cluster.member(nodeInfo.uuid)?.nodeInfo.store;
    if (store === nodeInfo.store || store === "" || isGoNode(nodeInfo)) return false;
    return nodeInfo.has_data || cluster.nodeInfo().has_data;
  }

  /** Adds a member unless its list of members shows that it belongs to another cluster. */
  private observeUnknown(nodeInfo: NodeInfo, state: MemberState): void {
    const isAsked = this.unknown.has(nodeInfo.uuid);
    this.unknown.set(nodeInfo.uuid, { nodeInfo, state });
    if (!isAsked) this.track(this.ask(nodeInfo.uuid, MEETINGS_MAX_COUNT));
  }

  /** A refused node is asked as long as it lives: the pages keep the notice, and the clusters may be joined. */
  private async ask(uuid: string, triesLeft: number): Promise<void> {
    const { cluster, heartbeat, clock } = this.options;
    const asked = this.unknown.get(uuid);
    if (!asked) return;
    let isAccepted = true;
    try {
      await heartbeat.meet(asked.nodeInfo.base_url);
      this.refused.delete(uuid);
    } catch (error) {
      if (hasCode(error, "OTHER_CLUSTER")) this.refused.add(uuid);
      isAccepted = !this.refused.has(uuid) && triesLeft <= 1;
    }
    const latest = this.unknown.get(uuid);
    if (!latest) return;
    if (isAccepted) {
      this.unknown.delete(uuid);
      return cluster.observed(latest.nodeInfo, latest.state);
    }
    if (this.refused.has(uuid) && !isLive(latest)) this.unknown.delete(uuid);
    else clock.timer(INTRODUCTION_RETRY_MS, () => this.track(this.ask(uuid, triesLeft - 1)));
    // Gossip reports no end of a process whose successor has another disk.
    const former = cluster.member(uuid);
    if (former && isLive(former)) await cluster.observed(former.nodeInfo, "dead");
  }

  private track(observed: Promise<void>): void {
    const tracked = observed
      .catch((error: unknown) => this.options.log.error({ err: error }, messageOf(error)))
      .finally(() => this.observing.delete(tracked));
    this.observing.add(tracked);
  }

  /** Of two nodes that have met, the one that started later asks the other what it knows. */
  private introduce(nodeInfo: NodeInfo): void {
    const { uuid, base_url, started_ms } = nodeInfo;
    const { cluster, heartbeat, log } = this.options;
    const own = cluster.nodeInfo();
    const isMine = !own.joined || started_ms < own.started_ms;
    if (!isMine || this.introducing.has(uuid)) return;
    const asked = this.introductions
      .run(() => heartbeat.meet(base_url))
      .then(
        () => cluster.noteMeeting(),
        (error: unknown) => {
          // The other node's members and volume are unknown then; Go nodes never report them.
          if (isGoNode(nodeInfo)) cluster.noteMeeting();
          else this.introduceLater(nodeInfo);
          log.debug({ err: error }, `could not ask ${base_url} what it knows of this node`);
        },
      )
      .finally(() => {
        this.introducing.delete(uuid);
        this.announce();
      });
    this.introducing.set(uuid, asked);
  }

  /** Retries the introduction until the other process ends. After a restart, that node is the one that asks. */
  private introduceLater({ uuid, start_nonce }: NodeInfo): void {
    const { cluster, clock } = this.options;
    clock.timer(INTRODUCTION_RETRY_MS, () => {
      const member = cluster.member(uuid);
      if (member && isLive(member) && member.nodeInfo.start_nonce === start_nonce) this.introduce(member.nodeInfo);
    });
  }

  /** If the UUID is that of this node, the two processes decide over HTTP which one stops. */
  private handleDuplicateUuid(nodeInfo: NodeInfo): void {
    const { cluster, heartbeat, log } = this.options;
    if (nodeInfo.uuid !== cluster.uuid) {
      const { uuid, base_url: url, store } = nodeInfo;
      // A copy has the same volume too, but the handshake finds that out, and stops it.
      const isSameVolume = store !== "" && cluster.member(uuid)?.nodeInfo.store === store;
      if (isSameVolume)
        log.info({}, `node ${uuid} at ${url} has a new address, which counts once its former one is silent`);
      else log.warn({}, `two nodes have the UUID ${uuid}, one of them at ${url}`);
      return;
    }
    heartbeat.meet(nodeInfo.base_url).catch((error: unknown) => log.debug({ err: error }, messageOf(error)));
  }

  private nodeInfoOf(name: string, meta: Uint8Array): NodeInfo | null {
    const { secretInClear, wantsSecretInClear } = this.options;
    const parsed = parseMetadata(meta);
    if (!parsed) return this.ignored(name, "is not a cask node");
    if (wantsSecretInClear && parsed.secret !== secretInClear) return this.ignored(name, "has another secret");
    return parsed.nodeInfo;
  }

  private ignored(name: string, why: string): null {
    if (!this.warned.has(name) && this.warned.size < MEMBERS_MAX_COUNT) {
      this.warned.add(name);
      this.options.log.warn({}, `ignored gossip member ${name.slice(0, 100)}, because it ${why}`);
    }
    return null;
  }
}
