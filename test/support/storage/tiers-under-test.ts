import { readFile, writeFile } from "node:fs/promises";
import { join } from "node:path";
import { type Clock, SystemClock } from "../../../src/core/async/clock.ts";
import { RateLimit } from "../../../src/core/async/rate-limit.ts";
import { SystemRandom } from "../../../src/core/random.ts";
import { DiskBackend, type DiskBackendOptions } from "../../../src/dht/storage/disk/disk-backend.ts";
import { type FileSystem, systemFiles } from "../../../src/dht/storage/fs/file-system.ts";
import { Layout } from "../../../src/dht/storage/fs/layout.ts";
import { Inventory } from "../../../src/dht/storage/inventory.ts";
import type { BackendUnderTest } from "../../conformance/backend.ts";
import { unwired } from "../fakes/unwired.ts";
import { damagedSegment, recordAt } from "./segment-records.ts";

export function openWithSegments(
  root: string,
  files: FileSystem = systemFiles,
  clock: Clock = new SystemClock(),
  more: Partial<DiskBackendOptions> = {},
): Promise<DiskBackend> {
  return DiskBackend.open({
    root,
    files,
    random: new SystemRandom(),
    clock,
    onNotice: () => undefined,
    segmentBlobMaxBytes: 512 * 1024,
    compactionRate: new RateLimit(Number.POSITIVE_INFINITY, clock),
    ...more,
  });
}

/** Segments and files in `root`, for the conformance tests. */
export async function tiersUnderTest(
  root: string,
  { isInInventory }: { isInInventory: boolean },
): Promise<BackendUnderTest> {
  const tiers = await openWithSegments(root);
  const backend = isInInventory ? new Inventory({ ...unwired().inventory, inner: tiers, known: tiers.known }) : tiers;
  if (backend instanceof Inventory) await backend.load();
  return {
    backend,
    damageIsHidden: true,
    damage: async (key, bytes) => {
      const stat = await tiers.stat(key);
      const at = stat && recordAt(stat);
      if (!at) return writeFile(new Layout(root).blob(key), bytes);
      const path = join(root, at.file);
      await writeFile(path, damagedSegment(await readFile(path), at, bytes));
    },
  };
}
