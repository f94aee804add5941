import { program } from "../../../src/cli/commands/program.ts";
import { Terminal } from "../../../src/cli/commands/terminal.ts";
import { Cask } from "../../../src/client/cask-on-node.ts";
import { type StartedNode, startNode } from "../../../src/server/node/start-node.ts";
import { SECRET } from "../../support/processes/local-nodes.ts";
import { printedBy } from "../../support/processes/printed.ts";
import { TemporaryFolders } from "../../support/processes/temporary-folder.ts";

const TOKEN = "secret-of-the-service";

const folders = new TemporaryFolders();
let node: StartedNode;
let service: Cask;
let target: string;
beforeEach(async () => {
  target = await folders.make();
  await startEmptyNode();
});
afterEach(() => node.stop());
afterEach(() => jest.restoreAllMocks());
afterAll(() => folders.removeAll());

async function startEmptyNode(): Promise<void> {
  node = await startNode({
    CASK_CLUSTER_SECRET: SECRET,
    CASK_ACCESS_KEYS: `app:${TOKEN}:write`,
  });
  service = new Cask({ nodes: node.url, token: TOKEN });
}

const run = (line: string) => printedBy(node.url, line, { CASK_CLUSTER_SECRET: SECRET });

async function listed(args: string): Promise<{ readonly snapshot?: string }[]> {
  const result = jest.spyOn(Terminal.prototype, "result").mockClear().mockResolvedValue();
  jest.spyOn(Terminal.prototype, "note").mockReturnValue();
  await program({}).parseAsync(["backup", "list", target, "--json", ...args.split(" ")], { from: "user" });
  return result.mock.calls.map(([json]) => json);
}

test.each([0, 500_000, 3_000_000])("the cluster secret saves and restores a blob of %i bytes", async (sizeBytes) => {
  const { key } = await service.store("x".repeat(sizeBytes));
  await run(`backup ${target}`);
  await node.stop().then(startEmptyNode);
  await run(`restore ${target}`);
  expect(await (await service.fetch(key))?.text()).toHaveLength(sizeBytes);
});

test("a restore that finds nothing to do says how to find the state before a deletion", async () => {
  await service.bucket("docs").put("a", "a");
  await run(`backup ${target}`);
  const note = jest.spyOn(Terminal.prototype, "note").mockReturnValue();
  await run(`restore ${target}`);
  expect(note).toHaveBeenCalledWith(expect.stringContaining("--points"));
});

test("only operators transfer blobs through the backup's route, and no cache keeps them", async () => {
  const url = `${node.url}/backup/${(await service.store("a")).key}/`;
  for (const headers of [{}, { authorization: `Bearer ${TOKEN}` }]) {
    expect([401, 403]).toContain((await fetch(url, { headers })).status);
    expect([401, 403]).toContain((await fetch(url, { method: "PUT", headers, body: "a" })).status);
  }
  const response = await fetch(url, { headers: { "x-cask-cluster-secret": SECRET } });
  expect(await response.text()).toBe("a");
  expect(response.headers.get("cache-control")).toBe("no-store");
});

test("the list shows what each restore point changed, and the objects that it has below a prefix", async () => {
  const docs = service.bucket("docs");
  for (const name of ["a/1", "a/2", "b"]) await docs.put(name, "old");
  await run(`backup ${target}`);
  await docs.delete("a/1");
  await docs.put("b", "new");
  await service.store("a blob");
  await run(`backup ${target}`);

  const points = await listed("--points");
  expect(points).toMatchObject([
    { files: 3, bytes: 9, blobs: 0, added: 3, overwritten: 0, removed: 0 },
    { files: 2, bytes: 6, blobs: 1, added: 1, overwritten: 1, removed: 1 },
  ]);
  expect(await listed("docs/a/ --points")).toMatchObject([{ files: 2 }, { files: 1, added: 0, removed: 1 }]);
  expect(await listed(`docs/a/ --snapshot ${points[0]?.snapshot}`)).toMatchObject([{ name: "a/1" }, { name: "a/2" }]);
  expect(await listed("docs/a/ --at now")).toMatchObject([{ bucket: "docs", name: "a/2", size: 3 }]);
  await expect(listed("doc")).rejects.toThrow("has no objects that begin with doc/");
});
