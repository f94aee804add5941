import { once } from "node:events";
import { createServer } from "node:net";
import { startNode } from "../../src/node/start-node.ts";
import { freePorts } from "../support/processes/free-ports.ts";
import { TemporaryFolders } from "../support/processes/temporary-folder.ts";

const folders = new TemporaryFolders();
afterAll(() => folders.removeAll());
const ABSENT = `sha1:${"0".repeat(40)}`;

it("releases the data folder if the port is in use", async () => {
  const root = await folders.make();
  const other = createServer().listen(0, "127.0.0.1");
  await once(other, "listening");
  const { port } = other.address() as { port: number };
  const settings = { CASK_BACKEND: "disk", CASK_DISK_BACKEND_ROOT: root, CASK_PORT: String(port) };
  await expect(startNode(settings)).rejects.toThrow("another process uses this port; set CASK_PORT");
  other.close();
  await once(other, "close");
  const node = await startNode(settings);
  await node.stop();
});

it("does not call a blob absent before it has met its neighbors", async () => {
  const [port, own] = await freePorts(2);
  const node = await startNode({
    CASK_NEIGHBORS: `http://127.0.0.1:${port}`,
    CASK_PORT: String(own),
    CASK_BASE_URL: `http://127.0.0.1:${own}`,
    CASK_CLUSTER_SECRET: "a-cluster-secret",
    CASK_GOSSIP_PORT: "0",
  });
  for (const path of [`/file/${ABSENT}/`, `/file/${ABSENT}/copies/`]) {
    const response = await fetch(node.url + path);
    expect([response.status, await response.json()]).toMatchObject([503, { error: { code: "DONT_KNOW" } }]);
  }
  await node.stop();
});

it("has the given buckets in its S3 API, and refuses a name that no bucket can have", async () => {
  const node = await startNode({ buckets: ["photos", "docs"] });
  const put = async (bucket: string) => (await fetch(`${node.s3Url}/${bucket}/a`, { method: "PUT", body: "a" })).status;
  const statuses = [await put("photos"), await put("docs"), await put("other")];
  await node.stop();
  expect(statuses).toEqual([200, 200, 404]);
  await expect(startNode({ buckets: ["No Name"] })).rejects.toMatchObject({ code: "BAD_REQUEST" });
});
