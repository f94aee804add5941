import { ClusterLists } from "../../../src/cli/backup/cluster-lists.ts";
import { Cask } from "../../../src/client/cask-on-node.ts";
import { startNode } from "../../../src/server/node/start-node.ts";

test("the list of blobs leaves out those of replaced files, so that a backup need not ask for each", async () => {
  const node = await startNode({ CASK_ACCESS_KEYS: "boss:secret-of-the-boss:admin" });
  try {
    const cask = new Cask({ nodes: node.url, token: "secret-of-the-boss" });
    for (let i = 0; i < 25; i++) await cask.bucket("docs").put("a", `version ${i}`);
    const { key } = await cask.store("by its hash");
    const keys = await ClusterLists.use(cask, async (lists) => [...(await lists.blobs()).keys()]);
    expect(keys).toHaveLength(2);
    expect(keys).toContain(key);
  } finally {
    await node.stop();
  }
});
