import type { Buckets } from "../buckets/buckets.ts";
import type { Keyring } from "../encryption/keyring.ts";
import type { MetadataServices } from "../metadata/replication/replicator.ts";

interface ObjectServices extends MetadataServices {
  readonly buckets: Buckets;
  readonly keyring: Keyring;
  /** CASK_FILES_KEEP. */
  readonly keepMs: number;
  /** Wakes the garbage collector. */
  readonly onRemoval: () => void;
  /** Whether this node runs the background work that one node does for the whole cluster. */
  readonly isFirst: () => boolean;
}

/** The shared dependencies that a class in this folder uses. */
export type Uses<Name extends keyof ObjectServices> = Pick<ObjectServices, Name>;
