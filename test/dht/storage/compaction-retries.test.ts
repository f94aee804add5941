import { keyOfBytes } from "../../../src/core/key.ts";
import { SeededRandom } from "../../support/fakes/seeded-random.ts";
import { SimDisk } from "../../support/sim/sim-disk.ts";
import { openSimTiers } from "../../support/sim/sim-tiers.ts";
import { bytesOf, storeBlob } from "../../support/storage/store-blob.ts";

test("a segment with a bad sector takes no more space with each attempt to compact it", async () => {
  const disk = new SimDisk();
  const limits = { maxSegmentBytes: 2 ** 22, segmentBlobMaxBytes: 2 ** 16 };
  const backend = await openSimTiers(disk, { random: new SeededRandom(1), ...limits });
  const blobs = Array.from({ length: 145 }, (_, i) => bytesOf(60_000, i + 1));
  const remove = async (blob: Buffer) => {
    const key = keyOfBytes(blob);
    await backend.delete(key, (await backend.stat(key))!.generation);
  };
  // The second segment begins with a deletion record that the first one needs, and is mostly garbage.
  for (const blob of blobs.slice(0, 71)) await storeBlob(backend, blob);
  await remove(blobs[0]!);
  for (const blob of blobs.slice(71)) await storeBlob(backend, blob);
  for (const blob of blobs.slice(71, 135)) await remove(blob);

  const writeCounts: number[] = [];
  for (let attempt = 0; attempt < 3; attempt++) {
    let readCount = 0;
    let writeCount = 0;
    disk.beforeCall = ({ name, path, bytes = 0 }) => {
      if (name.startsWith("write")) writeCount++;
      const isScan = name === "read" && path.endsWith("2.seg") && bytes > 2 ** 16;
      if (isScan && ++readCount === 3) throw Object.assign(new Error("EIO"), { code: "EIO" });
    };
    await expect(backend.compact(new AbortController().signal)).rejects.toThrow();
    writeCounts.push(writeCount);
  }
  expect(writeCounts.map((count) => count > 0)).toEqual([true, false, false]);
});
