import type { Worker } from "../../core/async/worker.ts";
import type { OwnShareHooks } from "../blobs/own-share.ts";
import type { Cluster, ClusterHooks } from "../cluster/cluster.ts";
import type { EpochHooks, Epochs } from "../cluster/homes/epochs.ts";
import type { IdentityHooks } from "../cluster/identity.ts";
import type { AntiEntropy } from "../repair/anti-entropy.ts";
import type { RepairQueueHooks } from "../repair/repair-queue.ts";
import type { LocalPeerHooks } from "../replica/local-peer.ts";
import type { WriteStateHooks } from "../replica/write-state.ts";
import type { InventoryHooks } from "../storage/inventory.ts";
import type { UpperLayer } from "./upper-layer.ts";

interface LaterParts {
  readonly cluster: Cluster;
  readonly epochs: Epochs;
  readonly antiEntropy: AntiEntropy;
  /** Null without a cluster secret. */
  readonly placementWorker: Worker | null;
  /** Null without gossip. */
  readonly announceWorker: Worker | null;
}

/**
 * The calls that a part makes to parts that are built after it. Each part requires its hooks in its constructor, so the
 * compiler reports a missing one. Until `connect`, a hook has no receiver, and does nothing.
 */
export class DhtWiring {
  private readonly upper: UpperLayer;
  private parts: LaterParts | undefined;

  constructor(upper: UpperLayer) {
    this.upper = upper;
  }

  readonly inventory: InventoryHooks = {
    onChange: (key) => this.upper.onReplicaChange(key),
    onQuarantine: (key) => this.upper.onQuarantine(key),
    onLoss: (key, loss) => this.parts?.antiEntropy.noteLoss(key, loss),
  };

  readonly identity: IdentityHooks = {
    onChange: () => this.parts?.announceWorker?.wake(),
  };

  readonly writes: WriteStateHooks = {
    makeRoom: (sizeBytes) => this.upper.makeRoom(sizeBytes),
    onShortageChange: () => this.parts?.announceWorker?.wake(),
    sparesHistory: () => this.upper.sparesHistory(),
  };

  readonly localPeer: LocalPeerHooks = {
    otherHolders: (key) => {
      if (!this.parts) return [];
      const view = this.parts.cluster.view();
      // A Go node would have to send the whole blob for each range.
      const others = view.order(key).filter(({ uuid, peer }) => uuid !== view.self && !peer.isGo);
      return others.slice(0, 2 * view.maxReplication).map(({ peer }) => peer);
    },
  };

  readonly ownShare: OwnShareHooks = {
    isCaughtUp: () => this.parts !== undefined && this.parts.antiEntropy.progress().untilMs !== null,
  };

  readonly repairQueue: RepairQueueHooks = {
    onAdd: () => this.parts?.antiEntropy.repairWorker.wake(),
  };

  readonly cluster: ClusterHooks = {
    onViewChange: () => {
      this.parts?.antiEntropy.reconcileWorker.wake();
      this.parts?.epochs.noteViewChange();
    },
    onMeeting: () => this.upper.onMeeting(),
    onSpreadChange: () => this.parts?.announceWorker?.wake(),
    onEpochChange: () => this.parts?.placementWorker?.wake(),
  };

  readonly epochs: EpochHooks = {
    onDue: () => this.parts?.placementWorker?.wake(),
    onSaved: () => this.parts?.announceWorker?.wake(),
    onCheck: () => this.parts?.antiEntropy.reconcileWorker.wake(),
  };

  connect(parts: LaterParts): void {
    this.parts = parts;
  }
}
