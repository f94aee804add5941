import { KeyedMutex } from "../../core/async/keyed-mutex.ts";
import { CaskError, hasCode, messageOf } from "../../core/errors.ts";
import type { Logger } from "../../core/log.ts";
import { describeTooOld, isTooOld } from "../../core/supported-versions.ts";
import { type NodeClient, UuidConflict } from "../peer/node-client.ts";
import type { NodeInfo } from "../peer/protocol.ts";
import type { Cluster } from "./cluster.ts";
import { isFormerAddress } from "./former-addresses.ts";
import type { Epochs } from "./homes/epochs.ts";
import type { Identity } from "./identity.ts";
import { isLive, isSameProcess, isUnawareOfNewDisk } from "./membership.ts";

export interface HeartbeatOptions {
  readonly cluster: Cluster;
  readonly client: Pick<NodeClient, "exchange">;
  readonly identity: Pick<Identity, "markIncomplete">;
  readonly epochs: Pick<Epochs, "hear" | "pledged" | "pledgeFor">;
  /** Another live node had this UUID first: this process must end. */
  readonly onRefused: (error: CaskError) => void;
  /** Another live node has this UUID, and both have joined: this node must accept no uploads. */
  readonly onConflict: () => void;
  /** Called with the cluster id of each accepted node that has one. */
  readonly onClusterId: (id: string) => void;
  readonly log: Logger;
}

/**
 * The HTTP handshake between two nodes, named after its route `/heartbeat/`. They exchange members and epochs, and
 * notice replaced disks and duplicate UUIDs. It is not a periodic liveness check: gossip does that.
 */
export class Heartbeat {
  private readonly options: HeartbeatOptions;
  private readonly bySender = new KeyedMutex();

  constructor(options: HeartbeatOptions) {
    this.options = options;
  }

  /** Returns the other node's information, or null if it is this process. */
  async meet(baseUrl: string, signal?: AbortSignal): Promise<NodeInfo | null> {
    const { cluster, client, epochs } = this.options;
    try {
      const answer = await this.exchange(baseUrl, signal);
      if (answer.uuid === cluster.uuid) return this.metOwnUuid(answer);
      const knownStore = await this.check(answer, signal);
      await epochs.hear(answer);
      if (answer.removals) await cluster.learnRemovals(answer.removals, answer.neighbors);
      // includes the other node itself, because gossip may report it later
      await cluster.learn([...answer.neighbors, answer]);
      // Again, because a node drops a pledge for which it knows no member.
      if (answer.pledge !== undefined) await epochs.hear(answer);
      if (knownStore !== undefined && isUnawareOfNewDisk({ nodeInfo: answer, knownStore })) {
        await client.exchange(baseUrl, { ...cluster.nodeInfo(), known_store: knownStore }, signal);
      }
      return answer;
    } catch (error) {
      if (error instanceof UuidConflict) throw this.conflict(error.nodeInfo, error.message);
      throw error;
    }
  }

  /** Rejects with UUID_IN_USE if the sender's UUID belongs to another live process. */
  async receive(nodeInfo: NodeInfo, signal?: AbortSignal): Promise<NodeInfo> {
    const { cluster, epochs } = this.options;
    const own = cluster.nodeInfo();
    if (nodeInfo.uuid === cluster.uuid) {
      if (!isSameProcess(nodeInfo, own)) {
        this.conflict(nodeInfo, `${nodeInfo.base_url} has the UUID of this node, ${nodeInfo.uuid}`);
        throw new CaskError("UUID_IN_USE", conflictMessage(nodeInfo.uuid, cluster.baseUrl));
      }
      return own;
    }
    const knownStore = await this.check(nodeInfo, signal);
    // An empty sender may still join the cluster of another neighbor, and take its members there.
    const isUndecided = own.has_data && !nodeInfo.has_data && nodeInfo.seeds.length > 1;
    if (nodeInfo.removals && !isUndecided) await cluster.learnRemovals(nodeInfo.removals, nodeInfo.neighbors);
    await cluster.learn(isUndecided ? [] : nodeInfo.neighbors);
    if (!isUndecided) await epochs.hear(nodeInfo);
    const ofEpochs = { epoch: cluster.nodeInfo().epoch, pledge: epochs.pledgeFor(nodeInfo) };
    return { ...own, ...ofEpochs, ...(knownStore ? { known_store: knownStore } : {}) };
  }

  /** Rejects with OTHER_CLUSTER. A member that counts as dead may be back with a new disk, in another cluster. */
  async assertSameCluster(uuid: string): Promise<void> {
    const member = this.options.cluster.member(uuid);
    if (!member || isLive(member) || isFormerAddress(member.nodeInfo.base_url)) return;
    await this.meet(member.nodeInfo.base_url).catch((error: unknown) => {
      if (hasCode(error, "OTHER_CLUSTER")) throw error;
    });
  }

  private async exchange(baseUrl: string, signal?: AbortSignal): Promise<NodeInfo> {
    const { cluster, client, epochs, log } = this.options;
    try {
      return await client.exchange(baseUrl, { ...cluster.nodeInfo(), pledged: epochs.pledged?.epoch ?? 0 }, signal);
    } catch (error) {
      if (hasCode(error, "OTHER_CLUSTER")) {
        const { why, isNew } = cluster.otherClusters.note(baseUrl, `${baseUrl} refuses this node: ${messageOf(error)}`);
        if (isNew) log.error({}, why);
      }
      throw error;
    }
  }

  private metOwnUuid(answer: NodeInfo): null {
    const { cluster } = this.options;
    if (isSameProcess(answer, cluster.nodeInfo())) return null;
    throw this.conflict(answer, `${answer.base_url} has the UUID of this node, ${answer.uuid}`);
  }

  /**
   * Rejects a node that is too old, has a duplicate UUID, or is from another cluster. Returns the volume id that it was
   * known with before. Calls are serialized by UUID, so that of two processes with one UUID, one is checked first.
   */
  private check(nodeInfo: NodeInfo, signal?: AbortSignal): Promise<string | undefined> {
    return this.bySender.run(nodeInfo.uuid, async () => {
      await this.checkVersion(nodeInfo);
      const known = this.options.cluster.member(nodeInfo.uuid);
      if (known && (await this.livesElsewhere(known.nodeInfo, nodeInfo, signal))) {
        throw new CaskError("UUID_IN_USE", conflictMessage(nodeInfo.uuid, known.nodeInfo.base_url));
      }
      await this.checkCluster(nodeInfo);
      if (nodeInfo.layout?.cluster) this.options.onClusterId(nodeInfo.layout.cluster);
      await this.learnOwnStore(nodeInfo);
      return known?.knownStore;
    });
  }

  /** Refuses with OTHER_CLUSTER, which makes the other node show the reason too. */
  private async checkVersion(nodeInfo: NodeInfo): Promise<void> {
    if (!isTooOld(nodeInfo.version)) return;
    const { cluster } = this.options;
    const known = cluster.member(nodeInfo.uuid);
    // A delayed request must not mark its upgraded successor as dead, because gossip would not report that one again.
    const hasSuccessor = known !== undefined && isLive(known) && known.nodeInfo.started_ms > nodeInfo.started_ms;
    if (!hasSuccessor) await cluster.observedTooOld(nodeInfo);
    throw new CaskError("OTHER_CLUSTER", describeTooOld(nodeInfo.base_url, nodeInfo.version));
  }

  /** An empty node belongs to the first cluster with data that it accepts. */
  private async checkCluster(nodeInfo: NodeInfo): Promise<void> {
    const { cluster, log } = this.options;
    const own = cluster.nodeInfo();
    const refusal = cluster.otherClusters.refusalOf(nodeInfo, own);
    if (refusal?.isNew) log.error({}, refusal.why);
    if (refusal) throw new CaskError("OTHER_CLUSTER", refusal.why);
    // Nothing is awaited since the check, so a concurrent meeting is checked against these members.
    if (nodeInfo.has_data && !own.has_data) await cluster.learn([...nodeInfo.neighbors, nodeInfo], true);
  }

  /** A wiped disk has lost its state, but the other nodes remember the former volume. */
  private async learnOwnStore(nodeInfo: NodeInfo): Promise<void> {
    const { cluster, identity, log } = this.options;
    const own = cluster.nodeInfo();
    if (nodeInfo.known_store === undefined || nodeInfo.known_store === own.store || own.incomplete) return;
    log.warn(
      {},
      "other nodes know this UUID with another data folder: the disk was replaced, and this node will be rebuilt",
    );
    await identity.markIncomplete();
  }

  /** Whether another process with this UUID still answers at the known address. False after a restart or a move. */
  private async livesElsewhere(known: NodeInfo, nodeInfo: NodeInfo, signal?: AbortSignal): Promise<boolean> {
    if (isSameProcess(known, nodeInfo) || known.start_nonce === "" || known.base_url === nodeInfo.base_url)
      return false;
    const { cluster, client, log } = this.options;
    try {
      const answer = await client.exchange(known.base_url, cluster.nodeInfo(), signal);
      return answer.uuid === known.uuid && !isSameProcess(answer, nodeInfo);
    } catch (error) {
      log.info(
        {},
        `${known.uuid} has moved from ${known.base_url}, which does not respond ` +
          `(${messageOf(error)}), to ${nodeInfo.base_url}`,
      );
      return false;
    }
  }

  /** The newcomer stops. If both processes are established, both become read-only. */
  private conflict(other: NodeInfo | null, message: string): CaskError {
    const { cluster, log, onRefused, onConflict } = this.options;
    const error = new CaskError(
      "UUID_IN_USE",
      `${message}. If one is a copy of the other, see "Clone production for staging" in docs/staging.md. Otherwise, set a different CASK_UUID for each node`,
    );
    if (this.isNewcomer(other)) {
      onRefused(error);
    } else if (other === null || (other.joined && !movedLater(other, cluster.nodeInfo()))) {
      onConflict();
      log.error({}, `${error.message}. This node is read-only until the other one is gone`);
    }
    return error;
  }

  /** `other`: the second process with this UUID, or null if a third node has refused this one in its favor. */
  private isNewcomer(other: NodeInfo | null): boolean {
    const { cluster } = this.options;
    const own = cluster.nodeInfo();
    // A node also counts as joined if it has no neighbors, or has met only other copies.
    if (other === null)
      return !own.joined || own.moved_ms !== undefined || !cluster.members().some(({ isMet }) => isMet);
    if (movedLater(other, own)) return false;
    if (other.joined) return !own.joined || movedLater(own, other);
    return !own.joined && (movedLater(own, other) || startedLater(own, other));
  }
}

/** A copy inherits the time of its original's last move, and then moves once more. */
function movedLater(a: NodeInfo, b: NodeInfo): boolean {
  return (a.moved_ms ?? 0) > (b.moved_ms ?? 0);
}

function startedLater(a: NodeInfo, b: NodeInfo): boolean {
  if (a.started_ms !== b.started_ms) return a.started_ms > b.started_ms;
  return a.start_nonce > b.start_nonce;
}

function conflictMessage(uuid: string, holder: string): string {
  return `the UUID ${uuid} belongs to the live node at ${holder}`;
}
