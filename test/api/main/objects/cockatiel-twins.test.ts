import { readFileSync } from "node:fs";
import { startNode } from "../../../../src/server/node/start-node.ts";
import { freePorts } from "../../../support/processes/free-ports.ts";

const [GOOD, BAD] = ["good.pdf", "bad.pdf"].map((name) => readFileSync(`test/fixtures/sha1-collision/${name}`));

test("a key of Cockatiel keeps its bytes if others with the same SHA-1 are uploaded under it", async () => {
  const [port] = await freePorts(1);
  const node = await startNode({ CASK_COCKATIEL_PORT: String(port) });
  const url = `http://127.0.0.1:${port}`;
  const put = (path: string, body: Buffer) => fetch(url + path, { method: "PUT", body, redirect: "manual" });
  try {
    const path = (await put("/a.pdf", GOOD as Buffer)).headers.get("location") as string;
    expect((await put(path, BAD as Buffer)).status).toBe(409);
    expect((await put(path, GOOD as Buffer)).status).toBe(302);
    expect(Buffer.from(await (await fetch(url + path)).arrayBuffer())).toEqual(GOOD);
  } finally {
    await node.stop();
  }
});
