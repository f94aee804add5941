import type { Status } from "../../../src/api/status/status.ts";
import { startNode } from "../../../src/server/node/start-node.ts";

test.each([
  ["", "edge"],
  ["chosen", "chosen"],
])("a node with CASK_S3_PREFIX=%s stores below %s/", async (CASK_S3_PREFIX, prefix) => {
  const server = await startNode({ buckets: ["blobs"], CASK_ACCESS_KEYS: "edge:secret-of-edge:write,anonymous::read" });
  const node = await startNode({
    CASK_UUID: "edge",
    CASK_BACKEND: "s3",
    CASK_KEEP_FREE: "1MiB",
    CASK_S3_BUCKET: "blobs",
    CASK_S3_PREFIX,
    CASK_S3_ENDPOINT: server.s3Url,
    CASK_S3_FORCE_PATH_STYLE: "true",
    CASK_S3_ACCESS_KEY: "edge",
    CASK_S3_SECRET_KEY: "secret-of-edge",
  });
  try {
    expect((await fetch(`${node.url}/files/docs/a`, { method: "PUT", body: "content" })).ok).toBe(true);
    expect(await (await fetch(`${server.s3Url}/blobs`)).text()).toContain(`<Key>${prefix}/blobs/`);
    const { s3 } = (await (await fetch(`${node.url}/status/`)).json()) as Status;
    expect(s3).toMatchObject({ failures: 0 });
    expect(await (await fetch(`${node.url}/metrics`)).text()).toContain(
      `cask_s3_bytes{direction="out"} ${s3?.bytes_out}\n`,
    );
  } finally {
    await node.stop();
    await server.stop();
  }
});
