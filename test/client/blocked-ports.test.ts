/** Follows "Port blocking" in the Fetch standard. */
import { Cask } from "../../src/client/cask-on-node.ts";
import { BLOCKED_PORTS } from "../../src/core/blocked-ports.ts";
import { silentLogger } from "../../src/core/log.ts";
import { type StartedNode, startNode } from "../../src/server/node/start-node.ts";

const warnings: string[] = [];
let node: StartedNode;

beforeAll(async () => {
  const log = Object.assign(silentLogger(), { warn: (_fields: object, text: string) => void warnings.push(text) });
  const unprivileged = [...BLOCKED_PORTS].filter((port) => port > 1_024).reverse();
  for (const port of unprivileged) {
    const started = await startNode({ CASK_PORT: String(port) }, { log }).catch(() => null); // the port may be taken
    if (!started) continue;
    node = started;
    return;
  }
});
afterAll(() => node.stop());

test("a node at a port that fetch refuses warns of that", async () => {
  await expect(fetch(node.url)).rejects.toMatchObject({ cause: { message: "bad port" } });
  expect(warnings).toContainEqual(expect.stringContaining(`CASK_PORT is ${new URL(node.url).port}, to which browsers`));
});

test("the client library stores, reads and deletes at that port", async () => {
  const cask = new Cask(node.url);
  const { key } = await cask.store("a blob");
  expect(await (await cask.fetch(key))?.text()).toBe("a blob");
  const docs = cask.bucket("docs");
  await docs.put("a", new Blob(["a stream"]).stream());
  expect(await (await docs.get("a"))?.text()).toBe("a stream");
  await docs.delete("a");
  expect(await docs.get("a")).toBeNull();
});
