import { execFileSync } from "node:child_process";
import { chmod } from "node:fs/promises";
import { join } from "node:path";
import { VERSION } from "../../../src/core/version.ts";
import { HEADER } from "../../support/metadata/header.ts";
import { ProcessCluster, post, SECRET, until } from "../../support/processes/processes.ts";
import { TemporaryFolders } from "../../support/processes/temporary-folder.ts";
import { makeImage, whileMounted, whyNoLoopDisk } from "../../support/storage/loop-disk.ts";

const reason = whyNoLoopDisk();
if (reason) console.log(`read-only-disk: skipped, ${reason}`);

const folders = new TemporaryFolders();
afterAll(() => folders.removeAll());

(reason ? test.skip : test)(
  "a node whose filesystem hangs or becomes read-only reports it, and accepts uploads again once writes succeed",
  async () => {
    const folder = await folders.make();
    const image = join(folder, "image");
    const mounted = join(folder, "mounted");
    await makeImage(image, 200 * 2 ** 20);
    await whileMounted(image, mounted, async () => {
      await chmod(mounted, 0o755);
      const settings = {
        CASK_CLUSTER_SECRET: SECRET,
        CASK_DISK_BACKEND_ROOT: join(mounted, "root"),
        CASK_KEEP_FREE: "10MiB",
      };
      const cluster = await ProcessCluster.prepare(1, settings);
      const node = cluster.node(0);
      const readiness = async () => (await fetch(`${node.url}/readyz`)).status;
      const isWriteable = async () => (await node.status()).node.writeable;
      try {
        node.start();
        await until("the node is ready", async () => (await readiness()) === 200);
        await cluster.untilFormed();
        execFileSync("fsfreeze", ["-f", mounted]);
        try {
          expect((await post(node, Buffer.from("while writes hang"))).status).toBe(503);
          // as other nodes ask for names
          const asked = { member: "other", seen: {}, wallMs: Date.now(), header: HEADER };
          const changes = await fetch(`${node.url}/local/changes/`, {
            method: "POST",
            headers: { "x-cask-cluster-secret": SECRET, "x-cask-version": VERSION },
            body: JSON.stringify(asked),
            signal: AbortSignal.timeout(10_000),
          });
          expect([changes.status, await changes.json()]).toMatchObject([
            200,
            { versions: [{ name: "registers/born" }] },
          ]);
          await until("the node is read-only", async () => !(await isWriteable()));
        } finally {
          execFileSync("fsfreeze", ["-u", mounted]);
        }
        await until("the node accepts uploads again", isWriteable);
        expect(await post(node, Buffer.from("after that"))).toMatchObject({ success: true });

        execFileSync("mount", ["-o", "remount,abort", mounted]); // like after a disk error
        for (let i = 0; i < 3; i++) expect((await post(node, Buffer.from(`rejected ${i}`))).status).toBe(503);
        expect(await readiness()).toBe(503);
        await until("the node is read-only", async () => !(await isWriteable()));
        expect((await node.status()).node.read_only_because).toMatch(/read-only file system|EIO/);
      } finally {
        await cluster.stop();
      }
    });
  },
  90_000,
);
