import { mkdir, writeFile } from "node:fs/promises";
import { dirname } from "node:path";
import { SystemClock } from "../../../src/core/async/clock.ts";
import { CaskError } from "../../../src/core/errors.ts";
import { type Key, keyOfBytes } from "../../../src/core/key.ts";
import { MIB } from "../../../src/core/limits.ts";
import { silentLogger } from "../../../src/core/log.ts";
import { ByteBudget } from "../../../src/core/memory/byte-budget.ts";
import { sourceOfBytes } from "../../../src/dht/peer/peer.ts";
import { LocalPeer } from "../../../src/dht/replica/local-peer.ts";
import { receiveUpload } from "../../../src/dht/replica/staged-upload.ts";
import { WriteState } from "../../../src/dht/replica/write-state.ts";
import type { FilledStage } from "../../../src/dht/storage/backend.ts";
import { BlobCache } from "../../../src/dht/storage/blob-cache.ts";
import { HiddenLimit } from "../../../src/dht/storage/disk/hidden-limit.ts";
import { systemFiles } from "../../../src/dht/storage/fs/file-system.ts";
import { Layout } from "../../../src/dht/storage/fs/layout.ts";
import { Inventory } from "../../../src/dht/storage/inventory.ts";
import { Segments } from "../../../src/dht/storage/segments/segments.ts";
import { stub } from "../../support/fakes/stub.ts";
import { IDLE, unwired } from "../../support/fakes/unwired.ts";
import { TemporaryFolders } from "../../support/processes/temporary-folder.ts";
import { bytesOf, collect, fetchBlob, storeBlob } from "../../support/storage/store-blob.ts";
import { openWithSegments } from "../../support/storage/tiers-under-test.ts";

const BYTES = bytesOf(100, 1);
const KEY = keyOfBytes(BYTES);
const folders = new TemporaryFolders();
let root: string;
let backend: Inventory;
let stageBudget: ByteBudget;

async function open(options = {}, { isListed = true } = {}) {
  const inner = await openWithSegments(root, systemFiles, new SystemClock(), { stageBudget, ...options });
  backend = new Inventory({ ...unwired().inventory, inner, known: inner.known });
  if (isListed) await backend.load();
}

const stageSmall = (bytes = BYTES) => backend.tryStageSmall(bytes) as FilledStage;

function store(bytes = BYTES, key = keyOfBytes(bytes)) {
  const stage = stageSmall(bytes);
  return stage.commit(key).finally(() => stage.abort());
}

beforeEach(async () => {
  root = await folders.make();
  stageBudget = new ByteBudget(MIB);
});
afterEach(async () => {
  jest.restoreAllMocks();
  await backend.close();
  expect(stageBudget.freeBytes).toBe(stageBudget.maxBytes);
});
afterAll(() => folders.removeAll());

test.each([0, 100, 512 * 1024])("%i bytes are read, stored durably, and known to the inventory", async (size) => {
  const bytes = bytesOf(size);
  await open();
  const stage = stageSmall(bytes);
  expect(await stage.commit(keyOfBytes(bytes))).toBe("stored");
  await expect(stage.commit(keyOfBytes(bytes))).rejects.toMatchObject({ code: "STORAGE_FAILED" });
  expect(await collect(stage.read())).toEqual(bytes);
  await stage.abort();
  expect([backend.lacks(keyOfBytes(bytes)), backend.added]).toEqual([false, { count: 1, bytes: size }]);
  await backend.close();
  await open();
  expect(await fetchBlob(backend, keyOfBytes(bytes))).toEqual(bytes);
});

test("other bytes are compared with a replica that is there, or is just being stored", async () => {
  await open();
  const other = () => store(bytesOf(100, 2), KEY).catch(({ code }) => code);
  expect(await Promise.all([store(), store(), other()])).toEqual(["stored", "known", "KEY_COLLISION"]);
  expect([await store(), await other()]).toEqual(["known", "KEY_COLLISION"]);
  expect(await fetchBlob(backend, KEY)).toEqual(BYTES);
});

test("a damaged file of the same key is replaced", async () => {
  await (await openWithSegments(root)).close();
  const path = new Layout(root).blob(KEY);
  await mkdir(dirname(path), { recursive: true });
  await writeFile(path, "damaged");
  await open();
  expect(await store()).toBe("replaced");
  expect(await fetchBlob(backend, KEY)).toEqual(BYTES);
});

test.each([
  ["are too large for a segment", {}, () => bytesOf(512 * 1024 + 1)],
  ["would need a segment although these are off", { segmentBlobMaxBytes: 0 }, () => BYTES],
])("no small stage is made for bytes that %s", async (_why, options, bytes) => {
  await open(options);
  expect(backend.tryStageSmall(bytes())).toBeNull();
});

test("no small stage is made before the files are listed", async () => {
  await open({}, { isListed: false });
  expect(backend.tryStageSmall(BYTES)).toBeNull();
});

test("the stage has its own copy, which is freed with it, but not under the cache or a reader", async () => {
  await open();
  const original = Buffer.from(bytesOf(20_000)); // it gets no room for a footer, and so fills its memory
  const stage = stageSmall(original);
  original.fill(0);
  const held = stage.inMemory?.() as Buffer;
  const cache = new BlobCache(MIB);
  cache.put(KEY, held);
  const read = await Array.fromAsync(stage.read());
  await stage.abort();
  expect([held.length, cache.get(KEY), ...read]).toEqual([0, bytesOf(20_000), bytesOf(20_000)]);
});

test("uploads and replicas give their memory back, whether they are stored, known or refused", async () => {
  await open();
  const clock = new SystemClock();
  const log = silentLogger();
  const writes = new WriteState(stub({ ...IDLE.writes, backend, writeable: true, keepFreeBytes: 0, clock, log }));
  const peer = new LocalPeer(stub({ ...IDLE.localPeer, backend, writes, clock, log }));
  const staged = jest.spyOn(backend, "tryStageSmall");
  async function upload(bytes: Buffer, key: Key) {
    const body = { whole: async () => bytes, sizeBytes: undefined, expected: undefined, complete: jest.fn() };
    using received = await receiveUpload({ ...body, backend, maxBytes: MIB });
    return await peer.put(key, (await received.seal()).stage);
  }
  expect(await peer.put(KEY, sourceOfBytes(BYTES))).toMatchObject({ outcome: "stored" });
  expect(await upload(BYTES, KEY)).toMatchObject({ outcome: "known" });
  await expect(upload(bytesOf(100, 2), KEY)).rejects.toMatchObject({ code: "KEY_COLLISION" });
  expect(staged.mock.results.map(({ value }) => value?.sizeBytes)).toEqual([100, 100, 100]);
});

test("bytes that wait for a hanging segment use up the memory of stages, and further blobs become files", async () => {
  stageBudget = new ByteBudget(6_000);
  await open();
  const hanging = Promise.withResolvers<void>();
  jest.spyOn(Segments.prototype, "store").mockReturnValue(hanging.promise);
  const stage = stageSmall();
  void stage.commit(KEY);
  const aborting = stage.abort();
  expect(await storeBlob(backend, bytesOf(100, 2))).toMatchObject({ outcome: "stored" });
  expect(backend.tryStageSmall(bytesOf(100, 3))).toBeNull();
  hanging.resolve();
  await Promise.all([aborting, stage.abort()]);
});

test("nothing is stored after an abort, or once the backend is closed", async () => {
  await open();
  const aborted = stageSmall();
  await aborted.abort();
  await expect(aborted.commit(KEY)).rejects.toMatchObject({ code: "STORAGE_FAILED" });
  expect(await backend.stat(KEY)).toBeNull();
  const late = stageSmall();
  await backend.close();
  await expect(late.commit(KEY)).rejects.toMatchObject({ code: "STORAGE_FAILED" });
  await late.abort();
  await open();
  expect(await backend.stat(KEY)).toBeNull();
});

test("a disk that refuses a small stage is tested for a hidden limit", async () => {
  await open();
  const noted = jest.spyOn(HiddenLimit.prototype, "noteFailedWrite");
  jest.spyOn(Segments.prototype, "store").mockRejectedValue(new CaskError("NO_SPACE", "full"));
  await expect(store()).rejects.toMatchObject({ code: "NO_SPACE" });
  expect([noted.mock.calls.length, backend.lacks(KEY)]).toEqual([1, true]);
});
