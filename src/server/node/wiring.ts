import type { Worker } from "../../core/async/worker.ts";
import type { Key } from "../../core/key.ts";
import type { Dht } from "../../dht/node/dht.ts";
import type { UpperLayer } from "../../dht/node/upper-layer.ts";
import type { StoredKeys } from "../../model/iam/stored-keys.ts";
import type { ExchangeHooks } from "../../model/metadata/replication/exchange.ts";
import type { GenerationToken } from "../../model/metadata/replication/generation-token.ts";
import type { Replicator } from "../../model/metadata/replication/replicator.ts";
import type { MetadataHooks, MetadataStore } from "../../model/metadata/store/metadata-store.ts";
import { type FullDisk, isQuorumFull } from "../../model/objects/gc/full-disk.ts";
import type { GarbageCollectorHooks } from "../../model/objects/gc/garbage-collector.ts";
import { isOfLiveVersion } from "../../model/objects/gc/replica-footers.ts";
import type { SpaceReclaimer } from "../../model/objects/gc/space-reclaimer.ts";
import type { LostBlobs } from "../../model/objects/standalone/lost-blobs.ts";
import { storedFates } from "../../model/objects/standalone/stored-fates.ts";

interface WiredParts {
  readonly dht: Dht;
  readonly fullDisk: FullDisk;
  readonly reclaimer: SpaceReclaimer;
  readonly objectLayer: {
    readonly replicator: Replicator;
    readonly generationToken: GenerationToken;
    pullIfIncomplete(): void;
    restartComparison(): void;
    rebuildOldCopy(): void;
  };
  readonly purgeWorker: Worker;
  readonly onSpaceChecked: () => Promise<void>;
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
    isJustFilled: () => this.parts?.dht.replicas.writes.isJustFilled ?? false,
    isLive: (uuid) => this.parts === null || this.parts.dht.members.cluster.view().node(uuid)?.live === true,
    isQuorumFull: () => {
      if (this.parts === null) return false;
      const { dht, objectLayer } = this.parts;
      return isQuorumFull(dht.members.cluster.view(), () => objectLayer.replicator.voting());
    },
  };

  readonly backend = {
    onRecordMissing: () => this.parts?.dht.antiEntropy.audit.suspect(),
  };

  readonly exchange: ExchangeHooks = {
    onPeerReady: () => this.parts?.objectLayer.pullIfIncomplete(),
    onSettings: () => this.receivers.storedKeys?.renewIfEnded() ?? Promise.resolve(),
  };

  readonly collector: GarbageCollectorHooks = {
    onCollected: () => this.parts?.purgeWorker.wake(),
  };

  /** What the blob cluster learns of the metadata and the objects. */
  upperLayerOf(metastore: MetadataStore): UpperLayer {
    const { backlog, room } = metastore;
    return {
      fates: storedFates(metastore),
      hasData: () => metastore.table.greatestId() !== null,
      metadata: room,
      reservedBytes: () => Math.max(backlog.reservedBytes, room.wantedBytes),
      makeRoom: (sizeBytes) => this.parts?.reclaimer.makeRoom(sizeBytes) ?? Promise.resolve(),
      sparesHistory: () => this.parts?.reclaimer.sparesHistory ?? false,
      onMeeting: () => this.parts?.objectLayer.pullIfIncomplete(),
      onReplicaChange: (key) => this.parts?.index?.noteReplica(key),
      onQuarantine: (key) => void this.receivers.lostBlobs?.noteQuarantined(key),
      onSpaceChecked: () => this.builtParts.onSpaceChecked(),
      pendingResignation: () => this.builtParts.objectLayer.replicator.pendingResignation(),
      fetchBans: () => this.builtParts.objectLayer.replicator.pull("all"),
      pushMetadata: (uuid) => this.builtParts.objectLayer.replicator.pushTo(uuid),
      isInUse: (key) => isOfLiveVersion({ backend: this.builtParts.dht.replicas.backend, metastore }, key),
    };
  }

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

  /** For the calls of workers, which start only when the node is built. */
  private get builtParts(): WiredParts {
    if (this.parts === null) throw new Error("a worker runs before its node is built");
    return this.parts;
  }
}
