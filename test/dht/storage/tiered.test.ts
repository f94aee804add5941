import { mkdir, writeFile } from "node:fs/promises";
import { dirname } from "node:path";
import { SystemClock } from "../../../src/core/async/clock.ts";
import { CaskError } from "../../../src/core/errors.ts";
import { keyOfBytes } from "../../../src/core/key.ts";
import { ByteBudget } from "../../../src/core/memory/byte-budget.ts";
import { HiddenLimit } from "../../../src/dht/storage/disk/hidden-limit.ts";
import { systemFiles } from "../../../src/dht/storage/fs/file-system.ts";
import { Layout } from "../../../src/dht/storage/fs/layout.ts";
import { Inventory } from "../../../src/dht/storage/inventory.ts";
import { Segments } from "../../../src/dht/storage/segments/segments.ts";
import { backendConformance } from "../../conformance/backend.ts";
import { unwired } from "../../support/fakes/unwired.ts";
import { TemporaryFolders } from "../../support/processes/temporary-folder.ts";
import { bytesOf, fetchBlob, storeBlob } from "../../support/storage/store-blob.ts";
import { openWithSegments, tiersUnderTest } from "../../support/storage/tiers-under-test.ts";
import { WatchedFiles } from "../../support/storage/watched-files.ts";

const folders = new TemporaryFolders();
afterAll(() => folders.removeAll(), 60_000); // each data folder has hundreds of folders

backendConformance("inventory over segments and files", async () =>
  tiersUnderTest(await folders.make(), { isInInventory: true }),
);

test("stores blobs although the clock is beyond 2106, or before 1970", async () => {
  for (const wallMs of [Date.UTC(2107, 0), -1]) {
    const clock = Object.assign(new SystemClock(), { wallMs: () => wallMs });
    const backend = await openWithSegments(await folders.make(), systemFiles, clock);
    expect(await storeBlob(backend, bytesOf(100, 1))).toMatchObject({ outcome: "stored" });
    await backend.close();
  }
});

test("keeps blobs that are stored concurrently over two restarts", async () => {
  const root = await folders.make();
  const blobs = Array.from({ length: 300 }, (_, i) => bytesOf(1_000 + i, i + 1));
  for (const half of [blobs.slice(0, 150), blobs.slice(150)]) {
    const backend = await openWithSegments(root);
    await Promise.all(half.map((blob) => storeBlob(backend, blob)));
    await backend.close();
  }
  const backend = await openWithSegments(root);
  for (const blob of blobs) expect((await fetchBlob(backend, keyOfBytes(blob)))?.equals(blob)).toBe(true);
  await backend.close();
});

test("reads a replica with a single read up to the requested size", async () => {
  const backend = await openWithSegments(await folders.make());
  const { key } = await storeBlob(backend, bytesOf(1_000, 1));
  expect((await backend.tryReadSmall(key, 1_000))?.bytes.length).toBe(1_000);
  expect(backend.tryReadSmall(key, 999)).toBeNull();
  await backend.close();
});

test("does not search for a replica of a new large blob after all files were listed, and finds an existing one", async () => {
  const root = await folders.make();
  const watched = new WatchedFiles();
  const one = bytesOf(300_000, 1);
  const two = bytesOf(300_000, 2);
  const looks = () => watched.calls.filter(({ name, path }) => name === "open" && /sha1\/..\/./.test(path)).length;
  const backend = await openWithSegments(root, watched.files);
  await storeBlob(backend, one);
  expect(looks()).toBeGreaterThan(0);
  for await (const _key of backend.known.list());
  watched.calls = [];
  expect((await storeBlob(backend, two)).outcome).toBe("stored");
  expect(looks()).toBe(0);
  expect((await storeBlob(backend, one)).outcome).toBe("known");
  expect((await storeBlob(backend, two)).outcome).toBe("known");
  await writeFile(new Layout(root).blob(keyOfBytes(two)), "damaged");
  expect((await storeBlob(backend, two)).outcome).toBe("replaced");
  expect((await fetchBlob(backend, keyOfBytes(two)))?.equals(two)).toBe(true);
  await backend.close();
});

describe("a small blob is stored without a stage", () => {
  const BYTES = bytesOf(1_000, 1);
  const KEY = keyOfBytes(BYTES);

  async function listed(root: string, options = {}) {
    const inner = await openWithSegments(root, systemFiles, new SystemClock(), options);
    const backend = new Inventory({ ...unwired().inventory, inner, known: inner.known });
    await backend.load();
    return backend;
  }

  test("durably, and the inventory knows it", async () => {
    const root = await folders.make();
    const backend = await listed(root);
    expect(await backend.tryPutNew(KEY, BYTES)).toBe("stored");
    expect([backend.lacks(KEY), backend.added]).toEqual([false, { count: 1, bytes: BYTES.length }]);
    await backend.close();
    const reopened = await openWithSegments(root);
    expect(await fetchBlob(reopened, KEY)).toEqual(BYTES);
    await reopened.close();
  });

  test("unless its key is being stored, or is there, so that other bytes are still compared", async () => {
    const backend = await listed(await folders.make());
    const storing = backend.tryPutNew(KEY, BYTES);
    expect(backend.tryPutNew(KEY, BYTES)).toBeNull();
    await storing;
    expect(backend.tryPutNew(KEY, BYTES)).toBeNull();
    await backend.close();
  });

  test("unless it is a file, or the files have not been listed yet", async () => {
    const root = await folders.make();
    await (await openWithSegments(root)).close();
    const path = new Layout(root).blob(KEY);
    await mkdir(dirname(path), { recursive: true });
    await writeFile(path, BYTES);
    const backend = await openWithSegments(root);
    expect(backend.tryPutNew(KEY, BYTES)).toBeNull();
    for await (const _key of backend.known.list());
    expect(backend.tryPutNew(KEY, BYTES)).toBeNull();
    await backend.close();
  });

  test("unless it is too large for a segment", async () => {
    const backend = await listed(await folders.make());
    const large = bytesOf(300_000, 1);
    expect(backend.tryPutNew(keyOfBytes(large), large)).toBeNull();
    await backend.close();
  });

  test("unless segments are turned off", async () => {
    const backend = await listed(await folders.make(), { segmentBlobMaxBytes: 0 });
    expect(backend.tryPutNew(KEY, BYTES)).toBeNull();
    await backend.close();
  });

  test("unless those that wait for a hanging segment have used up the memory of stages", async () => {
    const stageBudget = new ByteBudget(1.5 * BYTES.length);
    const backend = await listed(await folders.make(), { stageBudget });
    const hanging = Promise.withResolvers<void>();
    using _store = jest.spyOn(Segments.prototype, "store").mockReturnValue(hanging.promise);
    const storing = backend.tryPutNew(KEY, BYTES);
    const next = bytesOf(1_000, 2);
    expect(backend.tryPutNew(keyOfBytes(next), next)).toBeNull();
    expect(await storeBlob(backend, next)).toMatchObject({ outcome: "stored" });
    hanging.resolve();
    await storing;
    expect(stageBudget.freeBytes).toBe(stageBudget.maxBytes);
    await backend.close();
  });

  test("but not once the backend is closed", async () => {
    const backend = await listed(await folders.make());
    await backend.close();
    await expect(backend.tryPutNew(KEY, BYTES)).rejects.toMatchObject({ code: "STORAGE_FAILED" });
  });

  test("and a disk that refuses it is tested for a hidden limit", async () => {
    const backend = await listed(await folders.make());
    using noted = jest.spyOn(HiddenLimit.prototype, "noteFailedWrite");
    using _full = jest.spyOn(Segments.prototype, "store").mockRejectedValue(new CaskError("NO_SPACE", "full"));
    await expect(backend.tryPutNew(KEY, BYTES)).rejects.toMatchObject({ code: "NO_SPACE" });
    expect([noted.mock.calls.length, backend.lacks(KEY)]).toEqual([1, true]);
    await backend.close();
  });
});
