import { KeyedMutex } from "../../../src/core/async/keyed-mutex.ts";
import { Pacer } from "../../../src/core/async/steps.ts";
import { keyOfBytes } from "../../../src/core/key.ts";
import { BlobIndex } from "../../../src/dht/storage/segments/blob-index.ts";
import { writeCheckpoint } from "../../../src/dht/storage/segments/checkpoint.ts";
import { Compaction } from "../../../src/dht/storage/segments/compaction.ts";
import { SegmentFolder } from "../../../src/dht/storage/segments/segment-folder.ts";
import { SegmentFile, SegmentSet } from "../../../src/dht/storage/segments/segment-set.ts";
import type { SegmentsOptions } from "../../../src/dht/storage/segments/segments.ts";
import { Segments } from "../../../src/dht/storage/segments/segments.ts";
import { Steps, systemError } from "../../conformance/steps.ts";
import { settle } from "../../support/fakes/manual-clock.ts";
import { SeededRandom } from "../../support/fakes/seeded-random.ts";
import { stub } from "../../support/fakes/stub.ts";
import { IDLE } from "../../support/fakes/unwired.ts";
import { SimDisk } from "../../support/sim/sim-disk.ts";
import { SimProcess } from "../../support/sim/sim-process.ts";

const BYTES = Buffer.from("abc");
const KEY = keyOfBytes(BYTES);
const EIO = systemError("EIO");
const ENOENT = systemError("ENOENT");
const FIRST = "/segments/00000001.seg";
const PLACE = { segment: 1, offset: 64, sizeBytes: 3 };

afterEach(() => jest.restoreAllMocks());

async function open(disk = new SimDisk(), options: Partial<SegmentsOptions> = {}) {
  const notices: string[] = [];
  const segments = await Segments.open({
    ...IDLE.segments,
    root: "/",
    files: new SimProcess(disk).files,
    random: new SeededRandom(1),
    clock: { nowMs: () => 0, wallMs: () => 7_999 },
    index: new BlobIndex(),
    lastSegment: 0,
    onCreated: async () => undefined,
    onNotice: (message) => notices.push(message),
    ...options,
  });
  return { disk, segments, notices };
}

/** The first segment has one record, and ends at byte 120. */
async function withRecord(options: Partial<SegmentsOptions> = {}) {
  const opened = await open(new SimDisk(), options);
  await opened.segments.store(KEY, BYTES, null);
  return opened;
}

const usageOf = ({ set }: Segments) =>
  set.all().map(({ endBytes, liveBytes, deletions }) => [endBytes, liveBytes, [...deletions]]);

test.each([
  [7_999, 7],
  [-1, 0],
  [2 ** 50, 4_294_967_295],
])("at %i ms, a record has the time %i", async (ms, seconds) => {
  const { disk } = await withRecord({ clock: { nowMs: () => 0, wallMs: () => ms } });
  expect(disk.bytesOf(FIRST).readUInt32LE(64 + 36)).toBe(seconds);
});

test("a start pauses between the records of one read", async () => {
  const { disk, segments } = await open();
  const blobs = Array.from({ length: 20 }, (_, i) => Buffer.of(i));
  for (const bytes of blobs) await segments.store(keyOfBytes(bytes), bytes, null);
  const pause = jest.spyOn(Pacer.prototype, "pause");
  let nowMs = 0;
  const restarted = await open(disk, { clock: { nowMs: () => (nowMs += 10), wallMs: () => 0 } });
  expect(pause).toHaveBeenCalled();
  expect(restarted.segments.set.index.count).toBe(blobs.length);
});

test("a record is padded with zeros, not with the bytes of an earlier one", async () => {
  const { disk, segments } = await withRecord();
  await segments.store(KEY, Buffer.of(1), null);
  expect(disk.bytesOf(FIRST).subarray(168).toString("hex")).toBe("0100000000000000");
});

test("a segment ends at 256 MiB", async () => {
  const { disk, segments } = await withRecord();
  segments.set.get(1)!.endBytes = 268_435_456 - 55;
  await segments.store(KEY, BYTES, null);
  expect(segments.find(KEY)?.segment).toBe(2);
  expect(disk.bytesOf(FIRST).length).toBe(120);
});

test("the last segment has the id 16,777,215", async () => {
  const { disk } = await open();
  const segments = [{ id: 16_777_214, salt: "", endBytes: 64, deletions: [] }];
  await writeCheckpoint(new SimProcess(disk).files, "/segments/checkpoint", { segments, entries: () => undefined });
  const last = (await open(disk, { maxSegmentBytes: 120 })).segments;
  await last.store(KEY, BYTES, null);
  await expect(last.store(KEY, BYTES, null)).rejects.toThrow("the highest possible segment id is in use");
});

test("256 segments stay open for reading, until they are dropped or closed", async () => {
  const disk = new SimDisk();
  const { files } = new SimProcess(disk);
  const watched = { ...files };
  const { segments } = await open(disk, { files: watched });
  const closed: unknown[] = [];
  watched.open = async (path) => stub({ read: async () => ({ bytesRead: 0 }), close: () => closed.push(path) });
  for (let id = 1; id <= 257; id++) {
    segments.set.add(new SegmentFile(stub({ id, path: `${id}` })));
    await segments.read(KEY, { ...PLACE, segment: id });
  }
  jest.spyOn(SegmentFolder.prototype, "remove").mockRejectedValueOnce(EIO).mockResolvedValue();
  await expect(segments.drop(segments.set.get(8)!)).rejects.toThrow("removing 8: EIO");
  await segments.drop(segments.set.get(9)!);
  await settle();
  expect(closed).toEqual(["1", "9"]);
  await segments.close().then(settle);
  expect(closed).toHaveLength(257);
});

test("a record is intact only with its own key and size, and is moved only while it is current", async () => {
  const { segments } = await withRecord();
  const reads = [
    segments.read(KEY, PLACE),
    segments.read(keyOfBytes(Buffer.of(1)), PLACE),
    segments.read(KEY, { ...PLACE, sizeBytes: 2 }),
  ];
  expect((await Promise.all(reads)).map(({ isIntact }) => isIntact)).toEqual([true, false, false]);
  expect(await segments.move(KEY, PLACE)).toBe(true);
  expect(await segments.move(KEY, PLACE)).toBe(true);
  expect(usageOf(segments)).toEqual([[224, 56, [[1, 1]]]]);
});

test("a missing segment is not in place, and an unreadable one is an error", async () => {
  const { disk, segments } = await withRecord();
  disk.beforeCall = () => ENOENT;
  expect(await segments.isInPlace(PLACE)).toBe(false);
  expect(await segments.isInPlace({ ...PLACE, segment: 2 })).toBe(false);
  disk.beforeCall = ({ name, path }) => (name === "stat" && path === FIRST ? EIO : undefined);
  await expect(segments.isInPlace(PLACE)).rejects.toThrow(`looking for ${FIRST}: EIO`);
});

test("reports a restored header once, and what it can't read or write", async () => {
  const { disk, segments, notices } = await withRecord();
  const whole = disk.bytesOf(FIRST);
  disk.flip(FIRST, 0);
  await segments.restoreHeaders();
  await segments.restoreHeaders();
  expect(disk.bytesOf(FIRST)).toEqual(whole);
  disk.beforeCall = () => EIO;
  await segments.restoreHeaders();
  await segments.close();
  expect(notices).toEqual([
    `restored the damaged header of ${FIRST}: check the disk`,
    `storage failed while reading the header of ${FIRST}: EIO`,
    "storage failed while closing the segments: EIO: the next start will take longer",
  ]);
});

test("a checkpoint removes the markers of dropped segments, except that of the highest id", async () => {
  const { disk, segments } = await withRecord({ maxSegmentBytes: 120 });
  for (let i = 0; i < 2; i++) await segments.store(KEY, BYTES, null);
  for (const id of [1, 3]) await segments.drop(segments.set.get(id)!);
  await segments.checkpoint();
  expect(disk.namesIn("/segments").sort()).toEqual(["00000002.seg", "00000003.gone", "checkpoint"]);
});

test("10,000 deletions with an unknown outcome are written again, once", async () => {
  const { disk, segments } = await withRecord();
  disk.beforeCall = ({ name }) => (name.endsWith("stat") ? undefined : EIO);
  await expect(segments.deleteAgain(Array(10_001).fill({ key: KEY, target: PLACE }))).rejects.toThrow("EIO");
  const again = jest.spyOn(segments, "deleteAgain").mockResolvedValue();
  await segments.deleteLeftovers();
  await segments.deleteLeftovers();
  expect(again.mock.calls.map(([{ length }]) => length)).toEqual([10_000, 0]);
});

describe("a start", () => {
  test.each([true, false])("finds the same usage and writes nothing, with a checkpoint: %s", async (stops) => {
    const { disk, segments } = await withRecord({ maxSegmentBytes: 120 });
    await segments.store(KEY, BYTES, PLACE);
    await segments.deleteAgain(Array(2).fill({ key: KEY, target: PLACE }));
    if (stops) await segments.close();
    const expected = [
      [120, 0, []],
      [168, 56, [[1, 1]]],
      [160, 0, [[1, 2]]],
    ];
    const again = await open(disk);
    expect([usageOf(segments), usageOf(again.segments), again.notices]).toEqual([expected, expected, []]);
  });

  test.each([
    [56, true],
    [57, false],
  ])("counts what it has read towards a checkpoint after %i bytes", async (checkpointEveryBytes, isDue) => {
    const { disk } = await withRecord();
    await (await open(disk, { checkpointEveryBytes })).segments.checkpointIfDue();
    expect(disk.has("/segments/checkpoint")).toBe(isDue);
  });

  test("cuts off an interrupted write durably, and continues there", async () => {
    const { disk } = await withRecord();
    disk.put(FIRST, Buffer.concat([disk.bytesOf(FIRST), Buffer.alloc(5, 1)]));
    const calls: string[] = [];
    disk.beforeCall = ({ name }) => void calls.push(name);
    const { segments, notices } = await open(disk);
    expect(calls.join(" ")).toMatch(/write datasync close .*truncate sync close open$/);
    expect(disk.bytesOf(FIRST).length).toBe(120);
    expect(notices).toEqual([`${FIRST}: removed 5 bytes at the end, whose writing a crash interrupted`]);
    await segments.store(KEY, BYTES, null);
    expect(segments.find(KEY)).toEqual({ ...PLACE, offset: 120 });
  });

  test.each(["write", "datasync", "truncate", "sync"])("does not trust a segment whose %s fails", async (failing) => {
    const { disk } = await withRecord();
    disk.put(FIRST, Buffer.concat([disk.bytesOf(FIRST), Buffer.alloc(5)]));
    disk.beforeCall = ({ name, path }) => (name === failing && path === FIRST ? EIO : undefined);
    const { segments } = await open(disk);
    await segments.store(KEY, BYTES, null);
    expect(segments.hasUnread).toBe(true);
    expect(usageOf(segments)).toEqual([
      [125, 0, []],
      [120, 56, []],
    ]);
  });

  test("deletes a record whose bytes are torn", async () => {
    const { disk } = await withRecord();
    disk.flip(FIRST, 112);
    expect(usageOf((await open(disk)).segments)).toEqual([[168, 0, [[1, 1]]]]);
  });

  test.each([
    [64, false],
    [65, true],
  ])("takes %i bytes without a header for a loss: %s", async (bytes, isLoss) => {
    const { disk } = await open();
    disk.put(FIRST, Buffer.alloc(bytes));
    expect([(await open(disk)).segments.hasLost, disk.has(FIRST)]).toEqual([isLoss, isLoss]);
  });

  test.each<[string, (disk: SimDisk) => void]>([
    ["lost a byte of the blob", (disk) => disk.rot(FIRST, (bytes) => bytes.subarray(0, 114))],
    ["was removed", (disk) => disk.remove(FIRST)],
  ])("counts the lost replicas of a checkpoint whose segment %s", async (_name, damage) => {
    const { disk, segments } = await withRecord();
    await segments.close();
    damage(disk);
    const { notices } = await open(disk);
    expect(notices.filter((text) => text.includes("replicas were"))).toEqual([
      expect.stringMatching(/^1 replicas were in segments/),
    ]);
  });

  test.each([120, 1_000])(
    "keeps the later record of a checkpoint that was written meanwhile, in segments of %i bytes",
    async (maxSegmentBytes) => {
      const { disk, segments } = await withRecord({ maxSegmentBytes });
      await segments.store(KEY, BYTES, null);
      await writeCheckpoint(new SimProcess(disk).files, "/segments/checkpoint", {
        segments: segments.set
          .all()
          .map(({ id, salt }) => ({ id, salt: salt.bytes.toString("hex"), endBytes: 64, deletions: [] })),
        entries: (...args) => segments.set.index.walkRecords(...args),
      });
      const again = (await open(disk)).segments;
      expect([again.find(KEY), usageOf(again).at(-1)?.slice(1)]).toEqual([segments.find(KEY), [56, [[1, 1]]]]);
    },
  );

  test.each([
    ["a blob of more than 1 MiB", 1_100_000, []],
    ["the magic at an odd offset", 100, [3]],
  ])("finds the record behind a damaged header and %s", async (_name, size, offsets) => {
    const { disk, segments } = await withRecord();
    const bytes = Buffer.alloc(size);
    for (const at of offsets) segments.set.get(1)!.salt.magic.copy(bytes, at);
    await segments.store(keyOfBytes(bytes), bytes, null);
    const empty = keyOfBytes(Buffer.of());
    await segments.store(empty, Buffer.of(), null);
    disk.flip(FIRST, 120);
    expect((await open(disk)).segments.find(empty)).toEqual(segments.find(empty));
  });
});

test.each([
  [65, 48, [64, 1]],
  [9, 524_288, [8, 1]],
])("compaction moves %i records of %i bytes in groups of %j", async (count, bytes, groups) => {
  const set = new SegmentSet(new BlobIndex());
  for (const id of [1, 2]) set.add(new SegmentFile(stub({ id, endBytes: 1e8 })));
  for (let i = 0; i < count; i++) set.stored(keyOfBytes(Buffer.of(i)), { ...PLACE, sizeBytes: bytes - 48 });
  const take = jest.fn();
  const segments = { set, ...new Steps().slow({ readRecords: null, move: true, deleteAgain: null }) };
  await new Compaction(
    stub({ segments, clock: { nowMs: () => 0 }, volume: async () => null, mutex: new KeyedMutex(), rate: { take } }),
  ).step(new AbortController().signal);
  expect(take.mock.calls.map(([taken]) => taken / bytes)).toEqual(groups);
});
