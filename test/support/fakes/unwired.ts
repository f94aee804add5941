import { NO_UPPER_LAYER } from "../../../src/dht/node/upper-layer.ts";
import { DhtWiring } from "../../../src/dht/node/wiring.ts";
import type { Refusals } from "../../../src/dht/repair/refusals.ts";
import type { BlobFates } from "../../../src/dht/replica/blob-fates.ts";
import { NO_EPOCHS, WITHOUT_HOMES } from "./no-epochs.ts";
import { stub } from "./stub.ts";

/** Returns hooks that do nothing, for a part that is tested without the rest of a node. */
export function unwired(): DhtWiring {
  return new DhtWiring(NO_UPPER_LAYER);
}

export const NO_REFUSALS = stub<Refusals>({ note: () => undefined, has: () => false, hasEver: () => false });

/** No blob has ended, or is about to. */
export const NO_FATES: BlobFates = NO_UPPER_LAYER.fates;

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
    ...WITHOUT_HOMES,
    fates: NO_FATES,
    onStored: () => undefined,
    onUnderReplicated: () => undefined,
    verifyOwn: async () => true,
    onFailed: async () => undefined,
  },
  heartbeat: { epochs: NO_EPOCHS, onClusterId: () => undefined },
  incoming: { assertSameCluster: async () => undefined },
  feedQuery: { authorize: () => undefined },
  handover: { beginErasure: () => undefined, pushMetadata: async () => true },
  repair: { refusals: NO_REFUSALS },
  reconcile: {
    epochs: NO_EPOCHS,
    refusals: NO_REFUSALS,
    deletionOf: () => null,
    fetchBans: async () => undefined,
    isInUse: async () => false,
    isInTransit: () => false,
    onCaughtUp: () => undefined,
    isRebuilding: () => false,
  },
};
