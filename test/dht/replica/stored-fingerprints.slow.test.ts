import { copyFileSync, existsSync, mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { dirname, join } from "node:path";
import { SystemClock } from "../../../src/core/async/clock.ts";
import { hexOf, type Key, keyOfBytes } from "../../../src/core/key.ts";
import { KIB, MIB } from "../../../src/core/limits.ts";
import { releaseBuffer } from "../../../src/core/memory/buffer-pool.ts";
import type { BlobBody, ByteRange } from "../../../src/dht/peer/peer.ts";
import { BLOCK_BYTES, BlockFingerprints, FORMER_BLOCK_BYTES } from "../../../src/dht/replica/fingerprints.ts";
import { LocalPeer, type LocalPeerOptions } from "../../../src/dht/replica/local-peer.ts";
import { receiveUpload } from "../../../src/dht/replica/staged-upload.ts";
import { decodeFingerprints, encodeFingerprints } from "../../../src/dht/replica/stored-fingerprints.ts";
import { verifiedChunks, verify } from "../../../src/dht/replica/verify.ts";
import { Inventory } from "../../../src/dht/storage/inventory.ts";
import { spyLog, streamOf, stub } from "../../support/fakes/stub.ts";
import { IDLE, unwired } from "../../support/fakes/unwired.ts";
import { type DiskUnderTest, openDisk } from "../../support/storage/disk-under-test.ts";
import { bytesOf, storeBlob } from "../../support/storage/store-blob.ts";
import { systemError } from "../../support/storage/watched-files.ts";

/** Ten blocks, or four of the former size. */
const BYTES = bytesOf(64 * KIB + 2 * MIB + 1_000);
const KEY = keyOfBytes(BYTES);
const OTHER = bytesOf(BYTES.length, 2);
const RANGE = { start: 1_500_000, end: 1_500_099 };
const CORRUPT = { code: "CORRUPT" };

let root: string;
let disk: DiskUnderTest;
let peer: LocalPeer;
let inventory: Inventory;
let log: ReturnType<typeof spyLog>;

async function start(): Promise<void> {
  disk = await openDisk(root);
  inventory = new Inventory({ ...unwired().inventory, inner: disk.backend, known: disk.backend.known });
  log = spyLog();
  const writes = {
    assertAccepts: () => undefined,
    charge: () => undefined,
    begun: () => undefined,
    durable: (work: unknown) => work,
  };
  const options = { uuid: "a", backend: inventory, writes, isIncomplete: () => false, onQuarantined: () => undefined };
  peer = new LocalPeer(stub<LocalPeerOptions>({ ...IDLE.localPeer, ...options, clock: new SystemClock(), log }));
}

async function restart(meanwhile: () => void = () => undefined): Promise<void> {
  await disk.backend.close();
  meanwhile();
  await start();
}

beforeEach(async () => {
  root = mkdtempSync(join(tmpdir(), "cask-fingerprints-"));
  await start();
});

afterEach(async () => {
  await disk.backend.close();
  rmSync(root, { recursive: true });
});

const put = (bytes = BYTES) => peer.put(keyOfBytes(bytes), { sizeBytes: bytes.length, read: () => streamOf(bytes) });
const fileOf = (key = KEY) => disk.layout.fingerprintsOf(key);
const scrub = async () => verify((await peer.getForScrub(KEY)) as BlobBody, KEY);

async function fetched(range?: ByteRange, key: Key = KEY): Promise<Buffer> {
  const parts: Buffer[] = [];
  for await (const chunk of verifiedChunks((await peer.get(key, range)) as BlobBody, key)) {
    parts.push(Buffer.from(chunk));
    releaseBuffer(chunk);
  }
  return Buffer.concat(parts);
}

/** Returns how often the replica was read for a correct range. */
async function readsForRange(key = KEY): Promise<number> {
  disk.watched.calls = [];
  expect(await fetched(RANGE, key)).toEqual(BYTES.subarray(RANGE.start, RANGE.end + 1));
  return disk.watched.calls.filter(({ name, path }) => name === "read" && path.startsWith(disk.layout.blobs)).length;
}

function flipped(bytes: Buffer, at: number): Buffer {
  return Buffer.from(bytes).fill((bytes[at] as number) ^ 1, at, at + 1);
}

function fileFor(key: Key, bytes: Buffer, blockBytes = BLOCK_BYTES): Buffer {
  const blocks = new BlockFingerprints(bytes.length, 0, blockBytes);
  blocks.add(bytes);
  return encodeFingerprints(key, bytes.length, blocks.end());
}

test.each([
  ["00040000", 10, "sha1:f399d321a940e1e1dbae0f3efd63de2161c4dd49"],
  ["00100000", 4, "sha1:dca8c7b1ce375bd9393a19f45a2f96b25b623a30"],
])("the format with blocks of 0x%s bytes stays the same, and every flipped bit is noticed", (size, count, hash) => {
  const stored = fileFor(KEY, BYTES, Number.parseInt(size, 16));
  expect(stored.subarray(0, 44).toString("hex")).toBe(
    `${Buffer.from("CASKFPR1").toString("hex")}${hexOf(KEY)}00000000002103e800010000${size}`,
  );
  expect(keyOfBytes(stored)).toBe(hash);
  expect(decodeFingerprints(KEY, BYTES.length, stored)).toHaveLength(count * 16);
  for (const at of stored.keys()) expect(decodeFingerprints(KEY, BYTES.length, flipped(stored, at))).toBeNull();
  expect(decodeFingerprints(KEY, BYTES.length - 1, stored)).toBeNull();
});

test("a range reads one block, after the upload and after a restart", async () => {
  await put();
  expect(await readsForRange()).toBe(1);
  await restart();
  expect(await readsForRange()).toBe(1);
  const body = await peer.get(KEY);
  body?.close();
  expect(body?.isVerified).toBe(true);
  expect((await fetched()).equals(BYTES)).toBe(true);
});

test("fingerprints with the former size of blocks are used as they are", async () => {
  await put();
  await restart(() => writeFileSync(fileOf(), fileFor(KEY, BYTES, FORMER_BLOCK_BYTES)));
  expect(await readsForRange()).toBe(1);
  expect((await fetched()).equals(BYTES)).toBe(true);
  expect(log.warn.mock.calls).toEqual([]);
});

test.each([0, 1, MIB - 1_000])("an upload of unknown size has fingerprints, with %i bytes of footer", async (size) => {
  const footer = Buffer.alloc(size, "footer");
  const chunks = streamOf(BYTES.subarray(0, 100_000), BYTES.subarray(100_000));
  const upload = { chunks, sizeBytes: undefined, expected: undefined, complete: async () => undefined };
  const received = await receiveUpload({ ...upload, backend: inventory, maxBytes: 4 * MIB });
  const { key, stage } = await received.seal(footer);
  await peer.put(key, stage).finally(() => stage.abort());
  expect(readFileSync(fileOf(key))).toEqual(fileFor(key, Buffer.concat([BYTES, footer])));
});

test.each([
  ["its first range", readsForRange],
  ["its first download", fetched],
  ["the scrub", scrub],
])("a replica of Go Cask gets fingerprints from %s", async (_what, read) => {
  mkdirSync(dirname(disk.layout.legacyBlob(KEY)), { recursive: true });
  writeFileSync(disk.layout.legacyBlob(KEY), BYTES);
  await read();
  await restart();
  expect(await readsForRange()).toBe(1);
});

test.each([0, 64 * KIB, 320 * KIB - 1, 320 * KIB, 2 * MIB, BYTES.length - 1])(
  "a bit that flips at %i is noticed after a restart",
  async (at) => {
    await put();
    await restart(() => writeFileSync(disk.layout.blob(KEY), flipped(BYTES, at)));
    await expect(fetched({ start: at, end: at })).rejects.toMatchObject(CORRUPT);
    await restart();
    expect(await inventory.isQuarantined(KEY)).toBe(true);
    expect(existsSync(fileOf())).toBe(false);
  },
);

test.each([
  ["alone", false],
  ["with its fingerprints", true],
])("a replica that was copied to a wrong key %s is not served", async (_how, withFingerprints) => {
  await Promise.all([put(), put(OTHER)]);
  await restart(() => {
    copyFileSync(disk.layout.blob(keyOfBytes(OTHER)), disk.layout.blob(KEY));
    if (withFingerprints) copyFileSync(fileOf(keyOfBytes(OTHER)), fileOf());
  });
  await expect(fetched(RANGE)).rejects.toMatchObject(CORRUPT);
  expect(await inventory.isQuarantined(KEY)).toBe(true);
});

test.each<[string, (stored: Buffer) => Buffer, number]>([
  ["have a flipped bit", (stored) => flipped(stored, 80), 1],
  ["a power cut has left empty", () => Buffer.alloc(0), 0],
  ["a power cut has cut off", (stored) => stored.subarray(0, 64), 1],
  ["a power cut has filled with zeros", (stored) => Buffer.alloc(stored.length), 1],
])("fingerprints that %s are made again", async (_what, damage, warnings) => {
  await put();
  await restart(() => writeFileSync(fileOf(), damage(readFileSync(fileOf()))));
  expect(await readsForRange()).toBeGreaterThan(1);
  expect(log.warn).toHaveBeenCalledTimes(warnings);
  await restart();
  expect(await readsForRange()).toBe(1);
});

test("intact but wrong fingerprints do not cost a good replica", async () => {
  await put();
  await restart(() => writeFileSync(fileOf(), fileFor(KEY, OTHER)));
  await expect(fetched(RANGE)).rejects.toMatchObject(CORRUPT);
  await restart();
  expect(await readsForRange()).toBe(1);
});

test("the scrub judges by the hash, even if the fingerprints match", async () => {
  await put();
  await restart();
  expect([await scrub(), await peer.has([KEY])]).toMatchObject([true, [{ verifiedAtMs: expect.any(Number) }]]);
  await restart(() => {
    writeFileSync(disk.layout.blob(KEY), OTHER);
    writeFileSync(fileOf(), fileFor(KEY, OTHER));
  });
  expect(await scrub()).toBe(false);
  expect(await inventory.isQuarantined(KEY)).toBe(true);
});

test("uploads and reads work if fingerprints can be neither written nor read, which is reported once", async () => {
  disk.watched.fail = ({ path }) => (path.startsWith(disk.layout.fingerprints) ? systemError("EIO") : undefined);
  await put();
  expect(await readsForRange()).toBeGreaterThan(1);
  expect(disk.notices).toEqual([expect.stringContaining("cannot write fingerprints")]);
});

test("fingerprints go with their replica, also if an earlier version has deleted it", async () => {
  const third = Buffer.concat([BYTES, Buffer.from("x")]);
  await Promise.all([put(), put(OTHER), put(third)]);
  await peer.remove(KEY);
  expect(existsSync(fileOf())).toBe(false);
  await restart(() => rmSync(disk.layout.blob(keyOfBytes(OTHER))));
  await inventory.load();
  expect([OTHER, third].map((bytes) => existsSync(fileOf(keyOfBytes(bytes))))).toEqual([false, true]);
});

test("no fingerprints are written for a replica that was deleted during its first read", async () => {
  await storeBlob(inventory, BYTES);
  const body = (await peer.getForScrub(KEY)) as BlobBody;
  await peer.remove(KEY);
  expect(await verify(body, KEY)).toBe(true);
  await restart();
  expect(existsSync(fileOf())).toBe(false);
});
