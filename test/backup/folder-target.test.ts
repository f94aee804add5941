import { existsSync, readdirSync, statSync, utimesSync, writeFileSync } from "node:fs";
import { open } from "node:fs/promises";
import { join } from "node:path";
import { FolderTarget } from "../../src/backup/folder-target.ts";
import { settle } from "../support/fakes/manual-clock.ts";
import { streamOf } from "../support/fakes/stub.ts";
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
