import { cpSync, existsSync, rmSync } from "node:fs";
import { join } from "node:path";
import { type StartedNode, startNode } from "../../../src/server/node/start-node.ts";
import { freePorts } from "../../support/processes/free-ports.ts";
import { until } from "../../support/processes/processes.ts";
import { TemporaryFolders } from "../../support/processes/temporary-folder.ts";

const SECRET = "the secret of both clusters";

const folders = new TemporaryFolders();
const running = new Set<StartedNode>();
let witness: StartedNode;
let originalFolder: string;
let originalPort: number;

async function start(uuid: string, folder: string, neighbor = "", givenPort?: number) {
  const port = givenPort ?? (await freePorts(1))[0];
  const node = await startNode({
    CASK_UUID: uuid,
    CASK_BACKEND: "disk",
    CASK_DISK_BACKEND_ROOT: folder,
    CASK_STATE_DIR: folder,
    CASK_KEEP_FREE: "0",
    CASK_PORT: String(port),
    CASK_BASE_URL: `http://127.0.0.1:${port}`,
    CASK_GOSSIP_PROFILE: "local",
    CASK_CLUSTER_SECRET: SECRET,
    CASK_NEIGHBORS: neighbor,
  });
  running.add(node);
  return node;
}

async function stop(node: StartedNode) {
  running.delete(node);
  await node.stop();
}

async function membersOf({ url }: StartedNode) {
  const status = await (await fetch(`${url}/status/`)).json();
  return (status as { members: { base_url: string; state: string }[] }).members;
}

function untilAlive(node: StartedNode, seenBy: StartedNode) {
  return until("the node has joined", async () =>
    (await membersOf(seenBy)).some(({ base_url, state }) => base_url === node.url && state === "alive"),
  );
}

async function startOriginal() {
  const original = await start("original", originalFolder, witness.url, originalPort);
  await untilAlive(original, witness);
  await until("the original is ready", async () => (await fetch(`${original.url}/readyz`)).ok);
  return original;
}

async function copyOfOriginal() {
  const folder = await folders.make();
  cpSync(originalFolder, folder, { recursive: true });
  return folder;
}

beforeAll(async () => {
  witness = await start("witness", await folders.make());
  originalFolder = await folders.make();
  originalPort = (await freePorts(1))[0] as number;
  await stop(await startOriginal());
});

afterEach(() => Promise.all([...running].filter((node) => node !== witness).map(stop)));

afterAll(async () => {
  await Promise.all([...running].map(stop));
  await folders.removeAll();
});

test("a copy with other neighbors neither keeps nor passes on the addresses of the original's cluster", async () => {
  const neighbor = await start("staging", await folders.make());
  const copy = await start("original", await copyOfOriginal(), neighbor.url);
  await untilAlive(copy, neighbor);
  const unknown = { uuid: "witness", state: "dead", base_url: expect.stringContaining(".invalid") };
  expect(await membersOf(copy)).toContainEqual(expect.objectContaining(unknown));
  expect(await membersOf(neighbor)).toContainEqual(expect.objectContaining(unknown));
  expect(await membersOf(witness)).toMatchObject([{ base_url: `http://127.0.0.1:${originalPort}` }]);
});

test("a copy that was refused stays out while the original is down, until its marker is deleted", async () => {
  const folder = await copyOfOriginal();
  const marker = join(folder, "duplicate-of-original");
  const original = await startOriginal();
  const copy = await start("original", folder);
  await until("the copy is refused", async () => existsSync(marker));
  await Promise.all([stop(copy), stop(original)]);
  await expect(start("original", folder)).rejects.toThrow(`delete ${marker}`);

  rmSync(marker);
  await untilAlive(await start("original", folder), witness);
});

test.each(["the original", "another member"])(
  "a copy with a cluster of its own stops when it meets %s after a restart",
  async (whom) => {
    const folder = await copyOfOriginal();
    const [port] = await freePorts(1);
    const neighbor = await start("staging", await folders.make());
    await stop(await start("original", folder, neighbor.url, port));
    const copy = await start("original", folder, neighbor.url, port);
    await untilAlive(neighbor, copy);
    const original = await startOriginal();

    const { url } = whom === "the original" ? original : witness;
    await fetch(`${copy.url}/join/`, { method: "POST", body: new URLSearchParams({ url, secret: SECRET }) });
    await until("the copy is refused", async () => existsSync(join(folder, "duplicate-of-original")));
    expect((await fetch(`${original.url}/readyz`)).status).toBe(200);
  },
);
