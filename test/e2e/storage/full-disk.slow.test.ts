import { appendFile, chmod, mkdir, rm, statfs, writeFile } from "node:fs/promises";
import { join } from "node:path";
import { firstOrAll, nightly } from "../../support/long-run.ts";
import { fetchFile, ProcessCluster, post, SECRET, until } from "../../support/processes/processes.ts";
import { TemporaryFolders } from "../../support/processes/temporary-folder.ts";
import { makeImage, whileMounted, whyNoLoopDisk } from "../../support/storage/loop-disk.ts";

const reason = whyNoLoopDisk();
if (reason) console.log(`full-disk: skipped, ${reason}`);

const folders = new TemporaryFolders();
afterAll(() => folders.removeAll());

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

(reason ? test.skip : test).each(firstOrAll(1, ["kill", "stop"] as const))(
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

nightly(reason ? test.skip : test)(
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
