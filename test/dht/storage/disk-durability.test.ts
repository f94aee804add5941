import { readdir, writeFile } from "node:fs/promises";
import { dirname } from "node:path";
import { keyOfBytes } from "../../../src/core/key.ts";
import { WHOLE_BLOB_MAX_BYTES } from "../../../src/core/limits.ts";
import type { Generation } from "../../../src/dht/storage/backend.ts";
import { SYNC_EVERY_BYTES } from "../../../src/dht/storage/fs/staged-file.ts";
import { TemporaryFolders } from "../../support/processes/temporary-folder.ts";
import { type DiskUnderTest, openDisk } from "../../support/storage/disk-under-test.ts";
import { bytesOf, fetchBlob, listKeys, storeBlob } from "../../support/storage/store-blob.ts";
import { type Call, systemError } from "../../support/storage/watched-files.ts";

const folders = new TemporaryFolders();
afterAll(() => folders.removeAll());

let disk: DiskUnderTest;
beforeEach(async () => {
  disk = await openDisk(await folders.make());
});
afterEach(() => disk.backend.close());

const SMALL = bytesOf(1000);
const LARGE = bytesOf(WHOLE_BLOB_MAX_BYTES * 3);

function isStaged(call: Call): boolean {
  return dirname(call.path) === disk.layout.stage;
}

/**
 * Returns the calls that determine what is on the disk after a power cut, in order, as one word
 * each.
 */
function decisive(): string[] {
  const words = disk.watched.calls.map((call) => {
    if (call.name === "write" && isStaged(call)) return "write";
    if (call.name === "sync" && isStaged(call)) return "sync file";
    if (call.name === "rename") return "rename";
    if (call.name === "sync" && dirname(call.path) === disk.layout.blobs) return "sync folder";
    return "";
  });
  return words.filter((word, i) => word !== "" && word !== words[i - 1]);
}

describe("a blob becomes visible when it is complete and durable", () => {
  test.each([
    ["small", SMALL],
    ["large", LARGE],
    ["empty", Buffer.alloc(0)],
  ])("by writing and syncing the file of a %s one, renaming it, and syncing the folder", async (_, bytes) => {
    const { key } = await storeBlob(disk.backend, bytes);
    expect(decisive().filter((word) => word !== "write")).toEqual(["sync file", "rename", "sync folder"]);
    expect(disk.watched.calls.find((call) => call.name === "rename")?.to).toBe(disk.layout.blob(key));
    const written = disk.watched.calls.filter((call) => call.name === "write" || call.name === "writeFile");
    expect(written.every(isStaged)).toBe(true);
    const lastWrite = disk.watched.names().lastIndexOf("write");
    const firstSync = disk.watched.calls.findIndex((call) => call.name === "sync" && isStaged(call));
    expect(firstSync).toBeGreaterThan(lastWrite);
  });

  test("before the commit resolves, not after", async () => {
    let syncs = 0;
    const stage = await disk.backend.stage();
    await stage.write(SMALL);
    disk.watched.fail = (call) => {
      if (call.name === "sync") syncs++;
      return undefined;
    };
    await stage.commit(keyOfBytes(SMALL));
    expect(syncs).toBe(2);
    await stage.abort();
    expect(syncs).toBe(2);
  });

  test("with a short last sync, because a long staged write is synced while it grows", async () => {
    const stage = await disk.backend.stage();
    const syncs: number[] = [];
    for (const bytes of [SYNC_EVERY_BYTES - 1, 1, 1, SYNC_EVERY_BYTES]) {
      await stage.write(Buffer.alloc(bytes));
      syncs.push(disk.watched.names().filter((name) => name === "datasync").length);
    }
    expect(syncs).toEqual([0, 1, 1, 2]);
    await stage.abort();
  });

  test("in a new data folder only after its folders were synced", async () => {
    const fresh = await openDisk(`${await folders.make()}/a/b`);
    await fresh.backend.close();
    const again = await openDisk(fresh.layout.root);
    await again.backend.close();
    expect(await readdir(fresh.layout.blobs)).toHaveLength(256);
  });
});

describe("a replica is reported as known only after a sync", () => {
  test.each([
    ["small", SMALL],
    ["large", LARGE],
  ])("of the file and folder of a %s one", async (_, bytes) => {
    const { key } = await storeBlob(disk.backend, bytes);
    disk.watched.calls = [];
    expect((await storeBlob(disk.backend, bytes)).outcome).toBe("known");
    const synced = disk.watched.calls.filter((call) => call.name === "sync").map((call) => call.path);
    expect(synced).toEqual([disk.layout.blob(key), disk.layout.folder(key)]);
    expect(disk.watched.names()).not.toContain("rename");
  });

  test("and is written again if it cannot be synced", async () => {
    const { key } = await storeBlob(disk.backend, SMALL);
    disk.watched.fail = (call) =>
      call.name === "sync" && call.path === disk.layout.blob(key) ? systemError("EIO") : undefined;
    disk.watched.calls = [];
    expect((await storeBlob(disk.backend, SMALL)).outcome).toBe("known");
    expect(decisive().filter((word) => word !== "write")).toEqual(["sync file", "rename", "sync folder"]);
  });

  test("and is always written again after a failed sync, because a later successful sync proves nothing", async () => {
    const { key } = await storeBlob(disk.backend, SMALL);
    const other = bytesOf(1000, 2);
    disk.watched.fail = (call) =>
      call.name === "sync" && call.path === disk.layout.folder(keyOfBytes(other)) ? systemError("EIO") : undefined;
    await expect(storeBlob(disk.backend, other)).rejects.toMatchObject({ code: "STORAGE_FAILED" });
    disk.watched.fail = () => undefined;
    disk.watched.calls = [];
    expect((await storeBlob(disk.backend, SMALL)).outcome).toBe("known");
    expect(decisive()).toContain("rename");
    expect((await fetchBlob(disk.backend, key))?.equals(SMALL)).toBe(true);
  });
});

describe("a failed sync", () => {
  test.each([
    ["small", SMALL],
    ["large", LARGE],
  ])("of the file of a %s blob rejects the upload and is not repeated", async (_, bytes) => {
    const stage = await disk.backend.stage();
    await stage.write(bytes);
    disk.watched.fail = (call) => (call.name === "sync" && isStaged(call) ? systemError("EIO") : undefined);
    await expect(stage.commit(keyOfBytes(bytes))).rejects.toMatchObject({ code: "STORAGE_FAILED" });
    expect(disk.watched.names().filter((name) => name === "sync")).toHaveLength(1);
    await expect(stage.commit(keyOfBytes(bytes))).rejects.toMatchObject({ code: "STORAGE_FAILED" });
    await stage.abort();
    expect(disk.watched.names().filter((name) => name === "sync")).toHaveLength(1);
    expect(await readdir(disk.layout.stage)).toEqual([]);
    expect(await listKeys(disk.backend)).toEqual([]);
  });

  test("during an upload ends the staged write", async () => {
    const stage = await disk.backend.stage();
    disk.watched.fail = (call) => (call.name === "datasync" ? systemError("EIO") : undefined);
    await stage.write(Buffer.alloc(SYNC_EVERY_BYTES)); // the next bytes may arrive during the sync
    await expect(stage.write(Buffer.alloc(1))).rejects.toMatchObject({ code: "STORAGE_FAILED" });
    await expect(stage.commit(keyOfBytes(SMALL))).rejects.toMatchObject({ code: "STORAGE_FAILED" });
    await stage.abort();
    expect(await readdir(disk.layout.stage)).toEqual([]);
  });

  test("after the last write rejects the upload without a second sync", async () => {
    const bytes = Buffer.alloc(SYNC_EVERY_BYTES);
    const stage = await disk.backend.stage();
    disk.watched.fail = (call) => (call.name === "datasync" ? systemError("EIO") : undefined);
    await stage.write(bytes);
    await expect(stage.commit(keyOfBytes(bytes))).rejects.toMatchObject({ code: "STORAGE_FAILED" });
    await stage.abort();
    expect(disk.watched.names()).not.toContain("sync");
    expect(await listKeys(disk.backend)).toEqual([]);
  });

  test("of the folder removes the replica, because a power cut might do so later", async () => {
    const key = keyOfBytes(SMALL);
    disk.watched.fail = (call) =>
      call.name === "sync" && call.path === disk.layout.folder(key) ? systemError("EIO") : undefined;
    await expect(storeBlob(disk.backend, SMALL)).rejects.toMatchObject({ code: "STORAGE_FAILED" });
    expect(await disk.backend.get(key)).toBeNull();
    disk.watched.fail = () => undefined;
    expect((await storeBlob(disk.backend, SMALL)).outcome).toBe("stored");
  });

  test("after a delete or a quarantine rejects", async () => {
    const { key } = await storeBlob(disk.backend, SMALL);
    const { generation } = (await disk.backend.stat(key)) ?? { generation: undefined as never };
    disk.watched.fail = (call) => (call.name === "sync" ? systemError("EIO") : undefined);
    await expect(disk.backend.quarantine(key, generation)).rejects.toMatchObject({ code: "STORAGE_FAILED" });
    expect(await disk.backend.isQuarantined(key)).toBe(true);
  });
});

describe("a removal is durable when it resolves:", () => {
  async function stored() {
    const { key } = await storeBlob(disk.backend, SMALL);
    const generation = (await disk.backend.stat(key))?.generation as Generation;
    disk.watched.calls = [];
    return { key, generation };
  }

  /** Returns removals and syncs of folders in order. */
  function removing(): string[][] {
    const calls = disk.watched.calls.filter(({ name }) => ["unlink", "rename", "sync"].includes(name));
    return calls.map(({ name, path, to }) => [name, path, ...(to ? [dirname(to)] : [])]);
  }

  test("a delete removes the name, then syncs the folder", async () => {
    const { key, generation } = await stored();
    await disk.backend.delete(key, generation);
    const { layout } = disk;
    expect(removing()).toEqual([
      ["unlink", layout.blob(key)],
      ["sync", layout.folder(key)],
    ]);
  });

  test("a quarantine moves the file, then syncs both folders", async () => {
    const { key, generation } = await stored();
    await disk.backend.quarantine(key, generation);
    const { layout } = disk;
    expect(removing()).toEqual([
      ["rename", layout.blob(key), layout.quarantine],
      ["sync", layout.quarantine],
      ["sync", layout.folder(key)],
    ]);
  });

  test.each(["delete", "quarantine"] as const)("a %s rejects if a sync fails", async (how) => {
    const { key, generation } = await stored();
    disk.watched.fail = (call) => (call.name === "sync" ? systemError("EIO") : undefined);
    await expect(disk.backend[how](key, generation)).rejects.toMatchObject({ code: "STORAGE_FAILED" });
  });

  test("a damaged replica is durably in quarantine before the intact one gets its name", async () => {
    const { key } = await stored();
    await writeFile(disk.layout.blob(key), "damaged");
    disk.watched.calls = [];
    expect((await storeBlob(disk.backend, SMALL)).outcome).toBe("replaced");
    const { layout } = disk;
    expect(removing().slice(-4)).toEqual([
      ["rename", layout.blob(key), layout.quarantine],
      ["sync", layout.quarantine],
      ["rename", expect.stringContaining(layout.stage), layout.folder(key)],
      ["sync", layout.folder(key)],
    ]);
  });
});

describe("repair of a damaged replica", () => {
  test("never writes to the damaged file, but moves it away and gives its name to a new one", async () => {
    const { key } = await storeBlob(disk.backend, SMALL);
    await writeFile(disk.layout.blob(key), Buffer.concat([SMALL.fill(1, 0, 1), Buffer.from("longer")]));
    const good = bytesOf(1000);
    disk.watched.calls = [];
    expect((await storeBlob(disk.backend, good)).outcome).toBe("replaced");
    // The new file is durable before the old one is moved, so that nothing changes on a full disk.
    expect(decisive().filter((word) => word !== "write")).toEqual([
      "sync file",
      "rename", // moves the damaged replica into quarantine
      "rename",
      "sync folder",
    ]);
    expect(disk.watched.calls.filter((call) => call.name === "write").every(isStaged)).toBe(true);
    expect((await fetchBlob(disk.backend, key))?.equals(good)).toBe(true);
  });
});
