import type { DiskBackend } from "../../../src/dht/storage/disk/disk-backend.ts";
import type { FileSystem } from "../../../src/dht/storage/fs/file-system.ts";
import { fetchBlob } from "../storage/store-blob.ts";
import { type CrashedStorage, crashAtRandomCalls } from "./crashes.ts";
import { REPLAYED_SEED } from "./cut-seeds.ts";
import { damageInTiers, openSimTiers } from "./sim-tiers.ts";

/**
 * Blobs of up to 9,000 bytes: most are in segments, which soon are full, and the largest are files.
 */
export function tiers(through: (files: FileSystem) => FileSystem = (files) => files): CrashedStorage {
  return {
    open: (disk, { random, process }) => {
      const sizes = { segmentBlobMaxBytes: 5_000, maxSegmentBytes: 30_000 };
      return openSimTiers(disk, process ? { random, process, through, ...sizes } : { random, ...sizes });
    },
    spoil: async (disk, backend, key) => {
      const bytes = await fetchBlob(backend, key);
      if (bytes) await damageInTiers(disk, backend as DiskBackend, key, bytes.subarray(0, -1));
      return bytes !== null;
    },
    restartedShare: 0.5,
    tidy: (backend) => (backend as DiskBackend).compact(new AbortController().signal),
  };
}

export function testCutsInTiers(seeds: readonly number[]): void {
  test(`${seeds.length} seeds with two cuts each lose no acknowledged blob, restore no removed one, and leave no partial one`, async () => {
    const startedMs = performance.now();
    const faults: string[] = [];
    const endedIn = new Set<string>();
    let acknowledged = 0;
    for (const seed of seeds) {
      const result = await crashAtRandomCalls(seed, tiers());
      faults.push(...result.faults);
      for (const call of result.endedIn) endedIn.add(call);
      acknowledged += result.acknowledged;
    }
    const seconds = ((performance.now() - startedMs) / 1000).toFixed(1);
    console.log(
      `${seeds.length} seeds in ${seconds} s, ${acknowledged} puts acknowledged, cut in ${[...endedIn].sort().join(", ")}`,
    );
    expect(faults).toEqual([]);
    if (REPLAYED_SEED === undefined) {
      expect(acknowledged).toBeGreaterThan(5 * seeds.length);
      const calls = ["write segments", "datasync segments", "open segments", "read segments"];
      expect([...endedIn]).toEqual(expect.arrayContaining(calls));
    }
  }, 120_000);
}
