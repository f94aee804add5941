import { mkdirSync, readdirSync, renameSync, rmdirSync } from "node:fs";
import { join } from "node:path";
import type { Status } from "../../../src/api/status/status.ts";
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

type Send = (method: string, path: string, body?: string) => Promise<Response>;

async function withNode(folder: string, use: (send: Send) => Promise<void>): Promise<void> {
  const disk = { CASK_BACKEND: "disk", CASK_DISK_BACKEND_ROOT: folder, CASK_KEEP_FREE: "0" };
  const { config } = loadConfig({ ...START_DEFAULTS.embedded, ...disk });
  const node = await createNode({ config, log: silentLogger(), logRing: new LogRing(), onFatal: jest.fn() });
  try {
    const { port } = await node.start();
    await use((method, path, body) => fetch(`http://127.0.0.1:${port}${path}`, { method, body: body ?? null }));
  } finally {
    await node.stop();
  }
}

test.each(["", "data"])(
  "a node in drive/%s acknowledges and writes nothing while that is detached, and recovers when it is back",
  async (below) => {
    const drive = join(await folders.make(), "drive");
    await withNode(join(drive, below), async (send) => {
      for (const name of ["a", "other"]) expect((await send("PUT", `/files/docs/${name}`, "content")).ok).toBe(true);
      // Until then, an upload fails before it reaches the segment, because it looks for a file with its hash.
      await until("the node has listed its replicas", async () => {
        const { repair } = (await (await send("GET", "/status/")).json()) as Status;
        return repair.reconcile.missingCopies !== null;
      });
      detach(drive);
      expect((await send("POST", "/", "the first blob")).ok).toBe(false);
      // The first failure would start the repair of the database file.
      for (let i = 0; i < 3; i++) expect((await send("PUT", `/files/docs/${i}`, "content")).ok).toBe(false);
      // It may still reach the open database on the drive, as any write may that gets a 5xx.
      expect((await send("DELETE", "/files/docs/other")).status).toBe(500);
      expect((await send("POST", "/", "a blob")).ok).toBe(false);
      expect(readdirSync(drive)).toEqual([]);
      rmdirSync(drive);
      renameSync(`${drive}-detached`, drive);
      await until("the node accepts uploads again", async () => (await send("PUT", "/files/docs/b", "content")).ok);
    });
    await withNode(join(drive, below), async (send) => {
      expect(await (await send("GET", "/files/docs/a")).text()).toBe("content");
      expect(await (await send("GET", "/files/docs/b")).text()).toBe("content");
      expect((await send("GET", "/files/docs/0")).status).toBe(404);
      expect((await send("PUT", "/files/docs/c", "content")).ok).toBe(true);
    });
  },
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
