import { keyOfHex } from "../../../src/core/key.ts";
import {
  decodeSegmentHeader,
  encodeBlobHeader,
  encodeDeletion,
  encodeSegmentHeader,
  SEGMENT_HEADER_BYTES,
  SegmentSalt,
} from "../../../src/dht/storage/segments/record-format.ts";
import { SeededRandom } from "../../support/fakes/seeded-random.ts";
import { SimDisk } from "../../support/sim/sim-disk.ts";
import { SIM_ROOT } from "../../support/sim/sim-root.ts";
import { openSimTiers } from "../../support/sim/sim-tiers.ts";
import { bytesOf, listKeys, storeBlob } from "../../support/storage/store-blob.ts";

const FIRST = `${SIM_ROOT}/segments/00000001.seg`;

const open = (disk: SimDisk) => openSimTiers(disk, { random: new SeededRandom(1) });

test.each([
  ["with a checkpoint", true],
  ["without a checkpoint", false],
])("a segment of a later version of cask prevents the start, and is not taken for damage, %s", async (_, stops) => {
  const disk = new SimDisk();
  const backend = await open(disk);
  const { key } = await storeBlob(backend, bytesOf(500, 1));
  if (stops) await backend.close();
  const after = stops ? disk : disk.crash(new SeededRandom(1));
  const setFormat = (digit: string) =>
    after.rot(FIRST, (bytes) => {
      for (const at of [7, SEGMENT_HEADER_BYTES / 2 + 7]) bytes.write(digit, at);
      return bytes;
    });
  setFormat("2");
  const later = after.bytesOf(FIRST);
  const message = expect.stringMatching(/00000001\.seg was written by a newer version of cask \(format 2/);
  await expect(open(after)).rejects.toMatchObject({ code: "BAD_ROOT", message });
  expect(after.bytesOf(FIRST).equals(later)).toBe(true);
  setFormat("1");
  expect(await listKeys(await open(after))).toEqual([key]);
});

test("headers and records have the bytes that earlier versions wrote", () => {
  const salt = new SegmentSalt(Buffer.alloc(16, 0x55));
  const key = keyOfHex("ab".repeat(20));
  const stamp = { offset: 128, seconds: 7, durableEnd: 64 };
  const parts = [
    encodeSegmentHeader(salt).subarray(32),
    encodeBlobHeader(salt, key, 3, stamp),
    encodeDeletion(salt, key, { segment: 9, offset: 72 }, stamp),
  ];
  expect(parts.map((bytes) => bytes.toString("hex"))).toMatchInlineSnapshot(`
[
  "4341534b5345473155555555555555555555555555555555aad3bca700000000",
  "55555555555555550100000003000000abababababababababababababababababababab070000004000000051bf9927",
  "55555555555555550200000009000000abababababababababababababababababababab0900000040000000dcef228d",
]
`);
});

test("a header counts if one of its copies is complete", () => {
  const salt = SegmentSalt.make(new SeededRandom(1));
  const header = encodeSegmentHeader(salt);
  const rests = [header.subarray(0, 31), header.subarray(0, 32), Buffer.from(header).fill(0, 8, 24)];
  expect(rests.map((bytes) => decodeSegmentHeader(bytes)?.bytes)).toEqual([undefined, salt.bytes, salt.bytes]);
});
