import { SeededRandom } from "../support/fakes/seeded-random.ts";
import { SimDisk } from "../support/sim/sim-disk.ts";
import { SIM_LAYOUT, SIM_ROOT } from "../support/sim/sim-root.ts";
import { openSimTiers } from "../support/sim/sim-tiers.ts";
import { simTiersConformance } from "../support/sim/tiers-conformance.ts";
import { fetchBlob, storeBlob } from "../support/storage/store-blob.ts";

simTiersConformance("segments and files, simulated");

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
