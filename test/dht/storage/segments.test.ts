import { Pacer } from "../../../src/core/async/steps.ts";
import { keyOfBytes } from "../../../src/core/key.ts";
import type { Stat } from "../../../src/dht/storage/backend.ts";
import type { DiskBackend } from "../../../src/dht/storage/disk/disk-backend.ts";
import { BlobIndex } from "../../../src/dht/storage/segments/blob-index.ts";
import { RECORD_HEADER_BYTES, SEGMENT_HEADER_BYTES } from "../../../src/dht/storage/segments/record-format.ts";
import { SeededRandom } from "../../support/fakes/seeded-random.ts";
import { SimDisk } from "../../support/sim/sim-disk.ts";
import { simError } from "../../support/sim/sim-errors.ts";
import { SIM_LAYOUT, SIM_ROOT } from "../../support/sim/sim-root.ts";
import { openSimTiers, type SimTiersOptions } from "../../support/sim/sim-tiers.ts";
import { recordAt } from "../../support/storage/segment-records.ts";
import { bytesOf, fetchBlob, listKeys, storeBlob } from "../../support/storage/store-blob.ts";

const FOLDER = `${SIM_ROOT}/segments`;
const FIRST = `${FOLDER}/00000001.seg`;

function open(disk: SimDisk, options: Partial<SimTiersOptions> = {}): Promise<DiskBackend> {
  return openSimTiers(disk, { random: new SeededRandom(1), ...options });
}

/** Like kill -9: no checkpoint is written at the end. */
async function killed(disk: SimDisk, options: Partial<SimTiersOptions> = {}): Promise<DiskBackend> {
  return open(disk.crash(new SeededRandom(1)), options);
}

const segmentsIn = (disk: SimDisk) => disk.namesIn(FOLDER).filter((name) => name.endsWith(".seg"));
const statOf = async (backend: DiskBackend, bytes: Buffer) => (await backend.stat(keyOfBytes(bytes))) as Stat;

async function remove(backend: DiskBackend, bytes: Buffer): Promise<void> {
  expect(await backend.delete(keyOfBytes(bytes), (await statOf(backend, bytes)).generation)).toBe(true);
}

const compact = (backend: DiskBackend) => backend.compact(new AbortController().signal);

test("a search of the index pauses even if it finds nothing", async () => {
  const index = new BlobIndex();
  for (let i = 0; i < 5_000; i++) index.noteFile(keyOfBytes(Buffer.from(String(i))));
  let nowMs = 0;
  const pacer = new Pacer({ nowMs: () => (nowMs += 10) }, AbortSignal.abort(new Error("cancelled")));
  await expect(index.keysWhere(() => false, pacer).next()).rejects.toThrow("cancelled");
});

test("compaction moves the first records of a large segment before it reads the last ones", async () => {
  const disk = new SimDisk();
  const backend = await open(disk, { maxSegmentBytes: 2 ** 22, segmentBlobMaxBytes: 2 ** 16 });
  const blobs = Array.from({ length: 75 }, (_, i) => bytesOf(60_000, i + 1));
  const kept = blobs.filter((_, i) => i % 5 === 0);
  for (const blob of blobs) await storeBlob(backend, blob);
  for (const blob of blobs) if (!kept.includes(blob)) await remove(backend, blob);
  const calls: string[] = [];
  disk.beforeCall = ({ name, path, bytes = 0 }) => {
    if (name === "read" && path === FIRST) calls.push(bytes > 2 ** 16 ? "scan" : "move");
    return undefined;
  };
  expect(await compact(backend)).toEqual({ segment: 1, corrupt: [] });
  expect(calls.slice(0, calls.lastIndexOf("scan"))).toContain("move");
  expect(await listKeys(await killed(disk))).toEqual(kept.map(keyOfBytes).sort());
});

describe("replicas in segments are found again", () => {
  const blobs = Array.from({ length: 60 }, (_, i) => bytesOf(200 + 37 * i, i + 1));

  /** Stores all blobs, deletes every third, and stores every sixth again. */
  async function filled(backend: DiskBackend) {
    for (const blob of blobs) await storeBlob(backend, blob);
    for (const [i, blob] of blobs.entries()) if (i % 3 === 0) await remove(backend, blob);
    for (const [i, blob] of blobs.entries()) if (i % 6 === 0) await storeBlob(backend, blob);
    return blobs.filter((_, i) => i % 3 !== 0 || i % 6 === 0);
  }

  async function expectOnly(backend: DiskBackend, held: readonly Buffer[]): Promise<void> {
    expect(await listKeys(backend)).toEqual(held.map(keyOfBytes).sort());
    for (const blob of held) expect((await fetchBlob(backend, keyOfBytes(blob)))?.equals(blob)).toBe(true);
    expect(backend.hasLost).toBe(false);
  }

  test.each([
    ["one segment", {}],
    ["many segments", { maxSegmentBytes: 5_000 }],
  ])("after a kill without a checkpoint, from %s", async (_, options) => {
    const disk = new SimDisk();
    const held = await filled(await open(disk, options));
    await expectOnly(await killed(disk, options), held);
  });

  test("after a stop, from the checkpoint, without reading the segments", async () => {
    const disk = new SimDisk();
    const backend = await open(disk, { maxSegmentBytes: 5_000 });
    const held = await filled(backend);
    await backend.close();
    let readBytes = 0;
    disk.beforeCall = ({ name, path, bytes = 0 }) => {
      if (name === "read" && path.endsWith(".seg")) readBytes += bytes;
      return undefined;
    };
    const again = await open(disk, { maxSegmentBytes: 5_000 });
    expect(readBytes).toBe(segmentsIn(disk).length * SEGMENT_HEADER_BYTES);
    await expectOnly(again, held);
  });

  test("if the checkpoint is damaged or of another volume, which is then ignored", async () => {
    const disk = new SimDisk();
    const backend = await open(disk);
    const held = await filled(backend);
    await backend.close();
    const size = disk.bytesOf(`${FOLDER}/checkpoint`).length;
    for (const at of [0, size >> 1, size - 1]) {
      disk.flip(`${FOLDER}/checkpoint`, at);
      const again = await open(disk);
      await expectOnly(again, held);
      await again.close();
    }
    const other = new SimDisk();
    const stranger = await open(other, { random: new SeededRandom(2) });
    await storeBlob(stranger, bytesOf(5_000, 99));
    await stranger.close();
    disk.put(`${FOLDER}/checkpoint`, other.bytesOf(`${FOLDER}/checkpoint`));
    await expectOnly(await open(disk), held);
  });

  test("after compaction, and after a kill that follows it", async () => {
    const disk = new SimDisk();
    const backend = await open(disk, { maxSegmentBytes: 5_000 });
    for (const blob of blobs) await storeBlob(backend, blob);
    const before = segmentsIn(disk).length;
    for (const [i, blob] of blobs.entries()) if (i % 4 !== 0) await remove(backend, blob);
    let steps = 0;
    while ((await compact(backend)).segment !== null) expect(++steps).toBeLessThan(100);
    const held = blobs.filter((_, i) => i % 4 === 0);
    await expectOnly(backend, held);
    expect(segmentsIn(disk).length).toBeLessThan(before / 2);
    await expectOnly(await killed(disk, { maxSegmentBytes: 5_000 }), held);
  });

  test("if they are moved while they are opened", async () => {
    const disk = new SimDisk();
    const backend = await open(disk, { maxSegmentBytes: 1_000 });
    const few = blobs.slice(0, 6);
    for (const blob of few) await storeBlob(backend, blob);
    const again = await killed(disk, { maxSegmentBytes: 1_000 }); // no segment file is open for reading
    for (const blob of few.slice(1)) await remove(again, blob);
    const reading = fetchBlob(again, keyOfBytes(few[0] as Buffer));
    const moving = (async () => {
      while ((await compact(again)).segment !== null);
    })();
    expect((await reading)?.equals(few[0] as Buffer)).toBe(true);
    await moving;
    expect((await fetchBlob(again, keyOfBytes(few[0] as Buffer)))?.equals(few[0] as Buffer)).toBe(true);
  });

  test("if segments are disabled, while new blobs become files", async () => {
    const disk = new SimDisk();
    const backend = await open(disk);
    const held = await filled(backend);
    await backend.close();
    const again = await open(disk, { segmentBlobMaxBytes: 0 });
    const more = bytesOf(300, 777);
    await storeBlob(again, more);
    expect(disk.has(SIM_LAYOUT.blob(keyOfBytes(more)))).toBe(true);
    await expectOnly(again, [...held, more]);
  });
});

describe("a process is killed before its upload was synced, and the power fails after the next one", () => {
  /** Loses everything that was not synced. */
  const powerCut = (disk: SimDisk) => disk.crash({ ...new SeededRandom(1), next: () => 0 } as SeededRandom);

  /** Resolves after a process has written the blob and was killed in the call `diesIn`. */
  async function killedIn(diesIn: string, disk: SimDisk, bytes: Buffer): Promise<void> {
    const process = disk.start();
    const backend = await open(disk, { process });
    const died = Promise.withResolvers<void>();
    disk.beforeCall = ({ name, path }) => {
      if (!path.startsWith(FOLDER)) return undefined;
      if (name === "datasync" && disk.bytesOf(path).length <= SEGMENT_HEADER_BYTES) return undefined;
      if (name !== diesIn) return name === "datasync" ? simError("EIO", "fdatasync", path) : undefined;
      process.kill();
      died.resolve();
      return undefined;
    };
    void storeBlob(backend, bytes);
    await died.promise;
    disk.beforeCall = () => undefined;
  }

  test.each([
    ["the sync of the segment", "datasync"],
    ["the sync of the folder of a new segment", "sync"],
    ["the attempt to cut off what a failed sync left in the page cache", "truncate"],
  ])("in %s: blobs that are acknowledged after the restart are still there", async (_, call) => {
    const disk = new SimDisk();
    const bytes = bytesOf(500, 1);
    await killedIn(call, disk, bytes);
    await storeBlob(await open(disk), bytes);
    expect(await fetchBlob(await open(powerCut(disk)), keyOfBytes(bytes))).toEqual(bytes);
  });
});

describe("the zeros after a run of small records", () => {
  const blobs = Array.from({ length: 12 }, (_, i) => bytesOf(3_000, i + 1));

  test("are cut off at a stop", async () => {
    const disk = new SimDisk();
    const backend = await open(disk);
    for (const blob of blobs) await storeBlob(backend, blob);
    expect(disk.bytesOf(FIRST).length).toBeGreaterThan(250_000);
    await backend.close();
    expect(disk.bytesOf(FIRST).length).toBeLessThan(40_000);
  });

  test("are left out on a disk that has room only for the records", async () => {
    const disk = new SimDisk();
    const backend = await open(disk);
    disk.beforeCall = ({ name, path, bytes = 0 }) =>
      name === "write" && bytes > 4_000 ? simError("ENOSPC", name, path) : undefined;
    for (const blob of blobs) await storeBlob(backend, blob);
    expect(await listKeys(await killed(disk))).toHaveLength(blobs.length);
  });

  test.each([8, 9, 11])("lose nothing if the power fails in the write after %i records", async (count) => {
    for (let seed = 1; seed <= 8; seed++) {
      const disk = new SimDisk();
      const process = disk.start();
      const backend = await open(disk, { process });
      for (const blob of blobs.slice(0, count)) await storeBlob(backend, blob);
      await new Promise<void>((died) => {
        disk.beforeCall = ({ name }) => void (name === "datasync" && [process.kill(), died()]);
        void storeBlob(backend, blobs[count] as Buffer);
      });
      const again = await open(disk.crash(new SeededRandom(seed)));
      const keys = await listKeys(again);
      expect(again.hasLost).toBe(false);
      expect(keys).toEqual(expect.arrayContaining(blobs.slice(0, count).map(keyOfBytes)));
      for (const key of keys) expect(keyOfBytes((await fetchBlob(again, key)) as Buffer)).toBe(key);
    }
  });
});

test("reports a record that has lost only its padding, and gives its key no other bytes", async () => {
  const disk = new SimDisk();
  const cut = Buffer.from("abc");
  const next = Buffer.from("xyz");
  const before = await open(disk);
  await storeBlob(before, cut);
  await before.close();
  disk.rot(FIRST, (bytes) => bytes.subarray(0, SEGMENT_HEADER_BYTES + RECORD_HEADER_BYTES + cut.length));
  const backend = await open(disk);
  await storeBlob(backend, next);
  expect(backend.hasLost).toBe(true);
  expect(await listKeys(backend)).toEqual([keyOfBytes(next)]);
});

test("a version without segments rejects the folder, because it would report the blobs in them as absent", async () => {
  const disk = new SimDisk();
  await (await open(disk, { segmentBlobMaxBytes: 0 })).close();
  expect(JSON.parse(disk.bytesOf(SIM_LAYOUT.settings).toString())).toMatchObject({ format: 1 });
  await (await open(disk)).close();
  expect(JSON.parse(disk.bytesOf(SIM_LAYOUT.settings).toString())).toMatchObject({ format: 2 });
  disk.put(SIM_LAYOUT.settings, Buffer.from('{"format":3,"store":"0123456789abcdef"}'));
  await expect(open(disk)).rejects.toMatchObject({ code: "BAD_ROOT" });
});

describe("the last segment", () => {
  const LARGE = [1, 2, 3, 4, 5].map((seed) => bytesOf(100_000, seed));

  async function mostlyDeleted(disk: SimDisk): Promise<DiskBackend> {
    const backend = await open(disk);
    for (const blob of LARGE) await storeBlob(backend, blob);
    for (const blob of LARGE.slice(1)) await remove(backend, blob);
    return backend;
  }

  test("is compacted if most of it is unused, also while a blob arrives", async () => {
    const disk = new SimDisk();
    const late = bytesOf(500, 9);
    const backend = await mostlyDeleted(disk);
    const [{ segment }] = await Promise.all([compact(backend), storeBlob(backend, late)]);
    expect([segment, segmentsIn(disk), (await compact(backend)).segment]).toEqual([1, ["00000002.seg"], null]);
    expect(await listKeys(await killed(disk))).toEqual([LARGE[0] as Buffer, late].map(keyOfBytes).sort());
  });

  test("stays if little is unused", async () => {
    const backend = await open(new SimDisk());
    await storeBlob(backend, LARGE[0] as Buffer);
    await remove(backend, LARGE[0] as Buffer);
    expect((await compact(backend)).segment).toBeNull();
  });

  test("takes deletions if the disk has no room for the next one", async () => {
    const disk = new SimDisk();
    const backend = await mostlyDeleted(disk);
    disk.freeBytes = SEGMENT_HEADER_BYTES - 1;
    await expect(compact(backend)).rejects.toMatchObject({ code: "NO_SPACE" });
    await remove(backend, LARGE[0] as Buffer);
    expect(segmentsIn(disk)).toHaveLength(1);
  });

  test("ends early only ten times in a row, because ids are limited", async () => {
    const backend = await open(new SimDisk());
    let count = 0;
    for (let i = 0; i < 12; i++) {
      for (const blob of LARGE) await storeBlob(backend, blob);
      for (const blob of LARGE) await remove(backend, blob);
      if ((await compact(backend)).segment !== null) count++;
    }
    expect(count).toBe(10);
  });
});

describe("group commit", () => {
  test("uses a few syncs for many concurrent uploads", async () => {
    const disk = new SimDisk();
    const backend = await open(disk);
    await listKeys(backend);
    let syncs = 0;
    disk.beforeCall = ({ name }) => {
      if (name === "datasync" || name === "sync") syncs++;
      return undefined;
    };
    const blobs = Array.from({ length: 200 }, (_, i) => bytesOf(500, i + 1));
    await Promise.all(blobs.map((blob) => storeBlob(backend, blob)));
    expect(syncs).toBeLessThan(20);
    for (const blob of blobs) expect((await fetchBlob(backend, keyOfBytes(blob)))?.equals(blob)).toBe(true);
  });

  test.each([
    ["a failed write", "write", "EIO"],
    ["a failed sync", "datasync", "EIO"],
    ["a full disk", "write", "ENOSPC"],
  ] as const)("rejects the whole batch after %s, but no later upload", async (_, call, code) => {
    const disk = new SimDisk();
    const backend = await open(disk);
    const first = bytesOf(500, 1);
    await storeBlob(backend, first);
    let failing = true;
    disk.beforeCall = ({ name, path }) =>
      failing && name === call && path.endsWith(".seg") ? simError(code, name, path) : undefined;
    const lost = Array.from({ length: 5 }, (_, i) => bytesOf(500, i + 10));
    const results = await Promise.allSettled(lost.map((blob) => storeBlob(backend, blob)));
    expect(results.map(({ status }) => status)).toEqual(Array(5).fill("rejected"));
    for (const blob of lost) expect(await backend.stat(keyOfBytes(blob))).toBeNull();
    failing = false;
    const next = bytesOf(500, 2);
    await storeBlob(backend, next);
    const again = await killed(disk);
    for (const blob of [first, next]) expect((await fetchBlob(again, keyOfBytes(blob)))?.equals(blob)).toBe(true);
  });

  test("continues after a new segment could be neither created nor removed", async () => {
    const disk = new SimDisk();
    const backend = await open(disk);
    disk.beforeCall = ({ name, path }) =>
      ["sync", "unlink", "close"].includes(name) && path.endsWith(".seg") ? simError("EIO", name, path) : undefined;
    for (let i = 0; i < 3; i++) {
      // not the failure to remove the segment
      const why = { code: "STORAGE_FAILED", message: expect.stringContaining("sync") };
      await expect(storeBlob(backend, bytesOf(500, i))).rejects.toMatchObject(why);
    }
    disk.beforeCall = () => undefined;
    const blob = bytesOf(500, 9);
    await storeBlob(backend, blob);
    const again = await killed(disk);
    expect((await fetchBlob(again, keyOfBytes(blob)))?.equals(blob)).toBe(true);
    expect(again.hasLost).toBe(false);
  });

  test("does not fill a full disk with segments", async () => {
    const disk = new SimDisk();
    const backend = await open(disk);
    await storeBlob(backend, bytesOf(500, 1));
    disk.freeBytes = 600;
    for (let i = 0; i < 20; i++) {
      await expect(storeBlob(backend, bytesOf(5_000, 10 + i))).rejects.toMatchObject({ code: "NO_SPACE" });
    }
    expect(segmentsIn(disk)).toHaveLength(1);
    disk.freeBytes = 100_000;
    expect((await storeBlob(backend, bytesOf(5_000, 50))).outcome).toBe("stored");
  });

  test("does not count a replica whose deletion has an unknown outcome", async () => {
    const disk = new SimDisk();
    const backend = await open(disk);
    const blob = bytesOf(500, 1);
    await storeBlob(backend, blob);
    const { generation } = await statOf(backend, blob);
    disk.beforeCall = ({ name, path }) =>
      ["datasync", "truncate"].includes(name) ? simError("EIO", name, path) : undefined;
    await expect(backend.delete(keyOfBytes(blob), generation)).rejects.toMatchObject({ code: "STORAGE_FAILED" });
    expect(await backend.stat(keyOfBytes(blob))).toBeNull();
    // It is retried until the outcome is known. Otherwise the replica would return at the next
    // start.
    await expect(compact(backend)).rejects.toMatchObject({ code: "STORAGE_FAILED" });
    disk.beforeCall = () => undefined;
    await compact(backend);
    expect(await listKeys(await killed(disk))).toEqual([]);
  });

  test("leaves a replica in place if the outcome of moving it is unknown", async () => {
    const disk = new SimDisk();
    const backend = await open(disk, { maxSegmentBytes: 1_000 });
    const blobs = Array.from({ length: 8 }, (_, i) => bytesOf(200, i + 1));
    for (const blob of blobs) await storeBlob(backend, blob);
    for (const blob of blobs.slice(1, 4)) await remove(backend, blob);
    disk.beforeCall = ({ name, path }) =>
      ["datasync", "truncate"].includes(name) ? simError("EIO", name, path) : undefined;
    await expect(compact(backend)).rejects.toMatchObject({ code: "STORAGE_FAILED" });
    disk.beforeCall = () => undefined;
    const held = [...blobs.slice(0, 1), ...blobs.slice(4)].map(keyOfBytes).sort();
    expect(await listKeys(backend)).toEqual(held);
    await compact(backend);
    expect(segmentsIn(disk)).not.toContain("00000001.seg");
    expect(await listKeys(await killed(disk))).toEqual(held);
  });

  test("deletes obsolete records later if this fails at start", async () => {
    const disk = new SimDisk();
    const backend = await open(disk);
    const blob = bytesOf(500, 1);
    await storeBlob(backend, blob);
    disk.flip(FIRST, SEGMENT_HEADER_BYTES + RECORD_HEADER_BYTES);
    await storeBlob(backend, blob);
    const deletionAt = disk.bytesOf(FIRST).length - RECORD_HEADER_BYTES;
    const torn = disk.crash(new SeededRandom(1));
    torn.rot(FIRST, (bytes) => bytes.subarray(0, deletionAt));
    let syncs = 0; // the first sync makes the records durable that were found
    torn.beforeCall = ({ name, path }) =>
      name === "datasync" && ++syncs > 1 ? simError("EIO", name, path) : undefined;
    const notices: string[] = [];
    const again = await open(torn, { onNotice: (message) => void notices.push(message) });
    expect(notices.join()).toMatch(/could not delete obsolete records, will try again/);
    torn.beforeCall = () => undefined;
    await compact(again);
    const second = await statOf(again, blob);
    await remove(again, blob);
    expect(second.generation).toBe(`segment-1-${SEGMENT_HEADER_BYTES + 552}`);
    expect(await listKeys(await killed(torn))).toEqual([]);
  });
});

describe("damage", () => {
  const one = bytesOf(100, 1);
  const two = bytesOf(133, 2);
  const gone = bytesOf(90, 3);
  const last = bytesOf(77, 4);

  async function written(): Promise<SimDisk> {
    const disk = new SimDisk();
    const backend = await open(disk);
    for (const blob of [one, two, gone]) await storeBlob(backend, blob);
    await remove(backend, gone);
    await storeBlob(backend, last);
    return disk.crash(new SeededRandom(1));
  }

  test("of any byte in a segment loses at most one blob, and corrupts none unnoticed", async () => {
    const whole = await written();
    const size = whole.bytesOf(FIRST).length;
    const ends = new Map<string, number>();
    for (let at = 0; at < size; at++) {
      const disk = whole.crash(new SeededRandom(1));
      disk.flip(FIRST, at, 0x41);
      const backend = await open(disk);
      let missing = 0;
      for (const blob of [one, two, last]) {
        const found = await fetchBlob(backend, keyOfBytes(blob));
        if (!found?.equals(blob)) missing++;
        const end = found === null ? "absent" : found.equals(blob) ? "right" : "wrong hash";
        ends.set(end, (ends.get(end) ?? 0) + 1);
        // A blob that was acknowledged and whose record is unreadable is not reported as absent
        // with certainty.
        if (found === null && blob !== last) expect(backend.hasLost).toBe(true);
      }
      expect(missing).toBeLessThanOrEqual(1);
      await backend.close();
    }
    expect([...ends.keys()].sort()).toEqual(["absent", "right", "wrong hash"]);
  });

  test("of a header is repaired when the blob is read, or nobody relies on the replica", async () => {
    const disk = new SimDisk();
    const backend = await open(disk);
    await storeBlob(backend, one);
    const key = keyOfBytes(one);
    disk.flip(FIRST, SEGMENT_HEADER_BYTES); // the magic number of the first record
    disk.beforeCall = ({ name, path }) => (name === "write" ? simError("EIO", name, path) : undefined);
    const unsafe = await backend.tryReadSmall(key);
    expect(unsafe?.bytes.equals(one)).toBe(true);
    expect(unsafe?.generation).not.toBe((await statOf(backend, one)).generation);
    disk.beforeCall = () => undefined;
    await fetchBlob(backend, key);
    const again = await killed(disk);
    expect((await fetchBlob(again, key))?.equals(one)).toBe(true);
  });

  test("of a blob does not restore a deleted one after it if an intact one is in between", async () => {
    const disk = await written();
    disk.flip(FIRST, SEGMENT_HEADER_BYTES); // the magic number of the first record
    const backend = await open(disk);
    expect(await backend.stat(keyOfBytes(gone))).toBeNull();
    expect(await listKeys(backend)).toEqual([keyOfBytes(two), keyOfBytes(last)].sort());
  });

  test("directly before a deletion record makes this record invalid", async () => {
    const disk = new SimDisk();
    const backend = await open(disk);
    for (const blob of [one, two]) await storeBlob(backend, blob);
    const at = recordAt(await statOf(backend, two));
    await remove(backend, one);
    await storeBlob(backend, last);
    const after = disk.crash(new SeededRandom(1));
    after.flip(FIRST, at?.offset as number);
    const again = await open(after);
    expect(again.hasLost).toBe(true);
    // at worst the blob is over-replicated and trimmed again
    expect((await fetchBlob(again, keyOfBytes(one)))?.equals(one)).toBe(true);
  });

  test("cannot make the bytes of an uploaded segment look like records", async () => {
    const disk = new SimDisk();
    const backend = await open(disk);
    for (const blob of [one, gone]) await storeBlob(backend, blob);
    const copy = disk.bytesOf(FIRST);
    await storeBlob(backend, copy);
    await storeBlob(backend, two);
    await remove(backend, gone);
    await storeBlob(backend, last);
    const after = disk.crash(new SeededRandom(1));
    // in the header of the uploaded segment, so that the search reads through its bytes
    after.flip(FIRST, copy.length + 20);
    const again = await open(after);
    expect(await listKeys(again)).toEqual([one, two, last].map(keyOfBytes).sort());
  });

  test.each([
    ["read", (backend: DiskBackend) => fetchBlob(backend, keyOfBytes(one))],
    ["uploaded again", (backend: DiskBackend) => storeBlob(backend, one)],
  ])("of the header of an intact replica is repaired before the replica is %s", async (_, act) => {
    const disk = new SimDisk();
    const backend = await open(disk);
    await storeBlob(backend, one);
    const { generation } = await statOf(backend, one);
    disk.flip(FIRST, SEGMENT_HEADER_BYTES + 20);
    await act(backend);
    const again = await killed(disk);
    expect((await statOf(again, one)).generation).not.toBe(generation);
    expect((await fetchBlob(again, keyOfBytes(one)))?.equals(one)).toBe(true);
  });

  test("of a header delays readers until it is repaired, because a vouch may follow", async () => {
    const disk = new SimDisk();
    const backend = await open(disk);
    await storeBlob(backend, one);
    disk.flip(FIRST, SEGMENT_HEADER_BYTES + 20);
    const { promise: synced, resolve: sync } = Promise.withResolvers<undefined>();
    disk.beforeCall = ({ name }) => (name === "datasync" ? synced : undefined);
    let isRead = false;
    const reading = fetchBlob(backend, keyOfBytes(one)).finally(() => {
      isRead = true;
    });
    for (let i = 0; i < 20; i++) await new Promise((later) => setImmediate(later));
    expect(isRead).toBe(false);
    sync(undefined);
    expect((await reading)?.equals(one)).toBe(true);
  });

  test("of a header that cannot be repaired leaves the replica readable, but rejects its upload", async () => {
    const disk = new SimDisk();
    const backend = await open(disk);
    await storeBlob(backend, one);
    disk.flip(FIRST, SEGMENT_HEADER_BYTES + 20);
    disk.freeBytes = 0;
    expect((await fetchBlob(backend, keyOfBytes(one)))?.equals(one)).toBe(true);
    await expect(storeBlob(backend, one)).rejects.toMatchObject({ code: "NO_SPACE" });
  });

  test("of a replica stops its compaction and is reported, until the replica is removed", async () => {
    const disk = new SimDisk();
    const backend = await open(disk, { maxSegmentBytes: 1_000 });
    const blobs = Array.from({ length: 12 }, (_, i) => bytesOf(200, i + 1));
    for (const blob of blobs) await storeBlob(backend, blob);
    for (const blob of blobs.slice(1, 4)) await remove(backend, blob);
    const corrupt = blobs[0] as Buffer;
    disk.flip(FIRST, SEGMENT_HEADER_BYTES + RECORD_HEADER_BYTES + 5);
    expect((await compact(backend)).corrupt).toEqual([keyOfBytes(corrupt)]);
    expect(disk.has(FIRST)).toBe(true);
    expect((await compact(backend)).segment).toBeNull(); // the corrupt replica is not tried repeatedly
    await backend.quarantine(keyOfBytes(corrupt), (await statOf(backend, corrupt)).generation);
    expect((await compact(backend)).segment).toBe(1);
    expect(disk.has(FIRST)).toBe(false);
    expect(await backend.quarantinedCount()).toBe(1);
  });

  test.each([
    ["covered by a checkpoint", true],
    ["without a checkpoint", false],
  ])("that removes a segment (%s) means that any blob may be missing", async (_, isStopped) => {
    const disk = new SimDisk();
    const backend = await open(disk, { maxSegmentBytes: 1_000 });
    const blobs = Array.from({ length: 12 }, (_, i) => bytesOf(200, i + 1));
    for (const blob of blobs) await storeBlob(backend, blob);
    if (isStopped) await backend.close();
    const after = disk.crash(new SeededRandom(1));
    after.remove(FIRST);
    const again = await open(after, { maxSegmentBytes: 1_000 });
    expect(again.hasLost).toBe(true);
    expect((await listKeys(again)).length).toBeGreaterThan(5);
  });

  test("that makes a segment unreadable makes its replicas unknown, and no others", async () => {
    const disk = new SimDisk();
    const backend = await open(disk, { maxSegmentBytes: 1_000 });
    const blobs = Array.from({ length: 12 }, (_, i) => bytesOf(200, i + 1));
    for (const blob of blobs) await storeBlob(backend, blob);
    await backend.close();
    disk.beforeCall = ({ name, path }) => (path === FIRST ? simError("EIO", name, path) : undefined);
    const again = await open(disk, { maxSegmentBytes: 1_000 });
    expect(again.hasLost).toBe(true);
    await expect(fetchBlob(again, keyOfBytes(blobs[0] as Buffer))).rejects.toMatchObject({ code: "STORAGE_FAILED" });
    expect((await fetchBlob(again, keyOfBytes(blobs[11] as Buffer)))?.equals(blobs[11] as Buffer)).toBe(true);
  });

  test.each([
    ["a segment's header", false, 0],
    ["a segment's records", false, 1],
    ["the end of a segment", false, 2],
    ["the header of a segment that has a checkpoint", true, 0],
    ["a segment's records after the checkpoint", true, 1],
  ])("that hides %s from a start deletes nothing, and the next start finds all replicas", async (_, stops, read) => {
    const options = { maxSegmentBytes: 2_500_000 };
    const disk = new SimDisk();
    const blobs = Array.from({ length: 40 }, (_, i) => bytesOf(100_000, i + 1));
    let backend = await open(disk, options);
    for (const blob of blobs.slice(0, 3)) await storeBlob(backend, blob);
    if (stops) {
      await backend.close();
      backend = await open(disk, options);
    }
    for (const blob of blobs.slice(3)) await storeBlob(backend, blob);
    await remove(backend, blobs[0] as Buffer);
    await remove(backend, blobs[20] as Buffer);
    const after = disk.crash(new SeededRandom(1));
    let reads = 0;
    after.beforeCall = ({ name, path }) =>
      name === "read" && path === FIRST && ++reads > read ? simError("EIO", name, path) : undefined;
    const unlucky = await open(after, options);
    expect(unlucky.hasLost).toBe(true);
    after.beforeCall = () => undefined;
    while ((await compact(unlucky)).segment !== null);
    await unlucky.close();
    const again = await open(after, options);
    expect(again.hasLost).toBe(false);
    expect(await listKeys(again)).toEqual(
      blobs
        .filter((_, i) => i !== 0 && i !== 20)
        .map(keyOfBytes)
        .sort(),
    );
  });
});

test("large blobs are files, and a small blob that is already a file stays one", async () => {
  const disk = new SimDisk();
  const small = bytesOf(500, 1);
  const files = await open(disk, { segmentBlobMaxBytes: 0 });
  await storeBlob(files, small);
  await files.close();
  const backend = await open(disk);
  const large = bytesOf(600_000, 2);
  await storeBlob(backend, large);
  expect(disk.has(SIM_LAYOUT.blob(keyOfBytes(large)))).toBe(true);
  expect((await storeBlob(backend, small)).outcome).toBe("known");
  expect(await listKeys(backend)).toEqual([keyOfBytes(small), keyOfBytes(large)].sort());
  await remove(backend, small);
  expect(await backend.stat(keyOfBytes(small))).toBeNull();
  expect((await storeBlob(backend, small)).outcome).toBe("stored");
  expect(disk.has(SIM_LAYOUT.blob(keyOfBytes(small)))).toBe(false);
});

test.each([
  ["deleted", false],
  ["replaced by a copy", true],
])("an upload is not acknowledged if the segment was %s under the running node", async (_, isReplaced) => {
  const disk = new SimDisk();
  const backend = await open(disk);
  const { key } = await storeBlob(backend, bytesOf(500, 1));
  const stat = await backend.stat(key);
  expect((await backend.get(key))?.generation).toBe(stat?.generation);
  const copy = disk.bytesOf(FIRST);
  disk.remove(FIRST);
  if (isReplaced) disk.put(FIRST, copy);
  expect((await backend.get(key))?.generation).not.toBe(stat?.generation); // so the node does not vouch for it
  for (const seed of [1, 2, 3]) {
    await expect(storeBlob(backend, bytesOf(500, seed))).rejects.toMatchObject({
      code: "STORAGE_FAILED",
      message: expect.stringContaining("deleted or replaced while the node was running: restart the node"),
    });
  }
});

describe("segment files that disappear while the node is stopped are detected by the next start", () => {
  const blob = bytesOf(500, 1);

  test.each([
    ["if all of them do, before there was a checkpoint", {}, ["00000001.seg"]],
    ["if the newest one does", { maxSegmentBytes: 600 }, ["00000002.seg"]],
  ])("%s, and are reported once", async (_, options, removed) => {
    const disk = new SimDisk();
    const backend = await open(disk, options);
    await storeBlob(backend, blob);
    await storeBlob(backend, bytesOf(500, 2));
    const stopped = disk.crash(new SeededRandom(1));
    for (const name of removed) stopped.remove(`${FOLDER}/${name}`);
    const again = await open(stopped, options);
    expect(again.hasLost).toBe(true);
    await again.noteLoss();
    await storeBlob(again, blob);
    await again.close();
    expect((await open(stopped, options)).hasLost).toBe(false);
  });
});

test("an erasure compacts exactly the segments with deleted data, also the active one", async () => {
  const disk = new SimDisk();
  const options = { maxSegmentBytes: 5_000 };
  const backend = await open(disk, options);
  const blobs = Array.from({ length: 28 }, (_, i) => bytesOf(401, i + 1));
  for (const blob of blobs) await storeBlob(backend, blob);
  const before = segmentsIn(disk);
  for (const blob of [blobs.shift(), blobs.pop()]) await remove(backend, blob as Buffer);
  expect((await compact(backend)).segment).toBeNull();
  backend.beginErasure();
  expect(backend.unerasedCount).toBe(2);
  await Promise.all([compact(backend), compact(backend)]);
  expect(before.filter((name) => segmentsIn(disk).includes(name))).toEqual(before.slice(1, -1));
  const again = await killed(disk, options);
  again.beginErasure();
  expect(backend.unerasedCount).toBe(0);
  expect(again.unerasedCount).toBe(0);
  expect(await listKeys(again)).toEqual(blobs.map(keyOfBytes).sort());
});
