import { readdirSync, statSync } from "node:fs";
import { join } from "node:path";
import { DiskBackend } from "../../../../src/dht/storage/disk/disk-backend.ts";
import { type StartedNode, startNode } from "../../../../src/server/node/start-node.ts";
import { SetClock } from "../../../support/fakes/set-clock.ts";
import { TemporaryFolders } from "../../../support/processes/temporary-folder.ts";

const MIB = 2 ** 20;
const DAY_MS = 86_400_000;
const folders = new TemporaryFolders();
let node: StartedNode;
afterEach(async () => {
  await node.stop();
  jest.restoreAllMocks();
  await folders.removeAll();
});

const send = async (method: string, path: string, body: Buffer | string | null = null) => {
  const response = await fetch(`${node.url}/files/${path}`, {
    method,
    body,
    headers: { "content-type": "application/json" },
  });
  await response.arrayBuffer();
  return response.status;
};

/** Deletes a file of 8 MiB on each of four days, and then restarts the node with 1 MiB of room. */
async function fullNode(CASK_HISTORY_GIVES_WAY: string) {
  const root = await folders.make();
  const clock = new SetClock();
  const disk = { CASK_BACKEND: "disk", CASK_DISK_BACKEND_ROOT: root, CASK_STATE_DIR: root, CASK_KEEP_FREE: "1MiB" };
  const start = () => startNode({ ...disk, CASK_HISTORY_GIVES_WAY }, { clock });
  const sizeOf = (name: string) => {
    const found = statSync(join(root, name), { throwIfNoEntry: false });
    return found?.isFile() && name.startsWith("sha1") ? found.size : 0;
  };
  let roomBytes = 1_000 * MIB;
  let names: string[] = [];
  jest.spyOn(DiskBackend.prototype, "space").mockImplementation(async () => ({
    totalBytes: MIB,
    freeBytes: names.reduce((free, name) => free - sizeOf(name), roomBytes),
  }));
  node = await start();
  expect(await send("PUT", "own/", JSON.stringify({ keep: 30 * 86_400 }))).toBe(200);
  const paths: string[] = [];
  for (const name of ["own/a", "docs/b", "docs/c", "docs/d"]) {
    clock.set(clock.wallMs() + DAY_MS + 60_000);
    await send("PUT", name, Buffer.alloc(8 * MIB));
    paths.push(`${name}?as_of=${new Date(clock.wallMs() + 1_000).toISOString()}`);
    clock.set(clock.wallMs() + 2_000);
    await send("DELETE", name);
  }
  await node.stop();
  roomBytes = (1.1 + 32 + 1) * MIB;
  names = readdirSync(root, { recursive: true, encoding: "utf8" });
  node = await start();
  return () => Promise.all(paths.map(async (path) => (await send("GET", path)) === 200));
}

test("the oldest deleted objects make room, but not those of the last day or of a bucket with its own period", async () => {
  const areKept = await fullNode("true");
  expect(await send("PUT", "docs/new", Buffer.alloc(4 * MIB))).toBe(201);
  expect(await areKept()).toEqual([true, false, true, true]);
  expect(await (await fetch(`${node.url}/status/?notices`)).text()).toContain("old history was deleted");
  expect(await send("PUT", "docs/large", Buffer.alloc(20 * MIB))).toBe(507);
  expect(await areKept()).toEqual([true, false, true, true]); // it could never fit
  expect(await send("PUT", "docs/smaller", Buffer.alloc(12 * MIB))).toBe(201);
  expect(await send("PUT", "docs/large", Buffer.alloc(20 * MIB))).toBe(507);
  expect(await areKept()).toEqual([true, false, false, true]);
});

test("without the setting, the upload fails and the history stays", async () => {
  const areKept = await fullNode("false");
  expect(await send("PUT", "docs/new", Buffer.alloc(4 * MIB))).toBe(507);
  expect(await areKept()).toEqual([true, true, true, true]);
});
