import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { loadConfig } from "../../src/config/config.ts";
import { assertSafeFolders } from "../../src/config/node-folders.ts";
import { TemporaryFolders } from "../support/processes/temporary-folder.ts";

const folders = new TemporaryFolders();
afterAll(() => folders.removeAll());

test("the settings of a disk node do not start an S3 node until that has its own state folder", async () => {
  const root = await folders.make();
  const env = { CASK_BACKEND: "s3", CASK_S3_BUCKET: "blobs", CASK_DISK_BACKEND_ROOT: root, CASK_PORT: "1" };
  const check = (more = {}) => assertSafeFolders(loadConfig({ ...env, ...more }).config);
  await expect(check()).resolves.toBeUndefined();
  writeFileSync(join(root, "node.json"), "{}");
  await expect(check()).rejects.toThrow("would not move its data");
  await expect(check({ CASK_STATE_DIR: await folders.make() })).resolves.toBeUndefined();
});
