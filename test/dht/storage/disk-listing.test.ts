import type { Dirent } from "node:fs";
import type { Key } from "../../../src/core/key.ts";
import { keyOfHex } from "../../../src/core/key.ts";
import { FIRST_KEY } from "../../../src/core/key-range.ts";
import { DiskListing } from "../../../src/dht/storage/disk/listing.ts";
import { mergeKeys } from "../../../src/dht/storage/disk/merge-keys.ts";
import type { FileSystem } from "../../../src/dht/storage/fs/file-system.ts";
import { Layout } from "../../../src/dht/storage/fs/layout.ts";
import { Inventory } from "../../../src/dht/storage/inventory.ts";
import { listOf, Steps } from "../../conformance/steps.ts";
import { settle } from "../../support/fakes/manual-clock.ts";
import { isPending, streamOf, stub } from "../../support/fakes/stub.ts";
import { unwired } from "../../support/fakes/unwired.ts";

const REST = "0".repeat(38);
const failure = (code: string) => Object.assign(new Error(code), { code });

/** Folders below `sha1/`, each with its entries or an error. Names of folders have two digits. */
async function listed(folders: Readonly<Record<string, readonly string[] | Error>>) {
  const readdir = async (path: string) => {
    const found = folders[path.replace("/root/sha1/", "")] ?? [];
    if (found instanceof Error) throw found;
    return found.map(
      (name) => ({ name, isFile: () => name.length > 2, isDirectory: () => name.length === 2 }) as Dirent,
    );
  };
  const listing = new DiskListing({ readdir } as unknown as FileSystem, new Layout("/root"));
  const keys: string[] = [];
  try {
    for await (const key of listing.keys(undefined, undefined)) keys.push(key.slice(5, 7));
    return { keys };
  } catch (error) {
    return { keys, error };
  }
}

test("lists what it can read, and then reports the folders that it can't", async () => {
  const { keys, error } = await listed({ "00": [REST], "7f": failure("EIO"), ff: [REST] });
  expect(keys).toEqual(["00", "ff"]);
  expect(error).toMatchObject({ nothingRead: false, message: expect.stringContaining("/root/sha1/7f") });
});

test("a folder of the old layout may vanish with its last blob, but must not be unreadable", async () => {
  expect(await listed({ "00": ["11", REST], "00/11": failure("ENOENT") })).toEqual({ keys: ["00"] });
  expect(await listed({ "00": ["11", REST], "00/11": failure("EIO") })).toMatchObject({
    error: { nothingRead: false },
  });
});

test("nothing is known if no folder can be read", async () => {
  const all = Array.from({ length: 256 }, (_, i) => [i.toString(16).padStart(2, "0"), failure("EIO")]);
  expect(await listed(Object.fromEntries(all))).toMatchObject({ keys: [], error: { nothingRead: true } });
});

test("names 10 unreadable folders at most", async () => {
  const names = Array.from({ length: 11 }, (_, i) => `${10 + i}`);
  const { error } = await listed(Object.fromEntries(names.map((name) => [name, failure("EIO")])));
  const examples = names
    .slice(0, 10)
    .map((name) => `/root/sha1/${name}`)
    .join(", ");
  expect(error).toMatchObject({
    message: `the listing is incomplete: 11 folders are unreadable, for example ${examples}`,
    cause: { code: "EIO" },
  });
});

test("reads only the folders of a range", async () => {
  const readdir = jest.fn().mockResolvedValue([]);
  await listOf(new DiskListing(stub({ readdir }), new Layout("/")).keys(keyOfHex(`1f${REST}`), keyOfHex(`20${REST}`)));
  expect(readdir.mock.calls.map(([path]) => path)).toEqual(["/sha1/1f", "/sha1/20"]);
});

test("a key that is a record and a file is listed once", async () => {
  const keys = (...digits: number[]) => digits.map((digit) => keyOfHex(`0${digit}${REST}`));
  expect(await listOf(mergeKeys(streamOf(...keys(1, 2, 4)), streamOf(...keys(2, 3))))).toEqual(keys(1, 2, 3, 4));
});

test("a listing that ends early closes both of its sources", async () => {
  const steps = new Steps();
  const records = { [Symbol.asyncIterator]: () => ({ next: () => ({ value: "a" }), ...steps.instant("return") }) };
  const files = { [Symbol.asyncIterator]: () => steps.slow({ next: { value: "b" }, return: {} }) };
  const merged = mergeKeys(stub(records), stub(files));
  await merged.next();
  expect(await steps.of(() => merged.return(null))).toBe("return return");
});

describe("the inventory", () => {
  const KEY = keyOfHex(`77${REST}`);
  const EIO = failure("EIO");

  function inventoryOf(...listed: Key[]) {
    const steps = new Steps();
    const inner = {
      keys: () => streamOf(...listed),
      ...steps.slow({
        stat: null,
        get: null,
        delete: true,
        tryReadSmall: null,
        probe: null,
        close: null,
        stage: () => steps.slow({ commit: "stored" }),
      }),
    };
    const inventory = new Inventory({ ...unwired().inventory, inner: stub(inner), ...steps.instant("onChange") });
    return { steps, inventory, store: async () => (await inventory.stage(3)).commit(KEY) };
  }

  test("passes limits on, and waits for the backend", async () => {
    const { steps, inventory, store } = inventoryOf();
    expect(await steps.of(store)).toBe("stage commit onChange");
    expect(await steps.of(() => inventory.probe())).toBe("probe");
    expect(await steps.of(() => inventory.close())).toBe("close");
    await inventory.tryReadSmall(KEY, 5);
    expect(steps.args["stage"]).toEqual([3]);
    expect(steps.args["tryReadSmall"]).toEqual([KEY, 5]);
  });

  test.each([[[]], [[keyOfHex("f".repeat(40))]]])(
    "checks a key that the listing %j lacks before it is ready",
    async (listed) => {
      const { steps, inventory, store } = inventoryOf(...listed);
      await store();
      expect(await steps.of(() => inventory.load())).toBe("stat onChange");
      expect(await steps.of(() => inventory.load())).toBe("");
      expect(inventory.mayBeHere(KEY)).toBe(true);
      expect(inventory.mayBeHere(FIRST_KEY)).toBe(false);
    },
  );

  test("checks a missing key once for all readers, and closes after that", async () => {
    const { steps, inventory } = inventoryOf(KEY);
    await inventory.load();
    steps.answer("stat", () => new Promise(() => undefined));
    expect(await steps.of(() => inventory.get(FIRST_KEY).then(settle))).toBe("get");
    await inventory.get(KEY);
    expect(await isPending(inventory.close())).toBe(true);
  });

  test("has asked the backend when it reports a failed change", async () => {
    const { steps, inventory, store } = inventoryOf();
    steps.answer("commit", EIO).answer("delete", EIO);
    expect(await steps.of(store)).toBe("stage commit stat onChange !EIO");
    expect(await steps.of(() => inventory.delete(KEY, stub({})))).toBe("delete stat onChange !EIO");
  });

  test.each([[[]], [[KEY]]])("takes nothing from an aborted listing of %j", async (listed) => {
    const { inventory } = inventoryOf(...listed);
    await expect(inventory.load(AbortSignal.abort("gone"))).rejects.toBe("gone");
    await settle();
    expect(inventory.ready).toBe(false);
    expect(inventory.count).toBe(0);
  });
});
