import type { StatusOfAll } from "../../../src/api/schemas/status.ts";
import { type StartedNode, startNode } from "../../../src/server/node/start-node.ts";
import { freePorts } from "../../support/processes/free-ports.ts";
import { eventually } from "../../support/processes/processes.ts";
import { TemporaryFolders } from "../../support/processes/temporary-folder.ts";

const MISSING_BLOB = `/file/sha1:${"0".repeat(40)}/`;

const folders = new TemporaryFolders();
const running: StartedNode[] = [];
const stopAll = () => Promise.all(running.splice(0).map((node) => node.stop()));
afterEach(stopAll);
afterAll(() => folders.removeAll());

async function start(settings: (url: string) => Record<string, string>): Promise<string> {
  const [port, gossipPort] = await freePorts(2);
  const url = `http://127.0.0.1:${port}`;
  const own = { CASK_PORT: String(port), CASK_GOSSIP_PORT: String(gossipPort), CASK_BASE_URL: url };
  running.push(await startNode({ ...own, CASK_CLUSTER_SECRET: "a secret of this test", ...settings(url) }));
  return url;
}

async function onDisk() {
  const folder = await folders.make();
  return { CASK_BACKEND: "disk", CASK_DISK_BACKEND_ROOT: folder, CASK_STATE_DIR: folder, CASK_KEEP_FREE: "1MiB" };
}

const statusOf = async (url: string) => (await fetch(url, { method: "HEAD" })).status;

test.each<[string, (url: string) => Record<string, string>]>([
  ["a write quorum", () => ({ CASK_WRITE_QUORUM: "2" })],
  ["several replicas", () => ({ CASK_REPLICATION: "2" })],
  ["only itself as a neighbor", (url) => ({ CASK_REPLICATION: "2", CASK_NEIGHBORS: url })],
])("an empty first node with %s answers no 404 until it has met another", async (_what, settings) => {
  const first = await start(settings);
  expect(await statusOf(first + MISSING_BLOB)).toBe(503);
  expect(await statusOf(`${first}/files/docs/a`)).toBe(503);
  await start((url) => ({ ...settings(url), CASK_NEIGHBORS: first }));
  await eventually(async () => expect(await statusOf(first + MISSING_BLOB)).toBe(404));
});

test("a node with only a cluster secret runs alone, and goes on doing so if it gets a write quorum", async () => {
  const disk = await onDisk();
  expect(await statusOf((await start(() => disk)) + MISSING_BLOB)).toBe(404);
  await stopAll();
  expect(await statusOf((await start(() => ({ ...disk, CASK_WRITE_QUORUM: "2" }))) + MISSING_BLOB)).toBe(404);
});

test("nodes on one disk are healthy, but say what its failure takes", async () => {
  const firstDisk = await onDisk();
  const secondDisk = await onDisk();
  const first = await start(() => ({ ...firstDisk, CASK_REPLICATION: "2" }));
  await start(() => ({ ...secondDisk, CASK_REPLICATION: "2", CASK_NEIGHBORS: first }));
  await eventually(async () => {
    const { notices } = (await (await fetch(`${first}/status/?notices`)).json()) as StatusOfAll;
    expect(notices).toMatchObject([{ code: "healthy", text: expect.stringContaining("all nodes are on one disk") }]);
  });
});
