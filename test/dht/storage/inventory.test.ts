import { rm } from "node:fs/promises";
import { type Key, keyOfBytes } from "../../../src/core/key.ts";
import { WHOLE_RANGE } from "../../../src/core/key-range.ts";
import type { Backend, Generation, Stat } from "../../../src/dht/storage/backend.ts";
import { Inventory } from "../../../src/dht/storage/inventory.ts";
import { MemoryBackend } from "../../../src/dht/storage/memory.ts";
import { backendConformance } from "../../conformance/backend.ts";
import { settle } from "../../support/fakes/manual-clock.ts";
import { SeededRandom } from "../../support/fakes/seeded-random.ts";
import { unwired } from "../../support/fakes/unwired.ts";
import { TemporaryFolders } from "../../support/processes/temporary-folder.ts";
import { openDisk } from "../../support/storage/disk-under-test.ts";
import { KeySum } from "../../support/storage/key-sum.ts";
import { bytesOf, fetchBlob, listKeys, storeBlob } from "../../support/storage/store-blob.ts";
import { systemError } from "../../support/storage/watched-files.ts";

const folders = new TemporaryFolders();
afterAll(() => folders.removeAll());

/**
 * A backend in memory whose responses a test can delay or alter, and whose replicas can change
 * without the wrapper's knowledge.
 */
class LooseMemory extends MemoryBackend {
  statFails = false;
  /** Called between two keys of a listing. */
  betweenKeys: (key: Key) => Promise<void> = async () => undefined;

  override async stat(key: Key): Promise<Stat | null> {
    if (this.statFails) throw systemError("EIO");
    return super.stat(key);
  }

  override async *keys(from?: Key, to?: Key): AsyncGenerator<Key> {
    for await (const key of super.keys(from, to)) {
      yield key;
      await this.betweenKeys(key);
    }
  }

  async damage(key: Key, bytes: Uint8Array): Promise<void> {
    this.write(key, Buffer.from(bytes));
  }

  vanish(key: Key): void {
    this.copies.delete(key);
  }
}

/** Expects that the index and the inner backend have the same keys. */
async function expectRight(inventory: Inventory, inner: Backend): Promise<void> {
  const keys = await listKeys(inner);
  const sum = new KeySum();
  for (const key of keys) sum.add(key);
  expect(inventory.keysIn(WHOLE_RANGE, keys.length + 10)).toEqual(keys);
  expect(inventory.digest(WHOLE_RANGE)).toEqual(sum.digest());
  expect(inventory.count).toBe(keys.length);
}

async function loaded(blobs = 20) {
  const inner = new LooseMemory(new SeededRandom(1));
  const keys: Key[] = [];
  for (let i = 0; i < blobs; i++) keys.push((await storeBlob(inner, Buffer.from(`blob ${i}`))).key);
  const inventory = new Inventory({ ...unwired().inventory, inner });
  await inventory.load();
  return { inner, inventory, keys: keys.sort() };
}

async function seenIn(backend: Backend, key: Key): Promise<Generation> {
  return (await backend.stat(key))?.generation as Generation;
}

// The index is loaded before the change or never, so that both states are tested.
for (const when of ["before", "never"] as const) {
  backendConformance(`inventory over memory, loaded ${when}`, async () => {
    const inner = new LooseMemory(new SeededRandom(1));
    const backend = new Inventory({ ...unwired().inventory, inner });
    if (when === "before") await backend.load();
    return { backend, damage: (key, bytes) => inner.damage(key, bytes) };
  });
}

describe("the key index", () => {
  test("returns unknown until it is loaded, even if it has some keys", async () => {
    const inner = new LooseMemory(new SeededRandom(1));
    await storeBlob(inner, bytesOf(10));
    const inventory = new Inventory({ ...unwired().inventory, inner });
    await storeBlob(inventory, bytesOf(20));
    expect(inventory.ready).toBe(false);
    expect(() => inventory.digest(WHOLE_RANGE)).toThrow(expect.objectContaining({ code: "DONT_KNOW" }));
    expect(() => inventory.keysIn(WHOLE_RANGE, 1)).toThrow(expect.objectContaining({ code: "DONT_KNOW" }));
    await inventory.load();
    expect(inventory.ready).toBe(true);
    await expectRight(inventory, inner);
  });

  test("is updated by every put, delete and quarantine", async () => {
    const { inner, inventory, keys } = await loaded();
    await storeBlob(inventory, bytesOf(10));
    await expectRight(inventory, inner);
    const [one, two, three] = keys as [Key, Key, Key];
    await inventory.delete(one, await seenIn(inner, one));
    await inventory.quarantine(two, await seenIn(inner, two));
    expect(await inventory.delete(three, "another" as Generation)).toBe(false);
    await expectRight(inventory, inner);
    expect(inventory.count).toBe(keys.length - 1);
  });

  test("asks the backend, whatever the index contains", async () => {
    const { inner, inventory, keys } = await loaded();
    inner.vanish(keys[0] as Key);
    expect(await inventory.stat(keys[0] as Key)).toBeNull();
    expect(await listKeys(inventory)).toEqual(keys.slice(1));
  });

  test.each(["get", "stat"] as const)("is corrected by a %s with another result", async (how) => {
    const { inner, inventory, keys } = await loaded();
    inner.vanish(keys[0] as Key);
    const { key: added } = await storeBlob(inner, bytesOf(10));
    for (const key of [keys[0] as Key, added])
      await ((await inventory[how](key)) as { close?(): void } | null)?.close?.();
    await settle();
    await expectRight(inventory, inner);
  });

  test.each([
    ["a status request", (inventory: Inventory, key: Key) => inventory.stat(key)],
    ["a listing", (inventory: Inventory) => inventory.load()],
    ["a delete", (inventory: Inventory, key: Key) => inventory.delete(key, "another" as Generation)],
  ])("records a replica that %s finds missing, until it exists again", async (_, act) => {
    const { inner, inventory, keys } = await loaded(2);
    const key = keys[0] as Key;
    expect(inventory.wasHere(key)).toBe(true);
    expect(inventory.wasHere(keyOfBytes(bytesOf(10)))).toBe(false);
    const kept = (await fetchBlob(inner, key)) as Buffer;
    inner.vanish(key);
    await act(inventory, key);
    await settle();
    expect(inventory.count).toBe(1);
    expect(inventory.wasHere(key)).toBe(true);
    expect(await inventory.stat(key)).toBeNull();
    await settle();
    expect(inventory.wasHere(key)).toBe(true);
    await storeBlob(inventory, kept);
    await inventory.delete(key, await seenIn(inner, key));
    expect(inventory.wasHere(key)).toBe(false);
  });

  test("does not record a replica as missing that it deleted itself, even if the result of that was lost", async () => {
    const { inner, inventory, keys } = await loaded();
    const key = keys[0] as Key;
    inner.delete = async () => {
      inner.vanish(key);
      throw systemError("EIO");
    };
    await expect(inventory.delete(key, await seenIn(inner, key))).rejects.toThrow("EIO");
    expect([inventory.count, inventory.wasHere(key)]).toEqual([keys.length - 1, false]);
  });

  test("is updated by a second listing, and stays usable meanwhile", async () => {
    const { inner, inventory, keys } = await loaded(3_000);
    for (const key of [keys[0], keys[1_500], keys[2_999]]) inner.vanish(key as Key);
    for (let i = 0; i < 5; i++) await storeBlob(inner, bytesOf(10, i));
    const loading = inventory.load();
    expect(inventory.ready).toBe(true);
    await loading;
    await expectRight(inventory, inner);
  });

  test("does not block other operations while it is loaded", async () => {
    const { inner } = await loaded(5_000);
    let turns = 0;
    const inventory = new Inventory({ ...unwired().inventory, inner, pause: async () => turns++ });
    await inventory.load();
    expect(turns).toBe(5);
  });
});

describe("changes while the keys are listed", () => {
  test.each([1, 2, 3, 4, 5, 6, 7, 8])("at random leave a correct index (seed %i)", async (seed) => {
    const random = new SeededRandom(seed);
    const inner = new LooseMemory(random);
    const pool = Array.from({ length: 60 }, (_, i) => Buffer.from(`blob ${i}`));
    const inventory = new Inventory({ ...unwired().inventory, inner });
    for (const bytes of pool) if (random.next() < 0.5) await storeBlob(inner, bytes);
    const act = async () => {
      const bytes = pool[Math.floor(random.next() * pool.length)] as Buffer;
      const generation = await seenIn(inner, keyOfBytes(bytes));
      if (!generation) await storeBlob(inventory, bytes);
      else if (random.next() < 0.5) await inventory.delete(keyOfBytes(bytes), generation);
      else await inventory.quarantine(keyOfBytes(bytes), generation);
    };
    const pending: Promise<void>[] = [];
    for (let round = 0; round < 3; round++) {
      inner.betweenKeys = async () => {
        if (random.next() < 0.7) await act();
        else pending.push(act());
      };
      await inventory.load();
      inner.betweenKeys = async () => undefined;
      await Promise.all(pending);
      await expectRight(inventory, inner);
    }
  });

  test("of one key, in any order, leave the actual state in the index", async () => {
    const { inner, inventory } = await loaded();
    const bytes = bytesOf(100);
    const key = keyOfBytes(bytes);
    for (let round = 0; round < 50; round++) {
      const generation = (await inner.stat(key))?.generation;
      await Promise.all([
        storeBlob(inventory, bytes),
        generation && inventory.delete(key, generation),
        inventory.stat(key),
        storeBlob(inventory, bytes),
        inventory.get(key),
        generation && inventory.quarantine(key, generation),
      ]);
      await settle();
      await expectRight(inventory, inner);
    }
  });

  test("do not affect a correct index if the listing fails", async () => {
    const { inner, inventory, keys } = await loaded();
    const fresh = new Inventory({ ...unwired().inventory, inner });
    inner.betweenKeys = async (key) => {
      if (key === keys[10]) throw systemError("EIO");
    };
    await expect(fresh.load()).rejects.toThrow("EIO");
    expect(fresh.ready).toBe(false);
    await expect(inventory.load()).rejects.toThrow("EIO");
    inner.betweenKeys = async () => undefined;
    await expectRight(inventory, inner);
    await fresh.load();
    await expectRight(fresh, inner);
  });

  test("do not prevent the listing from stopping early and starting again", async () => {
    const { inner } = await loaded();
    const inventory = new Inventory({ ...unwired().inventory, inner });
    const stopping = new AbortController();
    inner.betweenKeys = async () => stopping.abort(new Error("stopped"));
    await expect(inventory.load(stopping.signal)).rejects.toThrow("stopped");
    expect(inventory.ready).toBe(false);
    await settle();
    await inventory.load();
    await expectRight(inventory, inner);
  });
});

describe("after a change with an unknown outcome", () => {
  /**
   * Returns a disk on which the sync of folders fails, so that a put is rejected and its file
   * removed.
   */
  async function failingDisk() {
    const disk = await openDisk(await folders.make());
    const inventory = new Inventory({ ...unwired().inventory, inner: disk.backend });
    await inventory.load();
    return { ...disk, inventory };
  }

  test.each([
    ["can be removed again", false],
    ["remains because it cannot be removed", true],
  ])("the index has the actual state if the put failed and its file %s", async (_, unlinkFails) => {
    const { backend, layout, watched, inventory } = await failingDisk();
    const bytes = bytesOf(10);
    const folder = layout.folder(keyOfBytes(bytes));
    watched.fail = ({ name, path }) =>
      (name === "sync" && path === folder) || (unlinkFails && name === "unlink") ? systemError("EIO") : undefined;
    await expect(storeBlob(inventory, bytes)).rejects.toMatchObject({ code: "STORAGE_FAILED" });
    expect(inventory.uncertainCount).toBe(0);
    expect(inventory.count).toBe(unlinkFails ? 1 : 0);
    await expectRight(inventory, backend);
    await inventory.close();
  });

  test("the index has the actual state if the delete failed after the file was removed", async () => {
    const { backend, watched, inventory } = await failingDisk();
    const { key } = await storeBlob(inventory, bytesOf(10));
    const generation = await seenIn(backend, key);
    watched.fail = ({ name }) => (name === "sync" ? systemError("EIO") : undefined);
    await expect(inventory.delete(key, generation)).rejects.toMatchObject({ code: "STORAGE_FAILED" });
    expect(inventory.count).toBe(0);
    await expectRight(inventory, backend);
    await inventory.close();
  });

  test("the replica does not count if its state cannot be determined, and is checked later", async () => {
    const { inner, inventory, keys } = await loaded();
    const key = keys[3] as Key;
    inner.statFails = true;
    expect(await inventory.delete(key, "another" as Generation)).toBe(false);
    expect(inventory.uncertainCount).toBe(1);
    expect(inventory.keysIn(WHOLE_RANGE, 100)).toEqual(keys.filter((each) => each !== key));
    await inventory.load(); // it is listed, but perhaps from before the change
    expect(inventory.uncertainCount).toBe(1);
    inner.statFails = false;
    await inventory.load();
    expect(inventory.uncertainCount).toBe(0);
    await expectRight(inventory, inner);
  });

  test("the replica is also checked when it is read", async () => {
    const { inner, inventory, keys } = await loaded();
    const key = keys[3] as Key;
    inner.statFails = true;
    await inventory.delete(key, "another" as Generation);
    inner.statFails = false;
    await (await inventory.get(key))?.close();
    await settle();
    expect(inventory.uncertainCount).toBe(0);
    await expectRight(inventory, inner);
  });

  test("the index does not become empty if the folders are missing", async () => {
    const { backend, layout, inventory } = await failingDisk();
    const { key } = await storeBlob(inventory, bytesOf(10));
    await rm(layout.blobs, { recursive: true });
    await expect(inventory.load()).rejects.toMatchObject({ code: "STORAGE_FAILED" });
    expect(inventory.count).toBe(1);
    await expect(backend.stat(key)).rejects.toMatchObject({ code: "STORAGE_FAILED" });
    await inventory.close();
  });
});

test("tells a watcher the size of each stored replica, and of each that is deleted or has vanished", async () => {
  const { inner, inventory, keys } = await loaded(1);
  const watcher = jest.fn();
  inventory.watch(watcher);
  const { key } = await storeBlob(inventory, bytesOf(70));
  await inventory.delete(key, await seenIn(inventory, key));
  inner.vanish(keys[0] as Key);
  await inventory.load();
  expect(watcher.mock.calls).toEqual([
    [key, 70],
    [key, null],
    [keys[0], null],
  ]);
});
