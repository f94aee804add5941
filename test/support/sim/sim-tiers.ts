import { RateLimit } from "../../../src/core/async/rate-limit.ts";
import type { Key } from "../../../src/core/key.ts";
import type { ByteBudget } from "../../../src/core/memory/byte-budget.ts";
import type { Random } from "../../../src/core/random.ts";
import { DiskBackend } from "../../../src/dht/storage/disk/disk-backend.ts";
import type { FileSystem } from "../../../src/dht/storage/fs/file-system.ts";
import { ManualClock } from "../fakes/manual-clock.ts";
import { damagedSegment, recordAt } from "../storage/segment-records.ts";
import type { SimDisk } from "./sim-disk.ts";
import type { SimProcess } from "./sim-process.ts";
import { SIM_LAYOUT, SIM_ROOT } from "./sim-root.ts";

export interface SimTiersOptions {
  readonly random: Random;
  readonly process?: SimProcess;
  readonly through?: (files: FileSystem) => FileSystem;
  readonly segmentBlobMaxBytes?: number;
  readonly maxSegmentBytes?: number;
  readonly keepFreeBytes?: number;
  readonly stageBudget?: ByteBudget;
  readonly onNotice?: (message: string) => void;
}

/** Opens segments and files on a simulated disk for one process. */
export function openSimTiers(disk: SimDisk, options: SimTiersOptions): Promise<DiskBackend> {
  const { random, process = disk.start(), through = (files) => files, ...rest } = options;
  const clock = new ManualClock();
  return DiskBackend.open({
    segmentBlobMaxBytes: 512 * 1024,
    onNotice: () => undefined,
    ...rest,
    root: SIM_ROOT,
    random,
    clock,
    compactionRate: new RateLimit(Number.POSITIVE_INFINITY, clock),
    files: through(process.files),
    takeLock: process.takeLock,
  });
}

/** Replaces the bytes of a replica in a segment or file. */
export async function damageInTiers(disk: SimDisk, backend: DiskBackend, key: Key, bytes: Uint8Array): Promise<void> {
  const stat = await backend.stat(key);
  const at = stat && recordAt(stat);
  if (!at) disk.put(SIM_LAYOUT.blob(key), bytes);
  else disk.rot(`${SIM_ROOT}/${at.file}`, (segment) => damagedSegment(segment, at, bytes));
}
