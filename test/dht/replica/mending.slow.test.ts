import { existsSync, readdirSync, readFileSync, writeFileSync } from "node:fs";
import { keyOfBytes } from "../../../src/core/key.ts";
import { MIB } from "../../../src/core/limits.ts";
import { Layout } from "../../../src/dht/storage/fs/layout.ts";
import type { StartedNode } from "../../../src/server/node/start-node.ts";
import { startNodes } from "../../support/processes/local-nodes.ts";
import { until } from "../../support/processes/processes.ts";
import { TemporaryFolders } from "../../support/processes/temporary-folder.ts";
import { bytesOf } from "../../support/storage/store-blob.ts";

const folders = new TemporaryFolders();
let nodes: StartedNode[];
let drives: Layout[];

beforeAll(async () => {
  const roots = await Promise.all([0, 1, 2].map(() => folders.make()));
  const settings = { CASK_BACKEND: "disk", CASK_KEEP_FREE: "0", CASK_REPLICATION: "3", CASK_WRITE_QUORUM: "3" };
  nodes = await startNodes(3, settings, (i) => ({ CASK_DISK_BACKEND_ROOT: roots[i]!, CASK_STATE_DIR: roots[i]! }));
  drives = roots.map((root) => new Layout(root));
});

afterAll(async () => {
  await Promise.all(nodes.map((node) => node.stop()));
  await folders.removeAll();
});

/** Stores a blob, and flips a bit at each of the given positions in the replica of each node. */
async function damagedBlob(seed: number, positionsByNode: readonly (readonly number[])[]) {
  const content = bytesOf(4 * MIB, seed);
  const key = keyOfBytes(content);
  await until("the blob is stored", async () => (await fetch(nodes[0]!.url, { method: "POST", body: content })).ok);
  // A read gives each replica its fingerprints, if it has none yet.
  for (const { url } of nodes) await (await fetch(`${url}/file/${key}/`)).arrayBuffer();
  for (const [i, positions] of positionsByNode.entries()) {
    const damaged = Buffer.from(content);
    for (const position of positions) damaged[position]! ^= 1;
    writeFileSync(drives[i]!.blob(key), damaged, { flag: "r+" });
  }
  const download = async ({ url }: StartedNode) => {
    const bytes = await fetch(`${url}/file/${key}/`)
      .then((response) => response.arrayBuffer())
      .catch(() => null);
    return bytes !== null && content.equals(Buffer.from(bytes));
  };
  const quarantinedCount = () =>
    drives.filter(({ quarantine }) => readdirSync(quarantine).some((name) => name.includes(key.slice(-40)))).length;
  const untilAllAreFound = () =>
    until("each node has found its damage", async () => {
      await Promise.all(nodes.map(download));
      return quarantinedCount() === drives.length;
    });
  return { content, key, download, untilAllAreFound };
}

test.each([
  { seed: 1, what: "in different blocks", positions: [[MIB], [2 * MIB], [3 * MIB]] },
  {
    seed: 2,
    what: "so that each block is good on only one",
    positions: [
      [0, MIB],
      [MIB, 4 * MIB - 1],
      [4 * MIB - 1, 0],
    ],
  },
])(
  "three replicas that are damaged $what are all mended",
  async ({ seed, positions }) => {
    const { content, key, download, untilAllAreFound } = await damagedBlob(seed, positions);
    await untilAllAreFound();
    for (const node of nodes) await until("the blob is readable", () => download(node));
    for (const drive of drives) {
      await until(
        "the replica is good",
        async () => existsSync(drive.blob(key)) && content.equals(readFileSync(drive.blob(key))),
      );
    }
  },
  60_000,
);

test("replicas that are all damaged in the same block go to quarantine, and the blob is unknown", async () => {
  const { key, untilAllAreFound } = await damagedBlob(3, [[MIB], [MIB], [MIB]]);
  await untilAllAreFound();
  expect((await fetch(`${nodes[0]!.url}/file/${key}/`)).status).toBe(503);
}, 60_000);
