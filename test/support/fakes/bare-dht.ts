import type { BlobRules } from "../../../src/api/serving/blob-context.ts";
import { MIB } from "../../../src/core/limits.ts";
import type { DhtCounters } from "../../../src/dht/node/dependencies.ts";

/** For a node on loopback that repairs and trims at once. */
export const DHT_SETTINGS = {
  CASK_BACKEND: "memory",
  CASK_HOST: "127.0.0.1",
  CASK_ACCESS_KEYS: [],
  CASK_GOSSIP_PORT: 0,
  CASK_GOSSIP_ENCRYPTION: "true",
  CASK_GOSSIP_PROFILE: "lan",
  CASK_HEARTBEAT_INTERVAL: 200,
  CASK_PLACEMENT: "ring",
  CASK_VNODES: 128,
  CASK_NAMES_QUORUM: "majority",
  CASK_WRITEABLE: true,
  CASK_KEEP_FREE: 0,
  CASK_MAX_UPLOAD_SIZE: 64 * MIB,
  CASK_CACHE_BYTES: 0,
  CASK_REPAIR_GRACE: 600_000,
  CASK_RECONCILE_INTERVAL: 200,
  CASK_AAE_INTERVAL: 0,
  CASK_TRIM_GRACE: 0,
  CASK_TRIM_DRY_RUN: false,
  CASK_REPAIR_RATE: 100 * MIB,
  CASK_SCRUB_RATE: 100 * MIB,
} as const;

export const NO_COUNTERS: DhtCounters = {
  rebalanced: () => undefined,
  deleted: () => undefined,
  quarantined: () => undefined,
  memberChanged: () => undefined,
};

/** Everybody may store and read every blob. */
export const NO_RULES: BlobRules = {
  assertUploadAllowed: () => undefined,
  noteStored: async () => undefined,
  mayBeBanned: () => false,
  assertNotBanned: async () => undefined,
  noteRead: async () => undefined,
  isPublic: () => true,
};
