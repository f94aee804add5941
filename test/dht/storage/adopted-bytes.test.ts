import { mkdir, writeFile } from "node:fs/promises";
import { dirname } from "node:path";
import { SystemClock } from "../../../src/core/async/clock.ts";
import { CaskError } from "../../../src/core/errors.ts";
import { keyOfBytes } from "../../../src/core/key.ts";
import { BufferPool } from "../../../src/core/memory/buffer-pool.ts";
import { ByteBudget } from "../../../src/core/memory/byte-budget.ts";
import type { FilledStage } from "../../../src/dht/storage/backend.ts";
import { HiddenLimit } from "../../../src/dht/storage/disk/hidden-limit.ts";
import { systemFiles } from "../../../src/dht/storage/fs/file-system.ts";
import { Layout } from "../../../src/dht/storage/fs/layout.ts";
import { Inventory } from "../../../src/dht/storage/inventory.ts";
import { Segments } from "../../../src/dht/storage/segments/segments.ts";
import { unwired } from "../../support/fakes/unwired.ts";
import { TemporaryFolders } from "../../support/processes/temporary-folder.ts";
import { pooledBytes } from "../../support/storage/pooled-bytes.ts";
import { bytesOf, collect, fetchBlob, storeBlob } from "../../support/storage/store-blob.ts";
import { openWithSegments } from "../../support/storage/tiers-under-test.ts";

const BYTES = bytesOf(100, 1);
const KEY = keyOfBytes(BYTES);
const folders = new TemporaryFolders();
let root: string;
let backend: Inventory;

async function open(options = {}, { isListed = true } = {}) {
  const inner = await openWithSegments(root, systemFiles, new SystemClock(), options);
  backend = new Inventory({ ...unwired().inventory, inner, known: inner.known });
  if (isListed) await backend.load();
}

const adopt = (bytes = BYTES) => backend.tryAdopt(bytes) as FilledStage;

function store(bytes = BYTES, key = keyOfBytes(bytes)) {
  const stage = adopt(bytes);
  return stage.commit(key).finally(() => stage.abort());
}

beforeEach(async () => {
  root = await folders.make();
});
afterEach(() => {
  jest.restoreAllMocks();
  return backend.close();
});
afterAll(() => folders.removeAll());

test.each([0, 100, 256 * 1024])(
  "%i adopted bytes are read, stored durably, and known to the inventory",
  async (size) => {
    const bytes = bytesOf(size);
    await open();
    expect(await collect(adopt(bytes).read())).toEqual(bytes);
    expect(await store(bytes)).toBe("stored");
    expect([backend.lacks(keyOfBytes(bytes)), backend.added]).toEqual([false, { count: 1, bytes: size }]);
    await backend.close();
    await open();
    expect(await fetchBlob(backend, keyOfBytes(bytes))).toEqual(bytes);
  },
);

test("other bytes are compared with a replica that is there, or is just being stored", async () => {
  await open();
  const other = () => store(bytesOf(100, 2), KEY).catch(({ code }) => code);
  expect(await Promise.all([store(), store(), other()])).toEqual(["stored", "known", "KEY_COLLISION"]);
  expect([await store(), await other()]).toEqual(["known", "KEY_COLLISION"]);
  expect(await fetchBlob(backend, KEY)).toEqual(BYTES);
});

test.each([true, false])("a damaged file of the same key is replaced (files listed: %s)", async (isListed) => {
  await (await openWithSegments(root)).close();
  const path = new Layout(root).blob(KEY);
  await mkdir(dirname(path), { recursive: true });
  await writeFile(path, "damaged");
  await open({}, { isListed });
  expect(await store()).toBe("replaced");
  expect(await fetchBlob(backend, KEY)).toEqual(BYTES);
});

test.each([
  ["are too large for a segment", {}, () => bytesOf(300_000)],
  ["are pooled", {}, () => pooledBytes(new BufferPool(100, 1), BYTES)],
  ["would need a segment although these are off", { segmentBlobMaxBytes: 0 }, () => BYTES],
])("no bytes are adopted that %s", async (_why, options, bytes) => {
  await open(options);
  expect(backend.tryAdopt(bytes())).toBeNull();
});

test("bytes that wait for a hanging segment use up the memory of stages, and further blobs become files", async () => {
  const stageBudget = new ByteBudget(6_000);
  await open({ stageBudget });
  const hanging = Promise.withResolvers<void>();
  jest.spyOn(Segments.prototype, "store").mockReturnValue(hanging.promise);
  const stage = adopt();
  void stage.commit(KEY);
  const aborting = stage.abort();
  expect(await storeBlob(backend, bytesOf(100, 2))).toMatchObject({ outcome: "stored" });
  expect(backend.tryAdopt(bytesOf(100, 3))).toBeNull();
  hanging.resolve();
  await Promise.all([aborting, stage.abort()]);
  expect(stageBudget.freeBytes).toBe(6_000);
});

test("nothing is stored after an abort, or once the backend is closed", async () => {
  await open();
  const aborted = adopt();
  await aborted.abort();
  await expect(aborted.commit(KEY)).rejects.toMatchObject({ code: "STORAGE_FAILED" });
  expect(await backend.stat(KEY)).toBeNull();
  const late = adopt();
  await backend.close();
  await expect(late.commit(KEY)).rejects.toMatchObject({ code: "STORAGE_FAILED" });
  await open();
  expect(await backend.stat(KEY)).toBeNull();
});

test("a disk that refuses adopted bytes is tested for a hidden limit", async () => {
  await open();
  const noted = jest.spyOn(HiddenLimit.prototype, "noteFailedWrite");
  jest.spyOn(Segments.prototype, "store").mockRejectedValue(new CaskError("NO_SPACE", "full"));
  await expect(store()).rejects.toMatchObject({ code: "NO_SPACE" });
  expect([noted.mock.calls.length, backend.lacks(KEY)]).toEqual([1, true]);
});
