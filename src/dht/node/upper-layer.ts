import type { Key } from "../../core/key.ts";
import type { AntiEntropyOptions } from "../repair/anti-entropy.ts";
import type { BlobFates } from "../replica/blob-fates.ts";
import type { WriteStateOptions } from "../replica/write-state.ts";

/**
 * All that the blob cluster knows of what is built on it. That layer decides when a blob ends, and keeps its metadata
 * on the same drives.
 */
export interface UpperLayer
  extends Pick<WriteStateOptions, "reservedBytes" | "metadata" | "makeRoom" | "sparesHistory">,
    Pick<AntiEntropyOptions, "pendingResignation" | "fetchBans" | "isInUse"> {
  readonly fates: BlobFates;
  /** Whether it has stored anything, so that this node must not join another cluster. */
  hasData(): boolean;
  /** Brings a node up to date before it gets the replicas of a full drive. Resolves with whether that has succeeded. */
  pushMetadata(uuid: string): Promise<boolean>;
  /** Another node has answered. */
  onMeeting(): void;
  /** A replica was stored or removed. */
  onReplicaChange(key: Key): void;
  onQuarantine(key: Key): void;
  /** The free space has just been measured. */
  onSpaceChecked(): Promise<void>;
}

/** With this, no blob ever ends, and replicas have the drive to themselves. */
export const NO_UPPER_LAYER: UpperLayer = {
  fates: {
    deletionOf: () => null,
    tombstoneOf: () => null,
    isLossAccepted: () => false,
    isEndangered: () => false,
    noteUse: async () => undefined,
  },
  reservedBytes: () => 0,
  metadata: { isFull: false, isStuck: false },
  makeRoom: async () => undefined,
  sparesHistory: () => false,
  pendingResignation: async () => null,
  fetchBans: async () => undefined,
  isInUse: async () => false,
  hasData: () => false,
  pushMetadata: async () => true,
  onMeeting: () => undefined,
  onReplicaChange: () => undefined,
  onQuarantine: () => undefined,
  onSpaceChecked: async () => undefined,
};
