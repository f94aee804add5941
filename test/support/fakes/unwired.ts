import type { Refusals } from "../../../src/dht/repair/refusals.ts";
import type { BlobFates } from "../../../src/dht/replica/blob-fates.ts";
import type { MetadataHooks, MetadataStore } from "../../../src/model/metadata/store/metadata-store.ts";
import { Wiring } from "../../../src/server/node/wiring.ts";
import { stub } from "./stub.ts";

/** Returns hooks that do nothing, for a part that is tested without the rest of a node. */
export function unwired(): Wiring {
  return new Wiring();
}

export const NO_REFUSALS = stub<Refusals>({ note: () => undefined, has: () => false, hasEver: () => false });

/** No blob has ended, or is about to. */
export const NO_FATES: BlobFates = {
  deletionOf: () => null,
  tombstoneOf: () => null,
  isLossAccepted: () => false,
  isEndangered: () => false,
  noteUse: async () => undefined,
};

/** For `ended`: no lifecycle rule spares an upload. */
export const noneSpared = () => false;

/** For each part, callbacks that a node supplies from its other parts. These report nothing and allow everything. */
export const IDLE = {
  writes: {
    ...unwired().writes,
    isDraining: () => false,
    reservedBytes: () => 0,
    metadata: { isFull: false, isStuck: false },
  },
  localPeer: { ...unwired().localPeer, fates: NO_FATES },
  sqliteFile: { onDamaged: () => undefined },
  segments: { hasRoomFor: async () => true },
  put: {
    fates: NO_FATES,
    onStored: () => undefined,
    onUnderReplicated: () => undefined,
    onUnchecked: () => undefined,
    onFailed: async () => undefined,
  },
  heartbeat: { onClusterId: () => undefined },
  incoming: { assertSameCluster: async () => undefined },
  feedQuery: { authorize: () => undefined },
  handover: { beginErasure: () => undefined, pushMetadata: async () => true },
  repair: { refusals: NO_REFUSALS },
  reconcile: {
    refusals: NO_REFUSALS,
    deletionOf: () => null,
    fetchBans: async () => undefined,
    isInUse: async () => false,
    isInTransit: () => false,
    onCaughtUp: () => undefined,
    isRebuilding: () => false,
  },
};

/** Returns the hooks of a store, so that a test can replace one. */
export function hooksOf(metastore: MetadataStore): MetadataHooks {
  return metastore["options"].hooks;
}
