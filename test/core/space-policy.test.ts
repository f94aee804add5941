import * as fc from "fast-check";
import {
  admitsReplica,
  ballastBytesOf,
  handoverBytesOf,
  isShortOf,
  REPLICA_PURPOSES,
  reserveFor,
  roomFor,
  type SpaceUse,
  shortageOf,
} from "../../src/core/space-policy.ts";

const MIB = 2 ** 20;
const GIB = 2 ** 30;
const SEEDED = { seed: 1, numRuns: 500 };
const ORDER: SpaceUse[] = ["garbage", "extra-replica", "rebalance", "history", "repair", "upload", "rescue", "reclaim"];

const volumes = fc
  .record({ exponent: fc.integer({ min: 20, max: 46 }), keptPercent: fc.nat(50), freePermille: fc.nat(1_000) })
  .map(({ exponent, keptPercent, freePermille }) => {
    const totalBytes = 2 ** exponent;
    return {
      totalBytes,
      keepFreeBytes: (totalBytes * keptPercent) / 100,
      freeBytes: (totalBytes * freePermille) / 1_000,
    };
  });

test("on every volume, the uses give way in the documented order", async () => {
  const property = fc.property(volumes, (volume) => {
    const reserves = ORDER.map((use) => reserveFor(use, volume));
    expect(reserves).toEqual(reserves.toSorted((a, b) => b - a));
  });
  await fc.assert(property, SEEDED);
});

test("no replica of any size lets rebalancing cost history, repair stop uploads, or a rescue fill the disk", async () => {
  const property = fc.property(volumes, fc.nat(100), (volume, percent) => {
    const sizeBytes = (volume.freeBytes * percent) / 100;
    const after = { ...volume, freeBytes: volume.freeBytes - sizeBytes + 1 };
    if (admitsReplica("rebalance", sizeBytes, volume)) expect(roomFor("history", after)).toBeGreaterThan(0);
    if (admitsReplica("rescue", sizeBytes, volume)) expect(after.freeBytes).toBeGreaterThan(ballastBytesOf(volume));
    if (admitsReplica("repair", sizeBytes, volume)) expect(roomFor("upload", after)).toBeGreaterThan(0);
  });
  await fc.assert(property, SEEDED);
});

test.each(["rebalance", "repair"] as const)("a volume takes no replica for %s that it would hand over", (purpose) => {
  const volume = { totalBytes: 64 * MIB, keepFreeBytes: MIB, freeBytes: 16 * MIB };
  const spareBytes = -handoverBytesOf(volume);
  expect(admitsReplica(purpose, spareBytes / 2, volume)).toBe(true);
  expect(admitsReplica(purpose, spareBytes + 1, volume)).toBe(false);
});

test("a volume reports a shortage exactly if it refuses small replicas", async () => {
  const property = fc.property(volumes, fc.constantFrom(...REPLICA_PURPOSES), (volume, purpose) => {
    expect(isShortOf(purpose, shortageOf(volume, undefined))).toBe(!admitsReplica(purpose, 0, volume));
  });
  await fc.assert(property, SEEDED);
});

test("a shortage does not end with the first bytes that are freed", () => {
  const size = { totalBytes: 101 * GIB, keepFreeBytes: GIB };
  const limitBytes = reserveFor("rebalance", size);
  expect(shortageOf({ ...size, freeBytes: limitBytes + MIB }, "extra-replica")).toBe("extra-replica");
  expect(shortageOf({ ...size, freeBytes: limitBytes + MIB }, "rebalance")).toBe("rebalance");
  expect(shortageOf({ ...size, freeBytes: limitBytes + 2 * GIB }, "rebalance")).toBe("extra-replica");
});

test.each<[SpaceUse, number]>([
  ["extra-replica", 301],
  ["rebalance", 101],
  ["history", 2.1],
  ["repair", 1.6],
  ["upload", 1],
  ["rescue", 0.5],
])("a drive of 1,000 GiB with default settings has no room for %s below %d GiB", (use, gib) => {
  const reserveGib = reserveFor(use, { totalBytes: 1_000 * GIB, keepFreeBytes: GIB }) / GIB;
  expect(Number(reserveGib.toPrecision(3))).toBe(gib);
});
