import { buffer } from "node:stream/consumers";
import { type Key, keyOfBytes } from "../../../src/core/key.ts";
import type { DiskBackend } from "../../../src/dht/storage/disk/disk-backend.ts";
import { Layout } from "../../../src/dht/storage/fs/layout.ts";
import { SeededRandom } from "../../support/fakes/seeded-random.ts";
import { SimDisk } from "../../support/sim/sim-disk.ts";
import { simError } from "../../support/sim/sim-errors.ts";
import { SIM_ROOT } from "../../support/sim/sim-root.ts";
import { openSimTiers } from "../../support/sim/sim-tiers.ts";
import { bytesOf, fetchBlob, listKeys, storeBlob } from "../../support/storage/store-blob.ts";

const FOLDER = `${SIM_ROOT}/segments`;
const FIRST = `${FOLDER}/00000001.seg`;
const BLOBS = [1, 2, 3].map((seed) => bytesOf(500, seed));
const KEYS = BLOBS.map((bytes) => keyOfBytes(bytes)).sort();
const { signal } = new AbortController();

async function setUp() {
  const disk = new SimDisk();
  const backend = await openSimTiers(disk, { random: new SeededRandom(1) });
  for (const bytes of BLOBS) await storeBlob(backend, bytes);
  const afterPowerCut = () => openSimTiers(disk.crash(new SeededRandom(1)), { random: new SeededRandom(2) });
  return { disk, backend, afterPowerCut };
}

/** Verifies replicas as a node does, and returns their keys. */
async function inspect(backend: DiskBackend): Promise<Key[]> {
  const read: Key[] = [];
  await backend.inspect(async (key) => {
    read.push(key);
    const blob = (await backend.get(key))!;
    const bytes = await buffer(blob.chunks());
    if (keyOfBytes(bytes) !== key) await backend.quarantine(key, blob.generation);
  });
  return read;
}

test("reads no record of sound segments", async () => {
  const { backend } = await setUp();
  expect(await inspect(backend)).toEqual([]);
});

test("saves the records of a deleted segment that is still open, and accepts uploads again", async () => {
  const { disk, backend, afterPowerCut } = await setUp();
  await fetchBlob(backend, KEYS[0]!);
  disk.remove(FIRST);
  await expect(storeBlob(backend, bytesOf(500, 4))).rejects.toThrow("deleted or replaced");
  expect(await inspect(backend)).toEqual(KEYS);
  const { key } = await storeBlob(backend, bytesOf(500, 4));
  await backend.compact(signal);
  expect(await inspect(backend)).toEqual([]);

  const restarted = await afterPowerCut();
  expect(await listKeys(restarted)).toEqual([...KEYS, key].sort());
  expect(restarted.hasLost).toBe(false);
});

test("quarantines the records of a deleted segment that is not open", async () => {
  const { disk, backend } = await setUp();
  disk.remove(FIRST);
  expect(await inspect(backend)).toEqual(KEYS);
  await backend.compact(signal);
  expect(await listKeys(backend)).toEqual([]);
  expect(backend.quarantinedKeys().sort()).toEqual(KEYS);
});

test("fails as long as the records of a deleted segment can't be written again", async () => {
  const { disk, backend } = await setUp();
  await fetchBlob(backend, KEYS[0]!);
  disk.remove(FIRST);
  disk.beforeCall = ({ name, bytes = 0 }) =>
    name === "write" && bytes > 500 ? simError("ENOSPC", name, FOLDER) : undefined;
  await expect(inspect(backend)).rejects.toThrow("could not be written again");
  expect(backend.hasSuspects).toBe(true);
  disk.beforeCall = () => undefined;
  expect(await inspect(backend)).toEqual(KEYS);
  expect(backend.quarantinedKeys()).toEqual([]);
});

test("reads a truncated segment once, keeps what is left of it, and appends to it no more", async () => {
  const { disk, backend } = await setUp();
  disk.rot(FIRST, (bytes) => bytes.subarray(0, 700));
  expect(await inspect(backend)).toEqual(KEYS);
  expect(await listKeys(backend)).toEqual([keyOfBytes(BLOBS[0]!)]);
  expect(disk.bytesOf(FIRST)).toHaveLength(700);
  expect(await inspect(backend)).toEqual([]);
});

test.each([0, 20])("an upload does not extend a truncated segment, which had %i more small ones", async (count) => {
  const { disk, backend, afterPowerCut } = await setUp();
  for (let i = 0; i < count; i++) await storeBlob(backend, bytesOf(500, 10 + i)); // these bring zeros ahead
  disk.rot(FIRST, (bytes) => bytes.subarray(0, 700));
  const { key } = await storeBlob(backend, bytesOf(500, 4));
  expect(disk.bytesOf(FIRST)).toHaveLength(700);
  expect(backend.hasSuspects).toBe(true);
  const left = [keyOfBytes(BLOBS[0]!), key].sort();
  expect(await listKeys(await afterPowerCut())).toEqual(left);
});

test("a truncated segment takes an upload if no other can be created, and is inspected all the same", async () => {
  const { disk, backend } = await setUp();
  disk.rot(FIRST, (bytes) => bytes.subarray(0, 64));
  disk.beforeCall = ({ name }) => (name === "open" ? simError("ENOSPC", name, FOLDER) : undefined);
  const { key } = await storeBlob(backend, bytesOf(500, 4));
  disk.beforeCall = () => undefined;
  await inspect(backend);
  expect(await listKeys(backend)).toEqual([key]);
});

test("a read that finds a hole makes its segment suspect, although its size is right", async () => {
  const { disk, backend } = await setUp();
  disk.rot(FIRST, (bytes) => Buffer.from(bytes).fill(0, 64));
  const { key } = await storeBlob(backend, bytesOf(500, 4));
  await backend.get(KEYS[0]!);
  expect(backend.hasSuspects).toBe(true);
  await inspect(backend);
  expect(await listKeys(backend)).toEqual([key]);
  expect(backend.hasSuspects).toBe(false);
});

test("finds all emptied blob files if one of the first is empty, and otherwise looks at only 16", async () => {
  const disk = new SimDisk();
  const backend = await openSimTiers(disk, { random: new SeededRandom(1), segmentBlobMaxBytes: 0 });
  for (let i = 0; i < 40; i++) await storeBlob(backend, bytesOf(i, i + 1));
  const keys = await listKeys(backend);
  const stat = jest.spyOn(backend, "stat");
  expect(await inspect(backend)).toEqual([]);
  expect(stat).toHaveBeenCalledTimes(16);
  const emptied = keys.filter((key, i) => i % 3 === 0 && key !== keyOfBytes(Buffer.alloc(0)));
  for (const key of emptied) disk.rot(new Layout(SIM_ROOT).blob(key), (bytes) => bytes.subarray(0, 0));
  expect(await inspect(backend)).toEqual(emptied);
  expect(await listKeys(backend)).toEqual(keys.filter((key) => !emptied.includes(key)));
});

test("changes nothing while the folder is gone, because the disk may come back", async () => {
  const { disk, backend } = await setUp();
  disk.beforeCall = ({ name }) => simError("ENOENT", name, FOLDER);
  await expect(inspect(backend)).rejects.toThrow(`${FOLDER} was deleted or replaced`);
  disk.beforeCall = () => undefined;
  expect(await inspect(backend)).toEqual([]);
  expect(await listKeys(backend)).toEqual(KEYS);
});

test("fails if a segment was replaced by another file, which only a start can read", async () => {
  const { disk, backend } = await setUp();
  await fetchBlob(backend, KEYS[0]!);
  const older = disk.bytesOf(FIRST).subarray(0, 700);
  disk.remove(FIRST);
  disk.put(FIRST, older);
  await expect(inspect(backend)).rejects.toThrow("restart the node");
});

test.each([true, false])("a listing brings back no file that was deleted meanwhile (first: %s)", async (isFirst) => {
  const backend = await openSimTiers(new SimDisk(), { random: new SeededRandom(1), segmentBlobMaxBytes: 0 });
  const candidates = Array.from({ length: 100 }, (_, i) => bytesOf(10, i + 1));
  const byFolder = Map.groupBy(candidates, (bytes) => keyOfBytes(bytes).slice(0, 7));
  const neighbors = [...byFolder.values()].find(({ length }) => length > 1)!.slice(0, 2);
  for (const bytes of neighbors) await storeBlob(backend, bytes);
  const [kept, deleted] = neighbors.map((bytes) => keyOfBytes(bytes)).sort() as [Key, Key];
  if (!isFirst) await listKeys(backend);
  const listed: Key[] = [];
  for await (const key of backend.keys()) {
    listed.push(key);
    if (key === kept) await backend.delete(deleted, (await backend.stat(deleted))!.generation);
  }
  expect(listed).toEqual([kept]);
  expect(backend.known.table.has(deleted)).toBe(false);
});
