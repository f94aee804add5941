import type { Worker } from "../../core/async/worker.ts";
import type { Key } from "../../core/key.ts";
import type { Cluster, ClusterHooks } from "../../dht/cluster/cluster.ts";
import type { IdentityHooks } from "../../dht/cluster/identity.ts";
import type { AntiEntropy } from "../../dht/repair/anti-entropy.ts";
import type { RepairQueueHooks } from "../../dht/repair/repair-queue.ts";
import type { LocalPeerHooks } from "../../dht/replica/local-peer.ts";
import type { WriteState, WriteStateHooks } from "../../dht/replica/write-state.ts";
import type { InventoryHooks } from "../../dht/storage/inventory.ts";
import type { StoredKeys } from "../../model/iam/stored-keys.ts";
import type { ExchangeHooks } from "../../model/metadata/replication/exchange.ts";
import type { GenerationToken } from "../../model/metadata/replication/generation-token.ts";
import type { Replicator } from "../../model/metadata/replication/replicator.ts";
import type { MetadataHooks } from "../../model/metadata/store/metadata-store.ts";
import { type FullDisk, isQuorumFull } from "../../model/objects/gc/full-disk.ts";
import type { GarbageCollectorHooks } from "../../model/objects/gc/garbage-collector.ts";
import type { SpaceReclaimer } from "../../model/objects/gc/space-reclaimer.ts";
import type { LostBlobs } from "../../model/objects/standalone/lost-blobs.ts";

interface WiredParts {
  readonly cluster: Cluster;
  readonly writes: WriteState;
  readonly fullDisk: FullDisk;
  readonly reclaimer: SpaceReclaimer;
  readonly antiEntropy: AntiEntropy;
  readonly objectLayer: {
    readonly replicator: Replicator;
    readonly generationToken: GenerationToken;
    pullIfIncomplete(): void;
    restartComparison(): void;
    rebuildOldCopy(): void;
  };
  readonly purgeWorker: Worker;
  /** Null without gossip. */
  readonly announceWorker: Worker | null;
  /** Null without CASK_INDEX. */
  readonly index: { noteReplica(key: Key): void } | null;
}

interface Receivers {
  parts: WiredParts | null;
  storedKeys: StoredKeys | null;
  lostBlobs: LostBlobs | null;
}

/**
 * The calls that a part of the node makes to parts that are built after it. Each part requires its hooks in its
 * constructor, so the compiler reports a missing one. While the node is being built, a hook has no receiver yet and
 * does nothing. The node does not start until all receivers are connected.
 */
export class Wiring {
  private readonly receivers: Receivers = { parts: null, storedKeys: null, lostBlobs: null };

  readonly metastore: MetadataHooks = {
    clockView: () => this.parts?.objectLayer.replicator.clockView ?? null,
    onChange: () => this.parts?.objectLayer.generationToken.noteChange(),
    onOldCopy: () => this.parts?.objectLayer.rebuildOldCopy(),
    onCorruptRecord: () => this.parts?.objectLayer.restartComparison(),
    freeSpace: (ballast) => this.parts?.fullDisk.freeSpace(ballast) ?? Promise.resolve(false),
    refreshRoom: () => this.parts?.fullDisk.refresh() ?? Promise.resolve(),
    onFull: () => this.parts?.fullDisk.noteFull(),
    isJustFilled: () => this.parts?.writes.isJustFilled ?? false,
    isLive: (uuid) => this.parts === null || this.parts.cluster.view().node(uuid)?.live === true,
    isQuorumFull: () => {
      if (this.parts === null) return false;
      const { cluster, objectLayer } = this.parts;
      return isQuorumFull(cluster.view(), () => objectLayer.replicator.voting());
    },
  };

  readonly backend = {
    onRecordMissing: () => this.parts?.antiEntropy.audit.suspect(),
  };

  readonly inventory: InventoryHooks = {
    onChange: (key) => this.parts?.index?.noteReplica(key),
    onQuarantine: (key) => void this.receivers.lostBlobs?.noteQuarantined(key),
    onLoss: (key, loss) => this.parts?.antiEntropy.noteLoss(key, loss),
  };

  readonly identity: IdentityHooks = {
    onChange: () => this.parts?.announceWorker?.wake(),
  };

  readonly writes: WriteStateHooks = {
    makeRoom: (sizeBytes) => this.parts?.reclaimer.makeRoom(sizeBytes) ?? Promise.resolve(),
    onShortageChange: () => this.parts?.announceWorker?.wake(),
    sparesHistory: () => this.parts?.reclaimer.sparesHistory ?? false,
  };

  readonly localPeer: LocalPeerHooks = {
    otherHolders: (key) => {
      if (this.parts === null) return [];
      const view = this.parts.cluster.view();
      // A Go node would have to send the whole blob for each range.
      const others = view.order(key).filter(({ uuid, peer }) => uuid !== view.self && !peer.isGo);
      return others.slice(0, 2 * view.maxReplication).map(({ peer }) => peer);
    },
  };

  readonly repairQueue: RepairQueueHooks = {
    onAdd: () => this.parts?.antiEntropy.repairWorker.wake(),
  };

  readonly cluster: ClusterHooks = {
    onViewChange: () => this.parts?.antiEntropy.reconcileWorker.wake(),
    onMeeting: () => this.parts?.objectLayer.pullIfIncomplete(),
    onSpreadChange: () => this.parts?.announceWorker?.wake(),
  };

  readonly exchange: ExchangeHooks = {
    onPeerReady: () => this.parts?.objectLayer.pullIfIncomplete(),
    onSettings: () => this.receivers.storedKeys?.renewIfEnded() ?? Promise.resolve(),
  };

  readonly collector: GarbageCollectorHooks = {
    onCollected: () => this.parts?.purgeWorker.wake(),
  };

  connect<Name extends keyof Receivers>(name: Name, receiver: NonNullable<Receivers[Name]>): void {
    this.receivers[name] = receiver;
  }

  assertConnected(): void {
    for (const [name, receiver] of Object.entries(this.receivers)) {
      if (receiver === null) throw new Error(`the node was built without connecting "${name}" to its wiring`);
    }
  }

  private get parts(): WiredParts | null {
    return this.receivers.parts;
  }
}
