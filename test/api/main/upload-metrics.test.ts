import { startNode } from "../../../src/server/node/start-node.ts";
import { freePorts } from "../../support/processes/free-ports.ts";

test("counts the uploads through each API by their result", async () => {
  const [port] = await freePorts(1);
  const ports = { CASK_S3_API_PORT: "0", CASK_COCKATIEL_PORT: String(port) };
  const node = await startNode(ports);
  const full = await startNode({ CASK_WRITEABLE: "false" });
  const counted = async ({ url }: { url: string }) =>
    (await (await fetch(`${url}/metrics`)).text()).match(/^cask_put_total.*$/gm);
  try {
    const send = async (method: string, url: string) => (await fetch(url, { method, body: url })).status;
    const statuses = [
      await send("POST", node.url),
      await send("PUT", `${node.url}/files/docs/a`),
      await send("PUT", `${node.url}/cache/a`),
      await send("PUT", `${node.s3Url}/docs/b`),
      await send("PUT", `http://127.0.0.1:${port}/a`),
    ];
    expect(statuses.every((status) => status < 300)).toBe(true);
    expect(await counted(node)).toEqual(['cask_put_total{result="success"} 5']);
    expect(await send("PUT", `${full.url}/files/docs/a`)).toBe(503);
    expect(await counted(full)).toEqual(['cask_put_total{result="refused"} 1']);
  } finally {
    await Promise.all([node.stop(), full.stop()]);
  }
});

test("counts uploads that fail before or after their bytes are stored, and no faults of clients", async () => {
  const node = await startNode({ CASK_S3_API_PORT: "0", CASK_REPLICATION: "3" });
  const send = async (method: string, url: string, headers = {}) => (await fetch(url, { method, headers })).status;
  try {
    const statuses = [
      await send("POST", node.url),
      await send("PUT", `${node.url}/files/docs/a`),
      await send("POST", `${node.url}/files/docs/a?uploads`),
      await send("PUT", `${node.s3Url}/docs/a`),
      await send("POST", `${node.s3Url}/docs/a?uploads`),
      await send("PUT", `${node.s3Url}/docs/a`, { "x-amz-copy-source": "docs/b" }),
      await send("PUT", `${node.s3Url}/docs/a`, { "x-amz-acl": "none" }),
      await send("PUT", `${node.url}/files/docs/a?mistake`),
      await send("GET", `${node.s3Url}/docs/a`),
    ];
    expect(statuses).toEqual([503, 503, 503, 503, 503, 503, 400, 400, 503]);
    const counted = (await (await fetch(`${node.url}/metrics`)).text()).match(/^cask_put_total.*$/gm);
    expect(counted).toEqual(['cask_put_total{result="too_few_copies"} 6']);
  } finally {
    await node.stop();
  }
});

test("counts uploads that fail because the policy of their bucket is unknown", async () => {
  const secret = "s".repeat(32);
  const node = await startNode({
    CASK_S3_API_PORT: "0",
    CASK_REPLICATION: "3",
    CASK_ACCESS_KEYS: `app:${secret}:admin`,
  });
  const headers = { authorization: `Bearer ${secret}` };
  try {
    for (const bucket of [`${node.url}/files/docs/`, `${node.s3Url}/docs/`]) {
      const requests = ["PUT a", "POST a?uploads", "GET a", "DELETE a", "PUT ", "GET a?torrent"].map((each) =>
        each.split(" "),
      );
      for (const [method = "", rest] of requests)
        expect((await fetch(bucket + rest, { method, headers })).status).toBe(503);
    }
    const counted = (await (await fetch(`${node.url}/metrics`, { headers })).text()).match(/^cask_put_total.*$/gm);
    expect(counted).toEqual(['cask_put_total{result="too_few_copies"} 4']);
  } finally {
    await node.stop();
  }
});
