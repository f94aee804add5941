import { ByteBudget } from "../../src/core/memory/byte-budget.ts";
import { backendConformance } from "../conformance/backend.ts";
import { SeededRandom } from "../support/fakes/seeded-random.ts";
import { firstOrAll } from "../support/long-run.ts";
import { SimDisk } from "../support/sim/sim-disk.ts";
import { SIM_LAYOUT, SIM_ROOT } from "../support/sim/sim-root.ts";
import { damageInTiers, openSimTiers } from "../support/sim/sim-tiers.ts";
import { fetchBlob, storeBlob } from "../support/storage/store-blob.ts";

for (const [name, options] of firstOrAll(1, [
  ["segments and files, simulated", {}],
  ["small segments, simulated", { maxSegmentBytes: 100_000 }],
  ["segments and files, simulated, without memory for staged writes", { stageBudget: new ByteBudget(0) }],
] as const)) {
  backendConformance(name, async () => {
    const disk = new SimDisk();
    const backend = await openSimTiers(disk, { random: new SeededRandom(1), ...options });
    return { backend, damage: (key, bytes) => damageInTiers(disk, backend, key, bytes), damageIsHidden: true };
  });
}

test("stores even the empty blob as a file if segments are disabled, because the format of the folder may not support them", async () => {
  const disk = new SimDisk();
  const backend = await openSimTiers(disk, { random: new SeededRandom(1), segmentBlobMaxBytes: 0 });
  const { key } = await storeBlob(backend, Buffer.alloc(0));
  expect(disk.has(SIM_LAYOUT.blob(key))).toBe(true);
  expect(disk.namesIn(`${SIM_ROOT}/segments`)).toEqual([]);
  await backend.close();
});

test("restores a damaged segment header at the next listing, because a restart would find no record without it", async () => {
  const disk = new SimDisk();
  const random = new SeededRandom(1);
  const notices: string[] = [];
  const backend = await openSimTiers(disk, { random, onNotice: (message) => notices.push(message) });
  const bytes = Buffer.from("small");
  const { key } = await storeBlob(backend, bytes);
  disk.rot(`${SIM_ROOT}/segments/00000001.seg`, (segment) => segment.fill(0, 0, 64));
  for await (const _key of backend.keys());
  expect(notices).toEqual([expect.stringContaining("restored the damaged header")]);
  const found = await openSimTiers(disk.crash(random), { random });
  expect(found.hasLost).toBe(false);
  expect(await fetchBlob(found, key)).toEqual(bytes);
});
