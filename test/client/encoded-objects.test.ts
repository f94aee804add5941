import { readFileSync } from "node:fs";
import { gzipSync } from "node:zlib";
import { Cask } from "../../src/client/cask-on-node.ts";
import { type StartedNode, startNode } from "../../src/server/node/start-node.ts";
import { printedBy } from "../support/processes/printed.ts";
import { TemporaryFolders } from "../support/processes/temporary-folder.ts";

const TEXT = Buffer.from("console.log('hello');\n".repeat(300));
const STORED = { packed: gzipSync(TEXT), mislabeled: TEXT };

const folders = new TemporaryFolders();
let node: StartedNode;
beforeAll(async () => {
  node = await startNode();
  for (const [name, body] of Object.entries(STORED))
    await fetch(`${node.url}/files/web/${name}`, { method: "PUT", body, headers: { "content-encoding": "gzip" } });
});
afterAll(() => Promise.all([node.stop(), folders.removeAll()]));
afterEach(() => jest.restoreAllMocks());

const bytesOf = async (response: Response | null) => Buffer.from(await (response as Response).arrayBuffer());

describe.each(Object.entries(STORED))("a %s object with Content-Encoding", (name, stored) => {
  test("keeps its stored bytes and its header in the library, also in a range", async () => {
    const web = new Cask(node.url).bucket("web");
    const response = await web.get(name);
    expect(response?.headers.get("content-encoding")).toBe("gzip");
    expect(await bytesOf(response)).toEqual(stored);
    expect(await bytesOf(await web.get(name, { range: { start: 5, end: 9 } }))).toEqual(stored.subarray(5, 10));
  });

  test("keeps its stored bytes in cask get, alone and in a folder", async () => {
    const folder = await folders.make();
    await printedBy(node.url, `get web/${name} ${folder}/alone`);
    await printedBy(node.url, `get web/ ${folder}`);
    expect(readFileSync(`${folder}/alone`)).toEqual(stored);
    expect(readFileSync(`${folder}/web/${name}`)).toEqual(stored);
  });
});
