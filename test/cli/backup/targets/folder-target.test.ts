import { chownSync, existsSync, readdirSync, statSync, utimesSync, writeFileSync } from "node:fs";
import promises, { open } from "node:fs/promises";
import { join, relative } from "node:path";
import { FolderTarget } from "../../../../src/cli/backup/targets/folder-target.ts";
import { listOf, Steps, systemError } from "../../../conformance/steps.ts";
import { settle } from "../../../support/fakes/manual-clock.ts";
import { streamOf, stub } from "../../../support/fakes/stub.ts";
import { TemporaryFolders } from "../../../support/processes/temporary-folder.ts";

const SERVICE_USER = 990;

const folders = new TemporaryFolders();
afterEach(() => jest.restoreAllMocks());
afterAll(() => folders.removeAll());

test("syncs new folders and the file before it is visible, and its folder afterwards", async () => {
  const root = await folders.make();
  const handle = await open(root);
  await handle.close();
  const visible: boolean[] = [];
  jest.spyOn(Object.getPrototypeOf(handle), "sync").mockImplementation(async () => {
    await settle();
    visible.push(existsSync(join(root, "a/b/c")));
  });
  await new FolderTarget(root).put("a/b/c", streamOf(Buffer.of(1)));
  expect(visible).toEqual([false, false, false, false, true]);
  expect(statSync(join(root, "a")).mode & 0o777).toBe(0o700);
});

test("syncs the folders of contents once, before another file is visible, also those of a killed backup", async () => {
  const root = await folders.make();
  await new FolderTarget(root).put("contents/aa/1", streamOf());
  const target = new FolderTarget(root);
  await listOf(target.list("contents/"));
  for (const path of ["contents/bb/1", "contents/bb/2"]) await target.put(path, streamOf());
  const opened = jest.spyOn(promises, "open");
  const renamed = jest.spyOn(promises, "rename");
  await target.put("a", streamOf());
  const before = opened.mock.calls.filter(
    (_call, i) => opened.mock.invocationCallOrder[i]! < renamed.mock.invocationCallOrder[0]!,
  );
  expect(before.slice(1).map(([path]) => relative(root, String(path)))).toEqual([
    "contents",
    "contents/aa",
    "contents/bb",
  ]);
});

test("stores a large file whole, and syncs its beginning meanwhile", async () => {
  const root = await folders.make();
  const handle = await open(root);
  await handle.close();
  const datasync = jest.spyOn(Object.getPrototypeOf(handle), "datasync").mockResolvedValue(undefined);
  const chunks = Array.from({ length: 70 }, (_, i) => Buffer.alloc(2 ** 19 + 1, i));
  const target = new FolderTarget(root);
  await target.put("a", streamOf(...chunks));
  expect(Buffer.concat(await listOf((await target.get("a"))!)).equals(Buffer.concat(chunks))).toBe(true);
  datasync.mockRejectedValue(systemError("EIO"));
  await expect(target.put("b", streamOf(...chunks))).rejects.toMatchObject({ cause: { code: "EIO" } });
});

test("removes unfinished files of other backups after two days", async () => {
  const root = await folders.make();
  await new FolderTarget(root).put("a", streamOf());
  for (const hours of [47, 49]) {
    const path = join(root, `unfinished/${hours}`);
    const time = new Date(Date.now() - hours * 3_600_000);
    writeFileSync(path, "");
    utimesSync(path, time, time);
  }
  await new FolderTarget(root).put("a", streamOf());
  expect(readdirSync(join(root, "unfinished"))).toEqual(["47"]);
});

test("waits for each step of a write, prepares folders once, and removes a file that it could not write", async () => {
  jest.spyOn(process, "geteuid").mockReturnValue(SERVICE_USER);
  const target = new FolderTarget(await folders.make());
  const steps = new Steps().answer("mkdir", "made", undefined);
  const handle = steps.slow({ writev: { bytesWritten: 0 }, writeFile: null, sync: null, close: null });
  const files = steps.slow({
    open: handle,
    mkdir: null,
    readdir: ["old"],
    stat: { mtimeMs: 0 },
    rm: null,
    rename: null,
  });
  for (const [name, method] of Object.entries(files))
    jest.spyOn(stub<typeof files>(promises), name).mockImplementation(method);
  const put = () => steps.of(() => target.put("a", streamOf(Buffer.of(1))));
  expect(await put()).toBe(
    "mkdir open sync close mkdir open sync close readdir stat rm open writev writeFile sync close rename open sync close",
  );
  expect(steps.args["rm"]).toEqual([join(target.name, "unfinished/old"), { force: true }]);
  steps.answer("writeFile", systemError("ENOSPC"));
  expect([await put(), steps.result]).toMatchObject([
    "open writev writeFile close rm !STORAGE_FAILED",
    { cause: { code: "ENOSPC" } },
  ]);
  expect(steps.args["rm"]).toEqual([expect.stringMatching(/unfinished\/\w{32}$/), { force: true }]);
  expect(await steps.of(() => target.delete("a"))).toBe("rm");
  expect(await steps.answer("open", systemError("EIO")).of(() => target.get("a"))).toBe("open !STORAGE_FAILED");
});

test("tolerates a mount that can't sync directories, but no other failure of that sync", async () => {
  const root = await folders.make();
  const handle = await open(root);
  await handle.close();
  let code = "EINVAL";
  jest.spyOn(Object.getPrototypeOf(handle), "sync").mockImplementation(async function (this: typeof handle) {
    if ((await this.stat()).isDirectory()) throw systemError(code);
  });
  await new FolderTarget(root).put("a/b", streamOf());
  code = "EIO";
  await expect(new FolderTarget(root).put("a/b", streamOf())).rejects.toMatchObject({ code: "STORAGE_FAILED" });
});

// Only root can give files to another user.
const testAsRoot = process.geteuid?.() === 0 ? test : test.skip;

testAsRoot.each(["", "new"])("root gives all that it creates in %j to the owner of the disk's folder", async (name) => {
  const disk = await folders.make();
  chownSync(disk, SERVICE_USER, SERVICE_USER + 1);
  const target = new FolderTarget(join(disk, name));
  for (const path of ["contents/aa/1", "snapshots/a"]) await target.put(path, streamOf(Buffer.of(1)));
  const owners = readdirSync(disk, { recursive: true, encoding: "utf8" }).map((path) => {
    const { uid, gid } = statSync(join(disk, path));
    return `${uid}:${gid}`;
  });
  expect(new Set(owners)).toEqual(new Set(["990:991"]));
});

testAsRoot("root can write to a file system that refuses to change owners", async () => {
  const disk = await folders.make();
  chownSync(disk, SERVICE_USER, SERVICE_USER);
  jest.spyOn(promises, "lchown").mockRejectedValue(systemError("EPERM"));
  await new FolderTarget(disk).put("a/b", streamOf());
  expect(existsSync(join(disk, "a/b"))).toBe(true);
});
