import { readdir, writeFile } from "node:fs/promises";
import { join } from "node:path";
import {
  CompleteMultipartUploadCommand,
  CreateMultipartUploadCommand,
  PutBucketVersioningCommand,
  UploadPartCommand,
} from "@aws-sdk/client-s3";
import { readLines, writeLines } from "../../../src/cli/backup/line-file.ts";
import { snapshotName, snapshotPath } from "../../../src/cli/backup/snapshot.ts";
import { hasGeneratedName, readCatalog } from "../../../src/cli/backup/snapshots/catalog.ts";
import { FolderTarget } from "../../../src/cli/backup/targets/folder-target.ts";
import type { Target } from "../../../src/cli/backup/targets/target.ts";
import { EncryptedMemoryTarget } from "../../support/backup/encrypted-memory-target.ts";
import { BackedUpSite, holds } from "../../support/backup/erasing.ts";
import { MemoryTarget } from "../../support/backup/memory-target.ts";
import { TemporaryFolders } from "../../support/processes/temporary-folder.ts";
import { s3ClientFor } from "../../support/s3/s3-client.ts";

const REST = { "docs/env-example": "an example", "docs/page": "a page" };

const folders = new TemporaryFolders();
let server: BackedUpSite;
afterEach(() => server.site.stop());
afterAll(() => folders.removeAll());

/** Saves a secret in a snapshot, another in a change file, and their deletion. Returns the time before that. */
async function saveSecrets(target: Target): Promise<number> {
  server = await new BackedUpSite(target).start();
  const { site } = server;
  for (const [place, text] of Object.entries(REST)) await site.put(place, text);
  await site.put("docs/env", "first secret");
  await server.round();
  await site.put("docs/env", "second secret");
  const beforeDeletionMs = await server.round();
  await site.delete("docs/env");
  await server.round();
  return beforeDeletionMs;
}

function s3Client() {
  const credentials = { accessKeyId: "boss", secretAccessKey: "secret-of-boss" };
  const systemClockOffset = server.calendar.nowMs - Date.now();
  return s3ClientFor(server.site.s3Url, { credentials, systemClockOffset });
}

async function enableVersioning(): Promise<void> {
  const command = new PutBucketVersioningCommand({ Bucket: "docs", VersioningConfiguration: { Status: "Enabled" } });
  await s3Client().send(command);
}

test("erases a key from snapshots and change files, which then restore the rest", async () => {
  const target = new MemoryTarget();
  const beforeDeletionMs = await saveSecrets(target);
  expect(holds(target, "first secret")).toBe(true);

  expect(await server.erase("docs/env")).toMatchObject({ contents: 2, shared_with: [], problems: 0 });
  expect(holds(target, " secret")).toBe(false);
  expect(holds(target, '"env"')).toBe(false);
  expect(await server.check()).toEqual([]);
  expect((await readCatalog(target)).at(-1)).toMatchObject({ files: 2, bytes: 16, buckets: [{ files: 2, bytes: 16 }] });
  expect(await server.erase("docs/env")).toMatchObject({ rewritten: 0, contents: 0 });
  expect(await server.recover(beforeDeletionMs)).toEqual(REST);
});

test("erases from an encrypted target", async () => {
  const target = await EncryptedMemoryTarget.create(1);
  const beforeDeletionMs = await saveSecrets(target);
  await server.erase("docs/env");
  await server.round();
  expect([...target.files.keys()].filter((path) => path.startsWith("contents/"))).toHaveLength(2);
  expect(await server.check()).toEqual([]);
  expect(await server.recover(beforeDeletionMs)).toEqual(REST);
});

test("erases the noncurrent versions under a prefix", async () => {
  const target = new MemoryTarget();
  await saveSecrets(target);
  await enableVersioning();
  for (const text of ["old key", "new key"]) await server.site.put("docs/keys/a", text);
  await server.site.delete("docs/keys/a");
  await server.site.backUp();

  expect(await server.erase("docs/keys/")).toMatchObject({ contents: 2 });
  expect(holds(target, "keys/a")).toBe(false);
  expect(holds(target, "first secret")).toBe(true);
  expect(await server.check()).toEqual([]);
});

test("erases a blob from snapshots and blob lists, and keeps its ban", async () => {
  const target = new MemoryTarget();
  await saveSecrets(target);
  const hash = await server.store("illegal");
  await server.round();
  const other = await server.store("an attachment");
  await server.round();
  await server.site.backUp();
  await server.ban(hash);
  await server.round();

  expect(await server.erase(hash)).toMatchObject({ rewritten: 2, contents: 1 });
  expect(holds(target, "illegal")).toBe(false);
  expect(await server.check()).toEqual([]);
  await server.recover();
  expect(await server.statusOf(hash)).toBe(410);
  expect(await server.statusOf(other)).toBe(200);
});

test("keeps the bytes that another key or a blob has too, and names these", async () => {
  const target = new MemoryTarget();
  await saveSecrets(target);
  await server.site.put("docs/copy", "first secret");
  const hash = await server.store("second secret");
  await server.round();

  expect(await server.erase("docs/env")).toMatchObject({ contents: 1, shared_with: ["docs/copy", hash] });
  expect(await server.recover()).toEqual({ ...REST, "docs/copy": "first secret" });
  expect(await server.statusOf(hash)).toBe(200);
});

test("names a multipart upload whose only part has the bytes of a blob", async () => {
  await saveSecrets(new MemoryTarget());
  const hash = await server.store("one part");
  const object = { Bucket: "docs", Key: "parts" };
  const { UploadId } = await s3Client().send(new CreateMultipartUploadCommand(object));
  const { ETag } = await s3Client().send(
    new UploadPartCommand({ ...object, UploadId, PartNumber: 1, Body: "one part" }),
  );
  const MultipartUpload = { Parts: [{ PartNumber: 1, ETag }] };
  await s3Client().send(new CompleteMultipartUploadCommand({ ...object, UploadId, MultipartUpload }));
  await server.round();

  expect(await server.erase(hash)).toMatchObject({ shared_with: ["docs/parts"], keys: 1, in_newest_state: 1 });
});

test("counts each key and version once, and those that the newest state has", async () => {
  await saveSecrets(new MemoryTarget());
  await server.site.backUp();
  await server.site.put("docs/page", "a new page");
  await server.round();
  expect(await server.erase("docs/")).toMatchObject({ keys: 3, saved_versions: 5, in_newest_state: 2, clusters: 1 });
});

describe("in a target of version 0.10", () => {
  const OLD_FORMAT = 4;
  const BLOB = "a".repeat(40);

  /** Writes a snapshot for each time, in this order. */
  async function oldTarget(timesMs: readonly number[]): Promise<MemoryTarget> {
    const target = new MemoryTarget();
    server = await new BackedUpSite(target).start();
    for (const [index, timeMs] of timesMs.entries()) {
      const header = { format: OLD_FORMAT, number: index + 1, cluster: "old" };
      await writeLines(target, snapshotPath(snapshotName(timeMs)), header, [{ kind: "blob", blob: BLOB }]);
    }
    return target;
  }

  test("leaves what that version takes for the newest snapshot, in a later format", async () => {
    const target = await oldTarget([1_000, 2_000]);
    await server.erase(`sha1:${BLOB}`);
    const names = [...target.files.keys()].flatMap((path) => /^snapshots\/(.*)\.jsonl\.gz$/.exec(path)?.[1] ?? []);
    const newest = names
      .filter((name) => hasGeneratedName({ name }))
      .sort()
      .at(-1) as string;
    await expect(readLines(target, snapshotPath(newest), OLD_FORMAT).next()).rejects.toMatchObject({
      code: "BAD_ROOT",
    });
    expect(await readCatalog(target)).toHaveLength(2);
  });

  test("changes nothing if a wrong clock has dated a snapshot so that this would not stop it", async () => {
    const target = await oldTarget([2_000, 1_000]);
    const before = new Map(target.files);
    await expect(server.erase(`sha1:${BLOB}`)).rejects.toThrow("version 0.10 would miss the erasure");
    expect(target.files).toEqual(before);
  });
});

test("a running backup saves again what the cluster still has", async () => {
  await saveSecrets(new MemoryTarget());
  const hash = await server.store("in use");
  await server.round();
  await server.erase("docs/page");
  await server.erase(hash);
  await server.round();
  await server.round();

  expect(await server.check()).toEqual([]);
  expect(await server.recover()).toEqual(REST);
  expect(await server.statusOf(hash)).toBe(200);
});

test("a round that began before an erasure names no erased content", async () => {
  const target = new MemoryTarget();
  await saveSecrets(target);
  await enableVersioning();
  await server.site.put("docs/notes", "first version");
  await server.round();
  await server.site.put("docs/notes", "second version");
  const put = target.put.bind(target);
  jest.spyOn(target, "put").mockImplementationOnce(async (lockPath, chunks) => {
    await server.erase("docs/notes");
    await put(lockPath, chunks);
  });
  await server.round();

  expect(await server.check()).toEqual([]);
  expect(await server.recover()).toEqual({ ...REST, "docs/notes": "second version" });
});

test("wherever it is interrupted, the backup stays sound, and a repetition finishes it", async () => {
  const target = new MemoryTarget();
  await saveSecrets(target);
  const saved = new Map(target.files);
  let interruptedCount = 0;
  for (let isFinished = false; !isFinished; interruptedCount++) {
    target.files.clear();
    for (const [path, bytes] of saved) target.files.set(path, bytes);
    let changesLeft = interruptedCount;
    const countChange = (path: string) => {
      if (!path.startsWith("locks/") && changesLeft-- <= 0) throw new Error("interrupted");
    };
    const failing: Target = Object.assign(Object.create(target), {
      async put(path: string, chunks: AsyncIterable<Uint8Array>) {
        countChange(path);
        await target.put(path, chunks);
      },
      async delete(path: string) {
        countChange(path);
        await target.delete(path);
      },
    });
    isFinished = await server.erase("docs/env", failing).then(
      () => true,
      () => false,
    );

    expect(await server.check()).toEqual([]);
    expect(await server.site.restore()).toMatchObject({ restored: 0, problems: 0 });
    await server.erase("docs/env");
    expect(holds(target, " secret")).toBe(false);
  }
  expect(interruptedCount).toBeGreaterThan(5);
});

test("changes nothing while a file is damaged", async () => {
  const target = new MemoryTarget();
  await saveSecrets(target);
  const path = [...target.files.keys()].findLast((each) => each.startsWith("changes/")) as string;
  target.files.set(path, Buffer.from("garbage"));
  const before = new Map(target.files);
  await expect(server.erase("docs/env")).rejects.toThrow(`nothing was erased, because ${path} is damaged`);
  expect(target.files).toEqual(before);
});

test("deletes what a killed backup has left in a folder, and creates no mistyped one", async () => {
  const parent = await folders.make();
  await saveSecrets(new FolderTarget(join(parent, "backup")));
  const unfinished = join(parent, "backup", "unfinished");
  await writeFile(join(unfinished, "0".repeat(32)), "second secret");
  await server.erase("docs/env");
  expect(await readdir(unfinished)).toEqual([]);

  await expect(server.erase("docs/env", new FolderTarget(join(parent, "bakcup")))).rejects.toThrow("has no snapshots");
  expect(await readdir(parent)).toEqual(["backup"]);
});
