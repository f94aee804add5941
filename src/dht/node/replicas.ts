import { messageOf } from "../../core/errors.ts";
import { Identity } from "../cluster/identity.ts";
import { RepairQueue } from "../repair/repair-queue.ts";
import { ReplicaGaps } from "../repair/replica-gaps.ts";
import { LocalPeer } from "../replica/local-peer.ts";
import { WriteState } from "../replica/write-state.ts";
import { Inventory } from "../storage/inventory.ts";
import type { OpenedBackend } from "../storage/open.ts";
import type { Building } from "./dependencies.ts";

/** This node's replicas. Needs no other node. */
export type Replicas = Awaited<ReturnType<typeof buildReplicas>>;

/** `isAlone`: this node has no neighbors and knows no other node. */
export async function buildReplicas(
  { config, machine, wiring, upper, counters, clock, random, log }: Building,
  { backend: inner, segments }: OpenedBackend,
  { isAlone }: { readonly isAlone: boolean },
) {
  const backend = new Inventory({ ...wiring.inventory, inner, known: segments?.known, pause: machine.pause });
  const identity = await Identity.load({
    ...wiring.identity,
    stateFolder: config.CASK_STATE_DIR,
    configuredUuid: config.CASK_UUID,
    store: backend.store,
    isAlone,
    isVolatile: config.CASK_BACKEND === "memory",
    files: machine.fileSystem,
    random,
  });
  if (segments?.hasLost) {
    try {
      // Blobs missing on this node may have been lost until it was compared with the others.
      await identity.markIncomplete();
      await segments.noteLoss();
    } catch (error) {
      // The node must still serve what it has. The next start detects the loss again.
      log.error({ err: error }, `could not save that blobs were lost: ${messageOf(error)}`);
    }
  }
  const { CASK_KEEP_FREE: keepFreeBytes, CASK_WRITEABLE: writeable } = config;
  const isDraining = () => identity.drainingSinceMs !== null;
  const writes = new WriteState({
    ...wiring.writes,
    backend,
    isInBucket: config.CASK_BACKEND === "s3",
    keepFreeBytes,
    writeable,
    isDraining,
    reservedBytes: upper.reservedBytes,
    metadata: upper.metadata,
    clock,
    log,
  });
  await writes.look(); // the first announcement needs the free space
  const queue = new RepairQueue(wiring.repairQueue);
  const gaps = new ReplicaGaps(clock);
  const { fates } = upper;
  const localPeer = new LocalPeer({
    ...wiring.localPeer,
    uuid: identity.uuid,
    backend,
    isIncomplete: () => identity.incomplete,
    writes,
    onQuarantined: (key) => {
      counters.quarantined();
      queue.add(key, 1); // the number of good replicas is unknown and may be low
    },
    fates,
    clock,
    log,
  });
  return { backend, identity, writes, queue, gaps, fates, localPeer };
}
