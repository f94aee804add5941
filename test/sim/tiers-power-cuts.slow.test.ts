import type { DiskBackend } from "../../src/dht/storage/disk/disk-backend.ts";
import type { FileSystem } from "../../src/dht/storage/fs/file-system.ts";
import { IS_LONG_RUN, nightly } from "../support/long-run.ts";
import { type CrashedStorage, crashAtRandomCalls } from "../support/sim/crashes.ts";
import { withoutSyncs } from "../support/sim/left-out-syncs.ts";
import { damageInTiers, openSimTiers } from "../support/sim/sim-tiers.ts";
import { fetchBlob } from "../support/storage/store-blob.ts";

/** `SIM_SEED=n npx jest test/sim/tiers-power-cuts` replays one. */
const only = process.env["SIM_SEED"];
const SEEDS = only === undefined ? Array.from({ length: IS_LONG_RUN ? 400 : 150 }, (_, i) => i + 1) : [Number(only)];

/**
 * Blobs of up to 9,000 bytes: most are in segments, which soon are full, and the largest are files.
 */
function tiers(through: (files: FileSystem) => FileSystem = (files) => files): CrashedStorage {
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

describe("power cuts at random calls", () => {
  test(`${SEEDS.length} seeds with two cuts each lose no acknowledged blob, restore no removed one, and leave no partial one`, async () => {
    const startedMs = performance.now();
    const faults: string[] = [];
    const endedIn = new Set<string>();
    let acknowledged = 0;
    for (const seed of SEEDS) {
      const result = await crashAtRandomCalls(seed, tiers());
      faults.push(...result.faults);
      for (const call of result.endedIn) endedIn.add(call);
      acknowledged += result.acknowledged;
    }
    const seconds = ((performance.now() - startedMs) / 1000).toFixed(1);
    console.log(
      `${SEEDS.length} seeds in ${seconds} s, ${acknowledged} puts acknowledged, cut in ${[...endedIn].sort().join(", ")}`,
    );
    expect(faults).toEqual([]);
    if (only === undefined) {
      expect(acknowledged).toBeGreaterThan(5 * SEEDS.length);
      const calls = ["write segments", "datasync segments", "open segments", "read segments"];
      expect([...endedIn]).toEqual(expect.arrayContaining(calls));
    }
  }, 120_000);

  nightly(test).each([
    ["syncs of files", (what: string) => what === "file", /is partial|is lost|and exists/],
    ["syncs of folders", (what: string) => what === "folder", /is lost|and exists/],
  ] as const)("reveal within 50 seeds that %s are missing", async (_, isLeftOut, expected) => {
    for (let seed = 1; seed <= 50; seed++) {
      const { faults } = await crashAtRandomCalls(seed, tiers(withoutSyncs(isLeftOut)));
      if (faults.some((fault) => expected.test(fault))) return;
    }
    throw new Error("not found");
  });
});
