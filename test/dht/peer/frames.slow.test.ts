import * as fc from "fast-check";
import { keyOfBytes } from "../../../src/core/key.ts";
import { decodeFrames, FRAME_PAYLOAD_MAX_BYTES, frameHeader } from "../../../src/dht/peer/frames.ts";
import { RangeFingerprints } from "../../../src/dht/peer/range-fingerprints.ts";
import { encodeFrames } from "../../../src/dht/replica/encode-frames.ts";
import { bytesOf, collect } from "../../support/storage/store-blob.ts";

const BYTES = bytesOf(9 * FRAME_PAYLOAD_MAX_BYTES + 7);
const BLOB = { key: keyOfBytes(BYTES), sizeBytes: BYTES.length };
const SHORT = { start: 100, end: 129 };
const RUNS = { seed: 1, numRuns: 40 };

const positions = fc.nat(BYTES.length - 1);
const ranges = fc.tuple(positions, positions).map(([a, b]) => ({ start: Math.min(a, b), end: Math.max(a, b) }));
const chunkSizes = fc.integer({ min: 3_000, max: BYTES.length });

const bytesIn = (range: typeof SHORT) => BYTES.subarray(range.start, range.end + 1);

async function* inChunks(bytes: Buffer, size: number) {
  for (let at = 0; at < bytes.length; at += size) yield bytes.subarray(at, at + size);
}

function encode(range: typeof SHORT, chunkSize: number): Promise<Buffer> {
  return collect(encodeFrames(inChunks(bytesIn(range), chunkSize), BLOB, range.start));
}

function withFlippedBit(bytes: Buffer, bit: number): Buffer {
  const damaged = Buffer.from(bytes);
  damaged[bit >> 3]! ^= 1 << (bit % 8);
  return damaged;
}

async function expectFailureBeforeWrongBytes(chunks: AsyncIterable<Uint8Array>, right: Buffer): Promise<void> {
  const parts: Uint8Array[] = [];
  const read = async () => {
    for await (const chunk of chunks) parts.push(chunk);
  };
  await expect(read()).rejects.toMatchObject({ code: expect.stringMatching(/CORRUPT|PEER_FAILED/) });
  const received = Buffer.concat(parts);
  expect(received.length).toBeLessThan(right.length);
  expect(received).toEqual(right.subarray(0, received.length));
}

describe("frames", () => {
  test("keep their wire format", () => {
    const blob = { key: keyOfBytes(Buffer.from("hello")), sizeBytes: 5 };
    expect(frameHeader(blob, 1, [Buffer.from("ell")]).toString("hex")).toBe("0000000348b2a0d6bc8e016fcf3c5c93216dfbf0");
  });

  test("carry any range, however the disk and the network divide it", async () => {
    const property = fc.property(ranges, chunkSizes, chunkSizes, async (range, readSize, packetSize) => {
      const wire = await encode(range, readSize);
      expect(await collect(decodeFrames(inChunks(wire, packetSize), BLOB, range))).toEqual(bytesIn(range));
    });
    await fc.assert(property, RUNS);
  });

  test("reveal each flipped bit before a wrong byte is passed on", async () => {
    const wire = await encode(SHORT, 10);
    for (let bit = 0; bit < 8 * wire.length; bit++) {
      const chunks = decodeFrames(inChunks(withFlippedBit(wire, bit), 7), BLOB, SHORT);
      await expectFailureBeforeWrongBytes(chunks, bytesIn(SHORT));
    }
  });

  test("reveal a response that ends early", async () => {
    const wire = await encode(SHORT, 10);
    for (let length = 0; length < wire.length; length++) {
      const chunks = decodeFrames(inChunks(wire.subarray(0, length), 7), BLOB, SHORT);
      await expectFailureBeforeWrongBytes(chunks, bytesIn(SHORT));
    }
  });

  test.each([
    ["blob", { ...BLOB, key: keyOfBytes(Buffer.from("another")) }, SHORT],
    ["size", { ...BLOB, sizeBytes: 130 }, SHORT],
    ["position", BLOB, { start: 101, end: 130 }],
  ])("of another %s are rejected", async (_name, blob, range) => {
    const chunks = decodeFrames(inChunks(await encode(SHORT, 10), 7), blob, range);
    await expect(chunks.next()).rejects.toMatchObject({ code: "CORRUPT" });
  });
});

test("the second read of a range is passed on only as far as it equals the first", async () => {
  const property = fc.property(ranges, chunkSizes, fc.nat(), async (range, size, bit) => {
    const firstRead = new RangeFingerprints(range);
    for (let at = 0; at < BYTES.length; at += size) firstRead.add(BYTES.subarray(at, at + size), at);
    const right = bytesIn(range);
    const damaged = withFlippedBit(right, bit % (8 * right.length));

    expect(await collect(firstRead.verify(inChunks(right, size), BLOB.key))).toEqual(right);
    await expectFailureBeforeWrongBytes(firstRead.verify(inChunks(damaged, size), BLOB.key), right);
  });
  await fc.assert(property, RUNS);
});
