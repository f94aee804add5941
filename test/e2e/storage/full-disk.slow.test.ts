import { chmod, statfs } from "node:fs/promises";
import { join } from "node:path";
import { ProcessCluster, post, SECRET, until } from "../../support/processes/processes.ts";
import { folders, reason, testStartOnFullDisk } from "../../support/storage/full-disk-start.ts";
import { makeImage, whileMounted } from "../../support/storage/loop-disk.ts";

afterAll(() => folders.removeAll());

testStartOnFullDisk("kill");

(reason ? test.skip : test)(
  "an operator frees the space of deleted files at once, as the refusal of an upload advises",
  async () => {
    const folder = await folders.make();
    const image = join(folder, "image");
    const mounted = join(folder, "mounted");
    await makeImage(image, 200 * 2 ** 20);
    await whileMounted(image, mounted, async () => {
      await chmod(mounted, 0o755);
      const cluster = await ProcessCluster.prepare(1, {
        CASK_DISK_BACKEND_ROOT: join(mounted, "root"),
        CASK_KEEP_FREE: "0",
        CASK_CLUSTER_SECRET: SECRET,
      });
      const node = cluster.node(0);
      const put = (name: string | number) =>
        fetch(`${node.url}/files/docs/${name}`, { method: "PUT", body: Buffer.alloc(20_000_000, String(name)) });
      try {
        node.start();
        await until("the node listens", async () => (await fetch(`${node.url}/healthz`)).ok);
        const statuses: number[] = [];
        while (!statuses.includes(507)) statuses.push((await put(statuses.length)).status);
        expect(statuses.length).toBeGreaterThan(2);
        for (const i of statuses.keys()) await fetch(`${node.url}/files/docs/${i}`, { method: "DELETE" });
        const refused = await put("more");
        expect(refused.status).toBe(507);
        expect(await refused.text()).toEqual(expect.stringContaining("cask purge"));
        const headers = { "x-cask-cluster-secret": SECRET };
        expect((await fetch(`${node.url}/files/?deleted`, { method: "DELETE", headers })).status).toBe(200);
        await until("the node accepts the file", async () => (await put("more")).status === 201);
      } finally {
        await cluster.stop();
      }
    });
  },
  60_000,
);

(reason ? test.skip : test)(
  "concurrent uploads fill the disk up to CASK_KEEP_FREE, and the others get 507",
  async () => {
    const folder = await folders.make();
    const image = join(folder, "image");
    const mounted = join(folder, "mounted");
    await makeImage(image, 500 * 2 ** 20);
    await whileMounted(image, mounted, async () => {
      await chmod(mounted, 0o755);
      const { bavail, bsize } = await statfs(mounted);
      const sizeBytes = 20_000_000;
      const cluster = await ProcessCluster.prepare(1, {
        CASK_DISK_BACKEND_ROOT: join(mounted, "root"),
        CASK_KEEP_FREE: String(bavail * bsize - 3.9 * sizeBytes),
      });
      const node = cluster.node(0);
      try {
        node.start();
        await until("the node is ready", async () => (await fetch(`${node.url}/readyz`)).ok);
        const answers = await Promise.all(Array.from({ length: 10 }, (_, i) => post(node, Buffer.alloc(sizeBytes, i))));
        expect(answers.map(({ status }) => status).sort()).toEqual([...Array(4).fill(200), ...Array(6).fill(507)]);
      } finally {
        await cluster.stop();
      }
    });
  },
  60_000,
);
