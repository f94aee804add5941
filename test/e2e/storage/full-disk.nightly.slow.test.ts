import { chmod, mkdir, rm, statfs, writeFile } from "node:fs/promises";
import { join } from "node:path";
import { ProcessCluster, post, until } from "../../support/processes/processes.ts";
import { folders, reason, testStartOnFullDisk } from "../../support/storage/full-disk-start.ts";
import { makeImage, whileMounted } from "../../support/storage/loop-disk.ts";

afterAll(() => folders.removeAll());

testStartOnFullDisk("stop");

(reason ? test.skip : test)(
  "a node whose disk has free bytes but no free inodes says so, and recovers",
  async () => {
    const folder = await folders.make();
    const image = join(folder, "image");
    const mounted = join(folder, "mounted");
    await makeImage(image, 500 * 2 ** 20, ["-N", "2000"]);
    await whileMounted(image, mounted, async () => {
      await chmod(mounted, 0o755);
      const cluster = await ProcessCluster.prepare(1, {
        CASK_DISK_BACKEND_ROOT: join(mounted, "root"),
        CASK_KEEP_FREE: "10MiB",
      });
      const node = cluster.node(0);
      const reasonOf = async () => (await node.status()).node.read_only_because;
      try {
        node.start();
        await until("the node listens", async () => (await fetch(`${node.url}/healthz`)).ok);
        const fillers = join(mounted, "fillers");
        await mkdir(fillers);
        for (let i = 0; (await statfs(mounted)).ffree > 0; i++) await writeFile(join(fillers, String(i)), "");
        expect(await post(node, Buffer.alloc(10_000_000))).toMatchObject({ status: 507 });
        await until("the node is read-only", async () => /no free inodes/.test((await reasonOf()) ?? ""));
        await rm(fillers, { recursive: true });
        await until("the node accepts blobs again", async () => (await reasonOf()) === null);
      } finally {
        await cluster.stop();
      }
    });
  },
  60_000,
);
