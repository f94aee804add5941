import { readdir } from "node:fs/promises";
import { join } from "node:path";
import { SystemRandom } from "../../../src/core/random.ts";
import { TemporaryFolders } from "../../support/processes/temporary-folder.ts";
import { openDisk } from "../../support/storage/disk-under-test.ts";
import { openTiers } from "../../support/storage/real-tiers.ts";

const folders = new TemporaryFolders();
afterAll(() => folders.removeAll(), 60_000); // each data folder has hundreds of folders

describe("a test write", () => {
  test("leaves nothing behind, and rejects if the disk does", async () => {
    const root = await folders.make();
    const { backend, watched } = await openDisk(root);
    await backend.probe();
    expect(watched.names()).toContain("sync");
    watched.fail = ({ name }) => (name === "sync" ? new Error("EIO") : undefined);
    await expect(backend.probe()).rejects.toMatchObject({ code: "STORAGE_FAILED" });
    expect(await readdir(join(root, "stage"))).toEqual([]);
    await backend.close();
  });
});

describe("a data folder in use", () => {
  test("has nothing in stage/ after all staged writes ended", async () => {
    const root = await folders.make();
    const backend = await openTiers(root, "files", { random: new SystemRandom(), onNotice: () => undefined });
    const stage = await backend.stage();
    await stage.write(Buffer.alloc(3 << 20));
    expect(await readdir(join(root, "stage"))).toHaveLength(1);
    await backend.close(); // completes the open one
    expect(await readdir(join(root, "stage"))).toEqual([]);
  });
});
