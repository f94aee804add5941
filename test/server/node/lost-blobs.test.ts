import { readdir, rm } from "node:fs/promises";
import { join } from "node:path";
import type { Status } from "../../../src/api/status/status.ts";
import { startNode } from "../../../src/server/node/start-node.ts";
import { freePorts } from "../../support/processes/free-ports.ts";
import { TemporaryFolders } from "../../support/processes/temporary-folder.ts";

const folders = new TemporaryFolders();
afterAll(() => folders.removeAll());

test("a node whose disk has lost blobs says so, also after the next start", async () => {
  const root = await folders.make();
  const [port, other] = await freePorts(2);
  const settings = {
    CASK_BACKEND: "disk",
    CASK_DISK_BACKEND_ROOT: root,
    CASK_STATE_DIR: root,
    CASK_KEEP_FREE: "1MiB",
    CASK_CLUSTER_SECRET: "a secret for tests",
    CASK_PORT: String(port),
    CASK_BASE_URL: `http://127.0.0.1:${port}`,
    CASK_NEIGHBORS: `http://127.0.0.1:${other}`,
  };
  /** Starts the node, and returns whether it counts as incomplete. */
  const start = async () => {
    const node = await startNode(settings);
    await fetch(node.url, { method: "POST", body: "a small blob" });
    const { node: own } = (await (await fetch(`${node.url}/status/`)).json()) as Status;
    await node.stop();
    return own.incomplete;
  };
  expect(await start()).toBe(false);
  const segments = join(root, "segments");
  for (const name of await readdir(segments)) if (/^\d/.test(name)) await rm(join(segments, name));
  expect(await start()).toBe(true);
  expect(await start()).toBe(true);
});
