import { writeFile } from "node:fs/promises";
import { SystemClock } from "../../../src/core/async/clock.ts";
import { keyOfBytes } from "../../../src/core/key.ts";
import { systemFiles } from "../../../src/dht/storage/fs/file-system.ts";
import { Layout } from "../../../src/dht/storage/fs/layout.ts";
import { backendConformance } from "../../conformance/backend.ts";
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
  const one = bytesOf(600_000, 1);
  const two = bytesOf(600_000, 2);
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
