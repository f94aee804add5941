import { existsSync, readdirSync, statSync, utimesSync, writeFileSync } from "node:fs";
import promises, { open } from "node:fs/promises";
import { join } from "node:path";
import { FolderTarget } from "../../src/backup/folder-target.ts";
import { Steps, systemError } from "../conformance/steps.ts";
import { settle } from "../support/fakes/manual-clock.ts";
import { streamOf, stub } from "../support/fakes/stub.ts";
import { TemporaryFolders } from "../support/processes/temporary-folder.ts";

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

test("removes unfinished files of other backups after two days", async () => {
  const root = await folders.make();
  await new FolderTarget(root).put("a", streamOf());
  for (const hours of [47, 49]) {
    const [path, time] = [join(root, `unfinished/${hours}`), new Date(Date.now() - hours * 3_600_000)];
    writeFileSync(path, "");
    utimesSync(path, time, time);
  }
  await new FolderTarget(root).put("a", streamOf());
  expect(readdirSync(join(root, "unfinished"))).toEqual(["47"]);
});

test("waits for each step of a write, prepares folders once, and removes a file that it could not write", async () => {
  const target = new FolderTarget(await folders.make());
  const steps = new Steps().answer("mkdir", "made", undefined);
  const handle = steps.slow({ writeFile: null, sync: null, close: null });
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
    "mkdir open sync close mkdir open sync close readdir stat rm open writeFile sync close rename open sync close",
  );
  expect(steps.args["rm"]).toEqual([join(target.name, "unfinished/old"), { force: true }]);
  steps.answer("writeFile", systemError("ENOSPC"));
  expect([await put(), steps.result]).toMatchObject([
    "open writeFile close rm !STORAGE_FAILED",
    { cause: { code: "ENOSPC" } },
  ]);
  expect(steps.args["rm"]).toEqual([expect.stringMatching(/unfinished\/\w{32}$/), { force: true }]);
  expect(await steps.of(() => target.delete("a"))).toBe("rm");
  expect(await steps.answer("open", systemError("EIO")).of(() => target.get("a"))).toBe("open !STORAGE_FAILED");
});
