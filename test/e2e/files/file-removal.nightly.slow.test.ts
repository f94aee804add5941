import { readdir, readFile } from "node:fs/promises";
import { join } from "node:path";
import {
  eventually,
  fetchFile,
  type NodeProcess,
  ProcessCluster,
  post,
  until,
} from "../../support/processes/processes.ts";
import { bytesOf } from "../../support/storage/store-blob.ts";

const MIB = 1 << 20;
const KEEP_S = 5;
/** Nodes look for bytes to remove once a minute. */
const REMOVED_WITHIN_MS = 150_000;

/** Searches all files in a data folder for bytes. */
async function isOnDisk(node: NodeProcess, bytes: Buffer): Promise<boolean> {
  const entries = await readdir(node.root, { recursive: true, withFileTypes: true });
  for (const entry of entries) {
    if (!entry.isFile()) continue;
    const content = await readFile(join(entry.parentPath, entry.name)).catch(() => null); // removed meanwhile
    if (content?.includes(bytes)) return true;
  }
  return false;
}

test("the bytes of deleted and replaced files leave all disks, and blobs with the same content stay", async () => {
  const cluster = await ProcessCluster.start(3, { CASK_FILES_KEEP: `${KEEP_S}s`, CASK_WRITE_QUORUM: "2" });
  try {
    const put = async (name: string, bytes: Buffer) => {
      const response = await fetch(`${cluster.node(0).url}/files/docs/${name}`, { method: "PUT", body: bytes });
      expect([200, 201]).toContain(response.status);
    };
    const [deleted, replaced, kept, posted] = [1, 2, 3, 4].map((seed) => bytesOf(2 * MIB, seed)) as [
      Buffer,
      Buffer,
      Buffer,
      Buffer,
    ];
    const small = bytesOf(1000, 5);
    await put("deleted", deleted);
    await put("replaced", replaced);
    await put("same-as-blob", posted);
    await put("small", small);
    const { key } = await post(cluster.node(1), posted);
    // The first half of a large file is enough to find it.
    const onDisks = (bytes: Buffer) =>
      Promise.all(cluster.nodes.map((node) => isOnDisk(node, bytes.subarray(0, bytes.length / 2))));
    const everywhere = [true, true, true];
    await eventually(async () => {
      for (const bytes of [deleted, replaced, posted, small]) expect(await onDisks(bytes)).toEqual(everywhere);
    });

    await put("replaced", kept);
    const countsOf = () => Promise.all(cluster.nodes.map(async ({ copies }) => (await copies.keys()).size));
    await until("each disk has all six blobs", async () => (await countsOf()).every((count) => count === 6));
    for (const name of ["deleted", "same-as-blob", "small"]) {
      const response = await fetch(`${cluster.node(2).url}/files/docs/${name}`, { method: "DELETE" });
      expect(response.status).toBe(204);
    }
    expect(await countsOf()).toEqual([6, 6, 6]);
    await until(
      "only the kept file and the blob are on the disks",
      async () => (await countsOf()).every((count) => count === 2),
      REMOVED_WITHIN_MS,
    );

    for (const bytes of [deleted, replaced]) expect(await onDisks(bytes)).toEqual([false, false, false]);
    for (const bytes of [kept, posted]) expect(await onDisks(bytes)).toEqual(everywhere);
    for (const node of cluster.nodes) {
      expect((await fetchFile(node, key)).bytes.equals(posted)).toBe(true);
      const response = await fetch(`${node.url}/files/docs/replaced`);
      expect(Buffer.from(await response.arrayBuffer()).equals(kept)).toBe(true);
    }
  } finally {
    await cluster.stop();
  }
}, 240_000);
