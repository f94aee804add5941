import { keyOfBytes } from "../../../src/core/key.ts";
import { KIB, MIB } from "../../../src/core/limits.ts";
import { reserveFor } from "../../../src/core/space-policy.ts";
import type { DiskBackend } from "../../../src/dht/storage/disk/disk-backend.ts";
import { SeededRandom } from "../../support/fakes/seeded-random.ts";
import { SimDisk } from "../../support/sim/sim-disk.ts";
import { SIM_LAYOUT, SIM_ROOT } from "../../support/sim/sim-root.ts";
import { openSimTiers, type SimTiersOptions } from "../../support/sim/sim-tiers.ts";
import { bytesOf, fetchBlob, listKeys, storeBlob } from "../../support/storage/store-blob.ts";

const SEGMENTS = `${SIM_ROOT}/segments`;
const BLOB_BYTES = 10 * KIB;
const BLOBS = Array.from({ length: 40 }, (_, i) => bytesOf(BLOB_BYTES, i + 1));
const random = new SeededRandom(1);

function open(disk: SimDisk, options: Partial<SimTiersOptions> = {}): Promise<DiskBackend> {
  return openSimTiers(disk, { random, ...options });
}

async function filled(options: Partial<SimTiersOptions> = {}, blobs = BLOBS) {
  const disk = new SimDisk({ totalBytes: 128 * MIB });
  const backend = await open(disk, options);
  for (const blob of blobs) await storeBlob(backend, blob);
  return { disk, backend };
}

/** Returns the other blobs. */
async function deleteEvery(nth: number, backend: DiskBackend, blobs = BLOBS): Promise<Buffer[]> {
  for (const key of blobs.filter((_, i) => i % nth === 0).map(keyOfBytes)) {
    await backend.delete(key, (await backend.stat(key))!.generation);
  }
  return blobs.filter((_, i) => i % nth !== 0);
}

/** Returns the number of steps that did something. */
async function compactAll(backend: DiskBackend): Promise<number> {
  for (let count = 0; count < 100; count++) {
    if ((await backend.compact(new AbortController().signal)).segment === null) return count;
  }
  throw new Error("compaction does not end");
}

async function expectExactly(backend: DiskBackend, blobs: readonly Buffer[]): Promise<void> {
  expect(backend.hasLost).toBe(false);
  expect(await listKeys(backend)).toEqual(blobs.map(keyOfBytes).sort());
  for (const blob of blobs) expect(await fetchBlob(backend, keyOfBytes(blob))).toEqual(blob);
}

/** Other data takes the rest of the disk, whose size stays large enough for a ballast. */
function leave(disk: SimDisk, freeBytes: number): void {
  disk["usedBytes"] += 16 * MIB;
  disk.freeBytes = freeBytes;
}

describe("the ballast", () => {
  const options = { keepFreeBytes: 128 * KIB };

  test("takes half of CASK_KEEP_FREE, and counts as free", async () => {
    const { disk, backend } = await filled(options);
    const before = await backend.space();
    await compactAll(backend);
    expect(disk.bytesOf(SIM_LAYOUT.ballast).length).toBe(64 * KIB);
    expect(await backend.space()).toEqual(before);
  });

  test("lets deletions and compaction work on a full disk, and comes back afterwards", async () => {
    const { disk, backend } = await filled(options);
    await compactAll(backend);
    leave(disk, 0);
    const kept = await deleteEvery(2, backend);
    await compactAll(backend);
    await expectExactly(backend, kept);
    expect((await backend.space()).reclaimableBytes).toBe(0);
    expect(disk.bytesOf(SIM_LAYOUT.ballast).length).toBe(64 * KIB);
  });

  test("is not spent on uploads", async () => {
    const { disk, backend } = await filled(options, []);
    await compactAll(backend);
    leave(disk, 0);
    await expect(storeBlob(backend, bytesOf(BLOB_BYTES))).rejects.toMatchObject({ code: "NO_SPACE" });
    expect(disk.bytesOf(SIM_LAYOUT.ballast).length).toBe(64 * KIB);
  });
});

describe("compaction", () => {
  test("takes a segment that is three quarters used only when space is short", async () => {
    const { disk, backend } = await filled();
    await deleteEvery(4, backend);
    expect(await compactAll(backend)).toBe(0);
    const { reclaimableBytes, soonFreeBytes } = await backend.space();
    expect(reclaimableBytes).toBe(10 * (BLOB_BYTES + 48));
    expect(soonFreeBytes).toBe(0);
    leave(disk, MIB);
    expect((await backend.space()).soonFreeBytes).toBe(reclaimableBytes);
    await compactAll(backend);
    expect((await backend.space()).reclaimableBytes).toBe(0);
  });

  test("does not copy nine bytes to free one while repair and uploads have room", async () => {
    const { disk, backend } = await filled();
    await deleteEvery(10, backend);
    leave(disk, 2 * MIB);
    const volume = { totalBytes: Number((await backend.space()).totalBytes), keepFreeBytes: 0 };
    expect(reserveFor("repair", volume)).toBeLessThan(2 * MIB);
    expect(reserveFor("history", volume)).toBeGreaterThan(2 * MIB);
    expect(await compactAll(backend)).toBe(0);
    expect((await backend.space()).soonFreeBytes).toBe(0);
  });

  test("moves tiny blobs only once", async () => {
    const tiny = Array.from({ length: 200 }, (_, i) => bytesOf(40, i + 1));
    const { disk, backend } = await filled({}, tiny);
    await deleteEvery(3, backend, tiny);
    leave(disk, MIB);
    expect(await compactAll(backend)).toBe(1);
  });
});

describe("compaction on a full disk", () => {
  const MANY = Array.from({ length: 200 }, (_, i) => bytesOf(BLOB_BYTES, i + 1));
  const DAY_MS = 86_400_000;
  const reclaimable = async (backend: DiskBackend) => (await backend.space()).reclaimableBytes;

  test.each([
    { nth: 10, maxSegmentBytes: 256 * KIB },
    { nth: 10, maxSegmentBytes: 4 * MIB },
    { nth: 100, maxSegmentBytes: MIB },
    { nth: 100, maxSegmentBytes: 4 * MIB },
  ])("frees every $nth th blob, in segments of $maxSegmentBytes bytes", async ({ nth, maxSegmentBytes }) => {
    const { disk, backend } = await filled({ maxSegmentBytes, keepFreeBytes: 8 * MIB }, MANY);
    const kept = await deleteEvery(nth, backend, MANY);
    leave(disk, MIB);
    await compactAll(backend);
    expect(await reclaimable(backend)).toBe(0);
    await expectExactly(backend, kept);
    await expectExactly(await open(disk.crash(random)), kept);
  });

  test("announces what it is sure to free, so that no history gives way for it", async () => {
    const { disk, backend } = await filled();
    await deleteEvery(10, backend);
    leave(disk, MIB);
    expect((await backend.space()).soonFreeBytes).toBe(4 * (BLOB_BYTES + 48));
  });

  test("stops when the disk has room again", async () => {
    const { disk, backend } = await filled({ maxSegmentBytes: 256 * KIB }, MANY);
    await deleteEvery(20, backend, MANY);
    leave(disk, MIB);
    expect((await backend.compact(new AbortController().signal)).segment).not.toBeNull();
    disk.freeBytes = 16 * MIB;
    expect(await compactAll(backend)).toBe(0);
    expect(await reclaimable(backend)).toBeGreaterThan(0);
  });

  test("rewrites all data only once a day for single blobs, but at any time for a twentieth of it", async () => {
    const { disk, backend } = await filled({ maxSegmentBytes: 4 * MIB, keepFreeBytes: 8 * MIB }, MANY);
    leave(disk, 6 * MIB);
    let kept: Buffer[] = MANY;
    const deleteAndCompact = async (nth: number) => {
      kept = await deleteEvery(nth, backend, kept);
      return compactAll(backend);
    };
    expect(await deleteAndCompact(MANY.length)).toBe(1);
    expect(await deleteAndCompact(MANY.length)).toBe(0);
    jest.spyOn(backend["options"].clock, "nowMs").mockReturnValue(backend["options"].clock.nowMs() + DAY_MS);
    expect(await compactAll(backend)).toBe(1);
    expect(await deleteAndCompact(MANY.length)).toBe(0);
    expect(await deleteAndCompact(20)).toBe(1);
    expect(await reclaimable(backend)).toBe(0);
  });

  test("leaves tiny blobs alone if moving them takes more space than it frees", async () => {
    const tiny = Array.from({ length: 400 }, (_, i) => bytesOf(40, i + 1));
    const { disk, backend } = await filled({}, tiny);
    await deleteEvery(10, backend, tiny);
    leave(disk, MIB);
    expect(await compactAll(backend)).toBe(0);
  });
});

describe("a segment whose blobs don't fit into the free space, without a ballast,", () => {
  async function stuck(freeBytes = 48 * KIB) {
    const blobs = BLOBS.slice(0, 10);
    const { disk, backend } = await filled({}, blobs);
    const kept = await deleteEvery(2, backend, blobs);
    await backend.close();
    leave(disk, freeBytes);
    return { disk, kept };
  }

  test("is served on a full disk, and compacted as soon as one blob fits", async () => {
    const { disk, kept } = await stuck(0);
    const backend = await open(disk);
    await expectExactly(backend, kept);
    disk.freeBytes = 16 * KIB;
    await compactAll(backend);
    expect(disk.has(`${SEGMENTS}/00000001.seg`)).toBe(true);
    disk.freeBytes = 32 * KIB;
    await compactAll(backend);
    expect(disk.freeBytes).toBeGreaterThan(32 * KIB + 4 * BLOB_BYTES);
    await expectExactly(backend, kept);
  });

  test("neither loses nor brings back a blob, wherever the power fails during its compaction", async () => {
    for (let changeCount = 0, isFinished = false; !isFinished; changeCount++) {
      const { disk, kept } = await stuck();
      const backend = await open(disk);
      let leftCount = changeCount;
      const crashed = new Promise<SimDisk>((resolve) => {
        disk.beforeCall = ({ name }) => {
          if (/sync|write|truncate/.test(name) && leftCount-- === 0) resolve(disk.crash(random));
          return undefined;
        };
      });
      const after = await Promise.race([crashed, compactAll(backend).then(() => null)]);
      isFinished = after === null;
      disk.beforeCall = () => undefined;
      await expectExactly(await open(after ?? disk.crash(random)), kept);
    }
  }, 120_000);

  test("survives a crash after each truncation, with deletions before and after the checkpoint", async () => {
    let { disk, backend } = await filled();
    const checkpointed = await deleteEvery(3, backend);
    await backend["segments"].checkpoint();
    let kept = await deleteEvery(4, backend, checkpointed);
    disk = disk.crash(random);
    backend = await open(disk); // cuts off the zeros ahead, which would make room
    for (let round = 0; round < 4; round++) {
      leave(disk, 48 * KIB);
      const segments = backend["segments"];
      const truncate = segments.truncate.bind(segments);
      segments.truncate = async (...args) => {
        await truncate(...args);
        throw new Error("interrupted");
      };
      await expect(compactAll(backend)).rejects.toThrow("interrupted");
      disk = disk.crash(random);
      backend = await open(disk);
      await expectExactly(backend, kept);
      kept = await deleteEvery(kept.length, backend, kept);
      if (round === 1) await backend["segments"].checkpoint();
    }
  });

  test("keeps the checkpoint, which alone knows a record whose header is damaged", async () => {
    const { disk, kept } = await stuck();
    const backend = await open(disk);
    const checkpoint = Buffer.from(disk.bytesOf(`${SEGMENTS}/checkpoint`));
    jest.spyOn(backend["segments"], "drop").mockRejectedValue(new Error("interrupted"));
    await expect(compactAll(backend)).rejects.toThrow("interrupted");
    expect(disk.bytesOf(`${SEGMENTS}/00000001.seg`).length).toBeLessThan(9 * BLOB_BYTES);
    expect(disk.bytesOf(`${SEGMENTS}/checkpoint`)).toEqual(checkpoint);
    await expectExactly(await open(disk.crash(random)), kept);
  });

  test("counts as unerased until a truncation that has failed is repeated", async () => {
    const { disk, kept } = await stuck();
    const backend = await open(disk);
    jest.spyOn(backend["segments"]["folder"], "truncate").mockRejectedValueOnce(new Error("EIO"));
    await expect(compactAll(backend)).rejects.toThrow("truncating");
    expect(backend.unerasedCount).toBe(1);
    await compactAll(backend);
    expect(backend.unerasedCount).toBe(0);
    await expectExactly(await open(disk.crash(random)), kept);
  });

  test("is missed if it vanishes after a truncation", async () => {
    const { disk } = await stuck();
    const backend = await open(disk);
    jest.spyOn(backend["segments"], "drop").mockRejectedValue(new Error("interrupted"));
    await expect(compactAll(backend)).rejects.toThrow("interrupted");
    const after = disk.crash(random);
    after.remove(`${SEGMENTS}/00000001.seg`);
    expect((await open(after)).hasLost).toBe(true);
  });
});

test("a checkpoint does not take the last space", async () => {
  const large = bytesOf(256 * KIB); // overwrites the zeros ahead, which closing would free
  const tiny = Array.from({ length: 200 }, (_, i) => bytesOf(40, i + 1));
  const { disk, backend } = await filled({}, tiny);
  await storeBlob(backend, large);
  leave(disk, 8 * KIB);
  await backend.close();
  expect(disk.namesIn(SEGMENTS)).toEqual(["00000001.seg"]);
  await expectExactly(await open(disk), [...tiny, large]);
});

test("a segment is missed although it was still empty at the last checkpoint", async () => {
  const { disk, backend } = await filled();
  await deleteEvery(1, backend);
  await compactAll(backend);
  await backend["segments"].checkpoint();
  await storeBlob(backend, bytesOf(BLOB_BYTES));
  const after = disk.crash(random);
  after.remove(`${SEGMENTS}/00000002.seg`);
  expect((await open(after)).hasLost).toBe(true);
});
