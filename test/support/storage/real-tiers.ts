import { SystemClock } from "../../../src/core/async/clock.ts";
import { RateLimit } from "../../../src/core/async/rate-limit.ts";
import { DiskBackend } from "../../../src/dht/storage/disk/disk-backend.ts";
import type { FileStoreOptions } from "../../../src/dht/storage/disk/file-store.ts";

/** `files`: each replica is a file. `segments`: small replicas are in small segments. */
export type Tiers = "files" | "segments";

/** Opens the backend of a node on a real disk. */
export function openTiers(root: string, tiers: Tiers, options: Omit<FileStoreOptions, "root">): Promise<DiskBackend> {
  const clock = new SystemClock();
  return DiskBackend.open({
    ...options,
    root,
    clock,
    segmentBlobMaxBytes: tiers === "segments" ? 64 * 1024 : 0,
    maxSegmentBytes: 200_000,
    compactionRate: new RateLimit(Number.POSITIVE_INFINITY, clock),
  });
}
