import { keyOfBytes, readKey } from "../../../src/core/key.ts";
import { BlobIndex } from "../../../src/dht/storage/segments/blob-index.ts";
import {
  CHECKPOINT_CHUNK_ENTRIES,
  readCheckpoint,
  writeCheckpoint,
} from "../../../src/dht/storage/segments/checkpoint.ts";
import type { RecordLocation } from "../../../src/dht/storage/segments/record-format.ts";
import { SimDisk } from "../../support/sim/sim-disk.ts";
import { SimProcess } from "../../support/sim/sim-process.ts";

const FOLDER = "/segments";
const PATH = "/segments/checkpoint";

async function written(count: number, segmentCount: number) {
  const disk = new SimDisk();
  const { files } = new SimProcess(disk);
  await files.mkdir(FOLDER);
  const index = new BlobIndex();
  const places = new Map<string, RecordLocation>();
  for (let i = 0; i < count; i++) {
    const key = keyOfBytes(Buffer.from(String(i)));
    const place = { segment: 1 + (i % segmentCount), offset: 64 + 8 * i, sizeBytes: i };
    index.setPlace(key, place);
    index.noteFile(keyOfBytes(Buffer.from(`file ${i}`)));
    places.set(key, place);
  }
  const segments = Array.from({ length: segmentCount }, (_, i) => ({
    id: i + 1,
    salt: "ab".repeat(16),
    endBytes: 1_000,
    deletions: [[i, 2]] as const,
  }));
  const entries = index.walkRecords.bind(index);
  await writeCheckpoint(files, PATH, { segments, entries });
  return { disk, files, places, segments };
}

// Covers several blocks of 8,192 entries, and of the header, whose blocks start at 4 KiB and double
// each time.
test.each([
  [0, 0],
  [1, 1],
  [CHECKPOINT_CHUNK_ENTRIES, 30],
  [CHECKPOINT_CHUNK_ENTRIES + 1, 31],
  [2 * CHECKPOINT_CHUNK_ENTRIES - 1, 300],
])(
  "restores %i replicas in %i segments, in the order of their keys, without those in files",
  async (count, segmentCount) => {
    const { files, places, segments } = await written(count, segmentCount);
    const checkpoint = await readCheckpoint(files, PATH);
    expect(checkpoint?.segments).toEqual(segments);
    const found: Array<readonly [string, RecordLocation]> = [];
    await checkpoint?.walk((key, place) => found.push([readKey(key), place]));
    expect(found).toEqual([...places].sort(([a], [b]) => (a < b ? -1 : 1)));
  },
);

test("is rejected if it is truncated or extended", async () => {
  const { disk, files } = await written(10, 2);
  const whole = disk.bytesOf(PATH);
  for (let end = 0; end < whole.length; end++) {
    disk.put(PATH, whole.subarray(0, end));
    expect(await readCheckpoint(files, PATH)).toBeNull();
  }
  disk.put(PATH, Buffer.concat([whole, Buffer.alloc(32)]));
  expect(await readCheckpoint(files, PATH)).toBeNull();
});

test("is rejected if it changes after it was verified", async () => {
  const { disk, files } = await written(10, 2);
  const checkpoint = await readCheckpoint(files, PATH);
  disk.flip(PATH, disk.bytesOf(PATH).length - 10);
  await expect(checkpoint?.walk(() => undefined)).rejects.toMatchObject({ code: "STORAGE_FAILED" });
});

test("a checkpoint has the bytes that earlier versions wrote", async () => {
  const { files } = new SimProcess(new SimDisk());
  await files.mkdir(FOLDER);
  await writeCheckpoint(files, PATH, {
    segments: [],
    entries: (_from, _limit, each) => void each(Buffer.alloc(20, 0xab), { segment: 1, offset: 64, sizeBytes: 3 }),
  });
  const bytes = Buffer.alloc(100);
  const { bytesRead } = await (await files.open(PATH, 0)).read(bytes, 0, bytes.length, 0);
  const head = '{"version":1,"segments":[]}\n';
  const entry = `${"ab".repeat(20)}010000004000000003000000`;
  expect(bytes.toString("hex", 0, bytesRead - 4)).toBe(Buffer.from(head).toString("hex") + entry);
});
