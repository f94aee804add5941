import { keyOfBytes } from "../../src/core/key.ts";
import type { FileSystem } from "../../src/dht/storage/fs/file-system.ts";
import { Inventory } from "../../src/dht/storage/inventory.ts";
import { backendConformance } from "../conformance/backend.ts";
import { SeededRandom } from "../support/fakes/seeded-random.ts";
import { unwired } from "../support/fakes/unwired.ts";
import { simDiskConformance } from "../support/sim/disk-conformance.ts";
import { withoutSyncs } from "../support/sim/left-out-syncs.ts";
import { SimDisk } from "../support/sim/sim-disk.ts";
import { simError } from "../support/sim/sim-errors.ts";
import { openSimRoot, SIM_LAYOUT } from "../support/sim/sim-root.ts";
import { bytesOf, fetchBlob, storeBlob } from "../support/storage/store-blob.ts";

simDiskConformance("disk, simulated");

backendConformance("inventory over disk, simulated", async () => {
  const disk = new SimDisk();
  const backend = new Inventory({
    ...unwired().inventory,
    inner: await openSimRoot(disk, { random: new SeededRandom(1) }),
  });
  await backend.load();
  return { backend, damage: async (key, bytes) => disk.put(SIM_LAYOUT.blob(key), bytes) };
});

describe("a committed blob on a disk without syncs", () => {
  const bytes = bytesOf(5_000);
  const key = keyOfBytes(bytes);

  /** Returns what power cuts directly after the acknowledgement leave of the blob. */
  async function leftOver(through: (files: FileSystem) => FileSystem): Promise<Set<string>> {
    const disk = new SimDisk();
    await openSimRoot(disk, { random: new SeededRandom(1) });
    const synced = disk.crash(new SeededRandom(0));
    const backend = await openSimRoot(synced, { random: new SeededRandom(1), through });
    await storeBlob(backend, bytes);
    const left = new Set<string>();
    for (let seed = 0; seed < 60; seed++) {
      const after = synced.crash(new SeededRandom(seed));
      const found = await fetchBlob(await openSimRoot(after, { random: new SeededRandom(1) }), key);
      left.add(found === null ? "lost" : found.equals(bytes) ? "whole" : "torn");
    }
    return left;
  }

  test.each([
    ["is truncated or intact if only its file was not synced", (what: string) => what === "file", ["torn", "whole"]],
    ["is lost or intact if only its folder was not synced", (what: string) => what === "folder", ["lost", "whole"]],
    ["is intact if everything was synced", () => false, ["whole"]],
  ] as const)("%s", async (_, isLeftOut, expected) => {
    expect([...(await leftOver(withoutSyncs(isLeftOut)))].sort()).toEqual(expected);
  });
});

describe("the backend on a faulty disk", () => {
  test("rejects a blob while the disk is full, and stores it when there is space again", async () => {
    const disk = new SimDisk();
    const backend = await openSimRoot(disk, { random: new SeededRandom(1) });
    disk.freeBytes = 1_000;
    await expect(storeBlob(backend, bytesOf(5_000))).rejects.toMatchObject({ code: "NO_SPACE" });
    disk.freeBytes = 10_000;
    expect((await storeBlob(backend, bytesOf(5_000))).outcome).toBe("stored");
    expect(disk.namesIn(SIM_LAYOUT.stage)).toEqual([]);
  });

  test("reports a disk that became read-only or unreadable", async () => {
    const disk = new SimDisk();
    const backend = await openSimRoot(disk, { random: new SeededRandom(1) });
    const { key } = await storeBlob(backend, bytesOf(5_000));
    disk.beforeCall = ({ name, path }) => (name === "rename" ? simError("EROFS", name, path) : undefined);
    await expect(storeBlob(backend, bytesOf(100))).rejects.toMatchObject({ code: "STORAGE_FAILED" });
    disk.beforeCall = ({ name, path }) => (name === "read" ? simError("EIO", name, path) : undefined);
    await expect(fetchBlob(backend, key)).rejects.toMatchObject({ code: "STORAGE_FAILED" });
  });

  test("cannot open a folder that is in use, but can do so after the other process died", async () => {
    const disk = new SimDisk();
    const process = disk.start();
    await openSimRoot(disk, { random: new SeededRandom(1), process });
    await expect(openSimRoot(disk, { random: new SeededRandom(1) })).rejects.toMatchObject({ code: "ROOT_IN_USE" });
    process.kill();
    await openSimRoot(disk, { random: new SeededRandom(1) });
  });
});
