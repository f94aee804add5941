import { closeSync, constants, mkdtempSync, openSync, rmSync } from "node:fs";
import { open, readdir, readFile } from "node:fs/promises";
import { join } from "node:path";
import { BufferPool, releaseBuffer } from "../../../src/core/memory/buffer-pool.ts";
import { DirectFiles } from "../../../src/dht/storage/fs/direct-io.ts";
import { type FileSystem, systemFiles } from "../../../src/dht/storage/fs/file-system.ts";
import { TemporaryFolders } from "../../support/processes/temporary-folder.ts";
import { freeCount, pooledBytes } from "../../support/storage/pooled-bytes.ts";
import { bytesOf } from "../../support/storage/store-blob.ts";
import { systemError, WatchedFiles } from "../../support/storage/watched-files.ts";

const PIECE_BYTES = 64 * 1024;

const folders = new TemporaryFolders();
afterAll(() => folders.removeAll());

let folder: string;
let watched: WatchedFiles;
let openFlags: number[];
let direct: DirectFiles;
let path: string;
beforeEach(async () => {
  folder = await folders.make();
  path = join(folder, "a");
  watched = new WatchedFiles();
  openFlags = [];
  const files: FileSystem = {
    ...systemFiles,
    unlink: (...args) => watched.files.unlink(...args),
    open: (...args) => {
      openFlags.push(Number(args[1]));
      return watched.files.open(...args);
    },
  };
  direct = new DirectFiles(files);
});

const pool = new BufferPool(PIECE_BYTES, 1, { aligned: true });

function piece(bytes: Uint8Array): Buffer {
  releaseBuffer(pooledBytes(pool, Buffer.alloc(PIECE_BYTES, 0xee)));
  return pooledBytes(pool, bytes);
}

afterEach(() => {
  expect(freeCount(pool)).toBe(1);
});

const withDirect = hasDirectFiles() ? test : test.skip;
if (withDirect === test.skip)
  console.log("direct-files: partly skipped, the filesystem for temporary files does not support O_DIRECT");

function hasDirectFiles(): boolean {
  if (constants.O_DIRECT === undefined) return false;
  const root = mkdtempSync(join(folders.parent, "cask-test-"));
  try {
    closeSync(openSync(join(root, "probe"), constants.O_WRONLY | constants.O_CREAT | constants.O_DIRECT));
    return true;
  } catch {
    return false;
  } finally {
    rmSync(root, { recursive: true });
  }
}

describe("a file that is written with O_DIRECT", () => {
  withDirect.each([1, 4_095, 4_096, 4_097, 50_000, PIECE_BYTES])(
    "has exactly the given %i bytes",
    async (sizeBytes) => {
      const bytes = piece(bytesOf(sizeBytes));
      const handle = await direct.create(path, bytes);
      await handle?.sync();
      await handle?.close();
      expect(openFlags).toEqual([constants.O_WRONLY | constants.O_CREAT | constants.O_EXCL | constants.O_DIRECT]);
      expect((await readFile(path)).equals(bytesOf(sizeBytes))).toBe(true);
      // Bytes that other uploads left in the buffer are never written to the disk.
      const lastBlock = Buffer.from(bytes.buffer, 0, Math.ceil(sizeBytes / 4_096) * 4_096);
      expect(lastBlock.subarray(sizeBytes).every((byte) => byte === 0)).toBe(true);
      releaseBuffer(bytes);
    },
  );

  test("is not created from memory that is unaligned or empty", async () => {
    const bytes = piece(bytesOf(5_000));
    expect(await direct.create(path, bytes.subarray(16))).toBeNull();
    expect(await direct.create(path, bytes.subarray(0, 0))).toBeNull();
    expect(await direct.create(path, Buffer.alloc(PIECE_BYTES))).toBeNull();
    const shared = pooledBytes(new BufferPool(PIECE_BYTES, 1), "a");
    expect(await direct.create(path, shared)).toBeNull();
    expect(openFlags).toEqual([]);
    releaseBuffer(bytes);
  });

  withDirect("is not created if the name exists", async () => {
    const bytes = piece(bytesOf(5_000));
    await (await open(path, "w")).close();
    await expect(direct.create(path, bytes)).rejects.toMatchObject({ code: "EEXIST" });
    releaseBuffer(bytes);
  });
});

describe("on a filesystem without O_DIRECT", () => {
  withDirect.each(["open", "write"])("a failed %s leaves no file, and O_DIRECT is not tried again", async (name) => {
    const bytes = piece(bytesOf(5_000));
    watched.fail = (call) => (call.name === name ? systemError("EINVAL") : undefined);
    expect(await direct.create(path, bytes)).toBeNull();
    expect(await direct.create(path, bytes)).toBeNull();
    expect(openFlags).toHaveLength(1);
    expect(await readdir(folder)).toEqual([]);
    if (name === "write") expect(watched.names()).toContain("close");
    releaseBuffer(bytes);
  });

  withDirect("a file that was created anyway must be deleted, otherwise its name stays blocked", async () => {
    const bytes = piece(bytesOf(5_000));
    watched.fail = ({ name }) =>
      name === "open" ? systemError("EINVAL") : name === "unlink" ? systemError("EIO") : undefined;
    await expect(direct.create(path, bytes)).rejects.toMatchObject({ code: "EIO" });
    releaseBuffer(bytes);
  });
});

withDirect.each([
  ["write", "ENOSPC"],
  ["write", "EIO"],
  ["truncate", "EIO"],
])("rejects if %s fails with %s, closes the file, and tries O_DIRECT again for the next one", async (name, code) => {
  const bytes = piece(bytesOf(5_000));
  watched.fail = (call) => (call.name === name ? systemError(code) : undefined);
  await expect(direct.create(path, bytes)).rejects.toMatchObject({ code });
  expect(watched.names().at(-1)).toBe("close");
  await expect(direct.create(`${path}2`, bytes)).rejects.toMatchObject({ code });
  releaseBuffer(bytes);
});
