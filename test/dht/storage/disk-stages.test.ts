import { readdir, stat } from "node:fs/promises";
import { dirname } from "node:path";
import { keyOfBytes } from "../../../src/core/key.ts";
import { WHOLE_BLOB_MAX_BYTES } from "../../../src/core/limits.ts";
import { memorySizes } from "../../../src/core/memory/budget.ts";
import { isPooled, releaseBuffer } from "../../../src/core/memory/buffer-pool.ts";
import { ByteBudget } from "../../../src/core/memory/byte-budget.ts";
import { SystemRandom } from "../../../src/core/random.ts";
import type { Stage } from "../../../src/dht/storage/backend.ts";
import { type FileSystem, systemFiles } from "../../../src/dht/storage/fs/file-system.ts";
import { TemporaryFolders } from "../../support/processes/temporary-folder.ts";
import { type DiskUnderTest, openDisk } from "../../support/storage/disk-under-test.ts";
import { openTiers } from "../../support/storage/real-tiers.ts";
import { bytesOf, fetchBlob, listKeys, storeBlob } from "../../support/storage/store-blob.ts";
import { type Call, systemError } from "../../support/storage/watched-files.ts";

/** On a volume of at least 1 GiB. */
const STAGE_RESERVE_BYTES = 64 * 2 ** 20;

const folders = new TemporaryFolders();
afterAll(() => folders.removeAll());

const LARGE = bytesOf(2 * WHOLE_BLOB_MAX_BYTES);

let disk: DiskUnderTest;
beforeEach(async () => {
  disk = await openDisk(await folders.make());
});
afterEach(() => disk.backend.close());

function staged(): Promise<string[]> {
  return readdir(disk.layout.stage);
}

async function stageOf(bytes: Uint8Array): Promise<Stage> {
  const stage = await disk.backend.stage();
  await stage.write(bytes);
  return stage;
}

// Go Cask's verification found incomplete uploads and "repaired" them.
describe("a staged write", () => {
  test("is neither listed nor found", async () => {
    const { key } = await storeBlob(disk.backend, bytesOf(10));
    const stage = await stageOf(LARGE);
    expect(await staged()).toHaveLength(1);
    disk.watched.calls = [];
    expect(await listKeys(disk.backend)).toEqual([key]);
    expect(await disk.backend.get(keyOfBytes(LARGE))).toBeNull();
    expect(await disk.backend.stat(keyOfBytes(LARGE))).toBeNull();
    expect(disk.watched.calls.filter(({ path }) => path.startsWith(disk.layout.stage))).toEqual([]);
    expect(await stage.commit(keyOfBytes(LARGE))).toBe("stored");
    await stage.abort();
  });

  test("never has the name of a blob", async () => {
    const stages = await Promise.all(Array.from({ length: 20 }, () => stageOf(LARGE)));
    const names = await staged();
    expect(names).toHaveLength(20);
    for (const name of names) expect(name).not.toMatch(/^[0-9a-f]{38}$|^[0-9a-f]{40}$|^data/);
    await Promise.all(stages.map((stage) => stage.abort()));
  });
});

// Go Cask stored incomplete uploads on the system's temporary disk.
describe("staged files", () => {
  test("are in the data folder, on the same device as the blobs", async () => {
    const stage = await stageOf(LARGE);
    const [name] = await staged();
    const [file, blobs] = await Promise.all([stat(disk.layout.staged(name as string)), stat(disk.layout.blobs)]);
    expect(file.size).toBe(LARGE.length);
    expect(file.dev).toBe(blobs.dev);
    expect(disk.watched.calls.every(({ path }) => path.startsWith(disk.layout.root))).toBe(true);
    await stage.commit(keyOfBytes(LARGE));
    expect((await stat(disk.layout.blob(keyOfBytes(LARGE)))).ino).toBe(file.ino); // renamed, not copied
    await stage.abort();
  });
});

describe("a failed staged write", () => {
  test.each([
    ["EIO", "STORAGE_FAILED"],
    ["ENOSPC", "NO_SPACE"],
    ["EDQUOT", "NO_SPACE"],
  ])("rejects if %s fails with %s, cannot be committed, and leaves nothing behind", async (system, code) => {
    const stage = await stageOf(LARGE.subarray(0, WHOLE_BLOB_MAX_BYTES + 1));
    disk.watched.fail = ({ name }) => (name === "write" ? systemError(system) : undefined);
    await expect(stage.write(LARGE.subarray(WHOLE_BLOB_MAX_BYTES + 1))).rejects.toMatchObject({ code });
    disk.watched.fail = () => undefined;
    await expect(stage.write(LARGE)).rejects.toMatchObject({ code: "STORAGE_FAILED" });
    const prefix = keyOfBytes(LARGE.subarray(0, WHOLE_BLOB_MAX_BYTES + 1));
    await expect(stage.commit(prefix)).rejects.toMatchObject({ code: "STORAGE_FAILED" });
    await stage.abort();
    expect(await staged()).toEqual([]);
    expect(await listKeys(disk.backend)).toEqual([]);
  });

  test("leaves nothing behind if a small one fails when it is finally written to its file", async () => {
    const stage = await stageOf(bytesOf(1000));
    disk.watched.fail = ({ name }) => (name === "write" ? systemError("ENOSPC") : undefined);
    await expect(stage.commit(keyOfBytes(bytesOf(1000)))).rejects.toMatchObject({ code: "NO_SPACE" });
    await stage.abort();
    expect(await staged()).toEqual([]);
    expect(await listKeys(disk.backend)).toEqual([]);
  });

  test("does not result from a write that accepted only some of the bytes, which is continued", async () => {
    const stage = await disk.backend.stage(LARGE.length);
    await stage.write(LARGE.subarray(0, 10));
    disk.watched.shorten = ({ name }, bytes) => (name === "write" ? Math.ceil(bytes / 3) : bytes);
    await stage.write(LARGE.subarray(10));
    await stage.commit(keyOfBytes(LARGE));
    await stage.abort();
    expect(disk.watched.names().filter((name) => name === "write").length).toBeGreaterThan(10);
    expect((await fetchBlob(disk.backend, keyOfBytes(LARGE)))?.equals(LARGE)).toBe(true);
  });

  test("is removed and reported if its file cannot be closed", async () => {
    const stage = await stageOf(LARGE);
    disk.watched.fail = ({ name }) => (name === "close" ? systemError("EIO") : undefined);
    await stage.abort();
    expect(await staged()).toEqual([]);
    expect(disk.notices).toEqual([expect.stringContaining("EIO")]);
  });

  test("is reported if its file cannot be removed, and removed at the next start", async () => {
    const stage = await stageOf(LARGE);
    disk.watched.fail = ({ name }) => (name === "unlink" ? systemError("EIO") : undefined);
    await stage.abort();
    expect(await staged()).toHaveLength(1);
    expect(disk.notices).toEqual([expect.stringContaining("the next start will do it")]);
    await disk.backend.close();
    disk = await openDisk(disk.layout.root);
    expect(await staged()).toEqual([]);
  });
});

describe("a staged write in a pooled buffer", () => {
  const BYTES = bytesOf(700_000);

  test.each([
    ["with O_DIRECT", () => undefined],
    [
      "without O_DIRECT if the filesystem does not support it",
      ({ name }: Call) => (name === "truncate" ? systemError("EINVAL") : undefined),
    ],
  ])("is written to its file %s, and can be read from memory until it ends", async (_name, fail) => {
    const stage = await stageOf(BYTES);
    disk.watched.fail = fail;
    expect(await stage.commit(keyOfBytes(BYTES))).toBe("stored");
    const inMemory = stage.inMemory?.() as Uint8Array; // it may be in use for sending the blob to another node
    expect(inMemory).toEqual(BYTES);
    for await (const chunk of stage.read()) {
      expect(BYTES.equals(chunk)).toBe(true);
      releaseBuffer(chunk); // readers may do this
    }
    expect(isPooled(inMemory)).toBe(true);
    await stage.abort();
    expect(stage.inMemory?.()).toBeUndefined();
    expect(isPooled(inMemory)).toBe(false);
    expect(await staged()).toEqual([]);
    expect((await fetchBlob(disk.backend, keyOfBytes(BYTES)))?.equals(BYTES)).toBe(true);
  });

  test.each([
    ["open", "ENOSPC", "NO_SPACE"],
    ["write", "ENOSPC", "NO_SPACE"],
    ["write", "EIO", "STORAGE_FAILED"],
    ["sync", "EIO", "STORAGE_FAILED"],
  ])("rejects if %s fails with %s, and leaves nothing behind", async (name, system, code) => {
    const stage = await stageOf(BYTES);
    disk.watched.fail = ({ name: called, path }) =>
      called === name && path.startsWith(disk.layout.stage) ? systemError(system) : undefined;
    const inMemory = stage.inMemory?.() as Uint8Array;
    await expect(stage.commit(keyOfBytes(BYTES))).rejects.toMatchObject({ code });
    await stage.abort();
    expect(isPooled(inMemory)).toBe(false);
    expect(await staged()).toEqual([]);
    expect(disk.notices).toEqual([]);
    expect(await listKeys(disk.backend)).toEqual([]);
  });

  test("uses no buffer if the blob is too small, or if memory is short", async () => {
    const small = await stageOf(bytesOf(100_000));
    expect(isPooled(small.inMemory?.() as Uint8Array)).toBe(false);
    await small.abort();
    await disk.backend.close();
    disk = await openDisk(disk.layout.root, { stageBudget: new ByteBudget(0) });
    const stage = await stageOf(BYTES);
    expect(stage.inMemory?.()).toBeUndefined();
    await stage.commit(keyOfBytes(BYTES));
    await stage.abort();
  });

  test("is accepted without a check of the free space if there was plenty just before", async () => {
    const looks = () => disk.watched.names().filter((name) => name === "statfs").length;
    for (let i = 0; i < 8; i++) await (await disk.backend.stage(WHOLE_BLOB_MAX_BYTES)).abort();
    expect(looks()).toBe(1);
    await (await disk.backend.stage(WHOLE_BLOB_MAX_BYTES)).abort();
    await (await disk.backend.stage(WHOLE_BLOB_MAX_BYTES)).abort();
    expect(looks()).toBe(2);
    await (await disk.backend.stage(WHOLE_BLOB_MAX_BYTES + 1)).abort();
    expect(looks()).toBe(3);
  });

  test("does not count space that the file system reserves as used", async () => {
    const statfs = async () => ({ blocks: 1_000, bfree: 900, bavail: 700, frsize: 4 });
    const files: FileSystem = { ...systemFiles, statfs: statfs as unknown as FileSystem["statfs"] };
    const random = new SystemRandom();
    const backend = await openTiers(await folders.make(), "files", { random, onNotice: () => undefined, files });
    expect(await backend.space()).toMatchObject({
      freeBytes: 2_800,
      totalBytes: 3_200,
      stagedBytes: 0,
      hasStages: false,
    });
    await backend.close();
  });

  test("is rejected immediately if the disk is nearly full", async () => {
    let bavail = STAGE_RESERVE_BYTES + WHOLE_BLOB_MAX_BYTES;
    let looks = 0;
    const statfs = async () => {
      looks++;
      return { bavail, bfree: bavail, blocks: 2 ** 40, frsize: 1 };
    };
    const files: FileSystem = { ...systemFiles, statfs: statfs as unknown as FileSystem["statfs"] };
    const random = new SystemRandom();
    const backend = await openTiers(await folders.make(), "files", { random, onNotice: () => undefined, files });
    looks = 0;
    for (let i = 0; i < 3; i++) await (await backend.stage(WHOLE_BLOB_MAX_BYTES)).abort();
    expect(looks).toBe(3);
    bavail = WHOLE_BLOB_MAX_BYTES - 1;
    await expect(backend.stage(WHOLE_BLOB_MAX_BYTES)).rejects.toMatchObject({ code: "NO_SPACE" });
    await backend.close();
  });
});

describe("staged writes in memory share one limit:", () => {
  const PIECE = bytesOf(16 * 1024);

  test("those beyond it use files, and each releases its part when it ends", async () => {
    await disk.backend.close();
    const stageBudget = new ByteBudget(4 * PIECE.length);
    disk = await openDisk(disk.layout.root, { stageBudget });
    const stages: Stage[] = [];
    for (let i = 0; i < 10; i++) stages.push(await stageOf(PIECE));
    expect(stageBudget.freeBytes).toBe(0);
    expect(await staged()).toHaveLength(6);
    await stages[0]?.abort();
    expect(stageBudget.freeBytes).toBe(PIECE.length);
    await stages[1]?.commit(keyOfBytes(PIECE));
    await stages[1]?.abort();
    expect(stageBudget.freeBytes).toBe(2 * PIECE.length);
    stages.push(await stageOf(PIECE));
    expect(await staged()).toHaveLength(6);
    await Promise.all(stages.map((stage) => stage.abort()));
    expect(stageBudget.freeBytes).toBe(4 * PIECE.length);
    expect(await staged()).toEqual([]);
  });

  test("one that grows too large, or fails, releases its part", async () => {
    await disk.backend.close();
    const stageBudget = new ByteBudget(4 * WHOLE_BLOB_MAX_BYTES);
    disk = await openDisk(disk.layout.root, { stageBudget });
    const stage = await stageOf(LARGE.subarray(0, WHOLE_BLOB_MAX_BYTES));
    expect(stageBudget.freeBytes).toBe(3 * WHOLE_BLOB_MAX_BYTES);
    await stage.write(LARGE.subarray(WHOLE_BLOB_MAX_BYTES));
    expect(stageBudget.freeBytes).toBe(4 * WHOLE_BLOB_MAX_BYTES);
    await stage.commit(keyOfBytes(LARGE));
    await stage.abort();
    expect((await fetchBlob(disk.backend, keyOfBytes(LARGE)))?.equals(LARGE)).toBe(true);
    const failing = await stageOf(PIECE);
    disk.watched.fail = ({ name }) => (name === "open" ? systemError("ENOSPC") : undefined);
    await expect(failing.write(LARGE)).rejects.toMatchObject({ code: "NO_SPACE" });
    await failing.abort();
    expect(stageBudget.freeBytes).toBe(4 * WHOLE_BLOB_MAX_BYTES);
  });

  test("the default is the limit of the process", async () => {
    const count = Math.floor(memorySizes().stagedBytes / WHOLE_BLOB_MAX_BYTES);
    const stages: Stage[] = [];
    for (let i = 0; i < count + 3; i++) stages.push(await stageOf(LARGE.subarray(0, WHOLE_BLOB_MAX_BYTES)));
    expect(await staged()).toHaveLength(3);
    await Promise.all(stages.map((stage) => stage.abort()));
  });

  test("one that is known to be large uses no memory", async () => {
    const stage = await disk.backend.stage(LARGE.length);
    await stage.write(LARGE.subarray(0, 10));
    expect(await staged()).toHaveLength(1);
    await stage.abort();
  });
});

test("every staged file is where the layout expects it", async () => {
  const stage = await stageOf(LARGE);
  const opened = disk.watched.calls.filter(({ name }) => name === "open").map(({ path }) => dirname(path));
  expect(opened).toEqual([disk.layout.stage]);
  await stage.abort();
});

test("staged bytes are those on the disk whose commit had not begun, unless they were discarded during the check", async () => {
  const earlier = await stageOf(LARGE);
  const later = await stageOf(LARGE);
  const discarded = await stageOf(LARGE);
  await stageOf(bytesOf(10));
  const key = keyOfBytes(LARGE);
  const [, space] = await Promise.all([
    earlier.commit(key),
    disk.backend.space(),
    later.commit(key),
    discarded.abort(),
  ]);
  expect(space.stagedBytes).toBe(LARGE.length);
});

test("a stage is reported until its file is removed", async () => {
  const stage = await stageOf(LARGE);
  const [, during] = await Promise.all([stage.abort(), disk.backend.space()]);
  expect(during.hasStages).toBe(true);
  expect((await disk.backend.space()).hasStages).toBe(false);
});
