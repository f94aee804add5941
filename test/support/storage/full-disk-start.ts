import { appendFile, chmod, rm } from "node:fs/promises";
import { join } from "node:path";
import { fetchFile, ProcessCluster, post, until } from "../processes/processes.ts";
import { TemporaryFolders } from "../processes/temporary-folder.ts";
import { makeImage, whileMounted, whyNoLoopDisk } from "./loop-disk.ts";

export const reason = whyNoLoopDisk();
if (reason) console.log(`full-disk: skipped, ${reason}`);

export const folders = new TemporaryFolders();

/** Uses up every free block. */
async function fill(file: string): Promise<void> {
  for (let bytes = 2 ** 24; bytes >= 512;) {
    try {
      await appendFile(file, Buffer.alloc(bytes));
    } catch (error) {
      expect(error).toMatchObject({ code: "ENOSPC" });
      bytes /= 2;
    }
  }
}

export function testStartOnFullDisk(...ends: ("kill" | "stop")[]): void {
  (reason ? test.skip : test).each(ends)(
    "a node starts on a full disk after a %s, and serves its blobs and files",
    async (end) => {
      const folder = await folders.make();
      const image = join(folder, "image");
      const mounted = join(folder, "mounted");
      await makeImage(image, 100 * 2 ** 20);
      await whileMounted(image, mounted, async () => {
        await chmod(mounted, 0o755);
        const cluster = await ProcessCluster.prepare(1, { CASK_DISK_BACKEND_ROOT: join(mounted, "root") });
        const node = cluster.node(0);
        const isUp = () => until("the node listens", async () => (await fetch(`${node.url}/healthz`)).ok);
        try {
          node.start();
          await isUp();
          const bytes = Buffer.from("stored before the disk was full");
          const { key } = await post(node, bytes);
          const put = () => fetch(`${node.url}/files/docs/a`, { method: "PUT", body: "a file" });
          expect((await put()).status).toBe(201);
          await node[end]();
          await fill(join(mounted, "filler"));
          node.start();
          await isUp();
          expect((await fetchFile(node, key)).bytes.equals(bytes)).toBe(true);
          expect(await post(node, Buffer.from("too much"))).toMatchObject({ status: 507, error: { code: "NO_SPACE" } });
          expect(await (await fetch(`${node.url}/files/docs/a`)).text()).toBe("a file");
          await rm(join(mounted, "filler"));
          await until("the node accepts files again", async () => (await put()).status === 200);
        } finally {
          await cluster.stop();
        }
      });
    },
    60_000,
  );
}
