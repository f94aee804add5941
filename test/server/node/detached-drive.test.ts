import { mkdirSync, readdirSync, renameSync, rmdirSync } from "node:fs";
import { join } from "node:path";
import { loadConfig } from "../../../src/config/config.ts";
import { START_DEFAULTS } from "../../../src/config/start-defaults.ts";
import { LogRing, silentLogger } from "../../../src/core/log.ts";
import { systemFiles } from "../../../src/dht/storage/fs/file-system.ts";
import { FolderGone, PinnedFolders } from "../../../src/dht/storage/fs/pinned-folders.ts";
import { createNode } from "../../../src/server/node/node.ts";
import { until } from "../../support/processes/processes.ts";
import { TemporaryFolders } from "../../support/processes/temporary-folder.ts";

const folders = new TemporaryFolders();
afterAll(() => folders.removeAll());

/** Like `umount -l`, this keeps open files working, and leaves an empty folder at the path. */
function detach(drive: string): void {
  renameSync(drive, `${drive}-detached`);
  mkdirSync(drive);
}

test.each(["", "data"])(
  "a node in drive/%s acknowledges and writes nothing while that is detached",
  async (below) => {
    const drive = join(await folders.make(), "drive");
    const disk = { CASK_BACKEND: "disk", CASK_DISK_BACKEND_ROOT: join(drive, below), CASK_KEEP_FREE: "0" };
    const { config } = loadConfig({ ...START_DEFAULTS.embedded, ...disk });
    const node = await createNode({ config, log: silentLogger(), logRing: new LogRing(), onFatal: jest.fn() });
    try {
      const { port } = await node.start();
      const succeeds = async (method: string, path: string, body: string | null = null) =>
        (await fetch(`http://127.0.0.1:${port}${path}`, { method, body })).ok;
      expect(await succeeds("PUT", "/files/docs/a", "content")).toBe(true);
      detach(drive);
      // The first failure would start the repair of the database file.
      for (let i = 0; i < 3; i++) expect(await succeeds("PUT", `/files/docs/${i}`, "content")).toBe(false);
      expect(await succeeds("DELETE", "/files/docs/a")).toBe(false);
      expect(await succeeds("POST", "/", "a blob")).toBe(false);
      expect(readdirSync(drive)).toEqual([]);
      rmdirSync(drive);
      renameSync(`${drive}-detached`, drive);
      await until("the node accepts uploads again", () => succeeds("PUT", "/files/docs/b", "content"));
    } finally {
      await node.stop();
    }
  },
  30_000,
);

test("a folder is lost once it has been gone for the grace period, and not after an I/O error", async () => {
  const drive = join(await folders.make(), "drive");
  mkdirSync(drive);
  const stat = jest.fn(systemFiles.stat).mockRejectedValueOnce(Object.assign(new Error("EIO"), { code: "EIO" }));
  const pinned = new PinnedFolders({ ...systemFiles, stat: stat as typeof systemFiles.stat });
  await pinned.pin(drive);
  await pinned.files.mkdir(join(drive, "made"));
  detach(drive);
  let nowMs = 0;
  const sleep = async (ms: number) => {
    nowMs += ms;
  };
  expect(await pinned.lost({ nowMs: () => nowMs, sleep }, 30_000)).toBeInstanceOf(FolderGone);
  expect(nowMs).toBe(30_000);
  await expect(pinned.files.open(join(drive, "file"), "w")).rejects.toMatchObject({ code: "ENOENT" });
  await pinned.close();
});
