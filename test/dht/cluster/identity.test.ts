import { readFile, rm, writeFile } from "node:fs/promises";
import path from "node:path";
import { Identity } from "../../../src/dht/cluster/identity.ts";
import { StateFile } from "../../../src/dht/storage/fs/state-file.ts";
import { SeededRandom } from "../../support/fakes/seeded-random.ts";
import { unwired } from "../../support/fakes/unwired.ts";
import { TemporaryFolders } from "../../support/processes/temporary-folder.ts";

const folders = new TemporaryFolders();
afterAll(() => folders.removeAll());

let seed = 0;
const load = (stateFolder: string, store: string, configuredUuid?: string) =>
  Identity.load({ ...unwired().identity, stateFolder, store, configuredUuid, random: new SeededRandom(seed++) });

test("creates a UUID once and keeps it", async () => {
  const folder = await folders.make();
  const first = await load(folder, "s1");
  expect(first.uuid).toMatch(/^[0-9a-f-]{36}$/);
  expect(first.incomplete).toBe(false);
  const second = await load(folder, "s1");
  expect(second.uuid).toEqual(first.uuid);
  expect(second.incomplete).toBe(false);
  expect((await load(await folders.make(), "s1")).uuid).not.toBe(first.uuid);
});

test("reads the copy of a damaged node.json that is still JSON", async () => {
  const folder = await folders.make();
  const { uuid } = await load(folder, "s1");
  await writeFile(path.join(folder, "node.json"), "{}");
  expect((await load(folder, "s1")).uuid).toBe(uuid);
});

test("uses and stores a configured UUID", async () => {
  const folder = await folders.make();
  expect((await load(folder, "s1", "node-a")).uuid).toBe("node-a");
  expect((await load(folder, "s1")).uuid).toBe("node-a");
  expect((await load(folder, "s1", "node-b")).uuid).toBe("node-b");
});

test("does not treat a data folder that belonged to another node as a loss of this node's blobs", async () => {
  const folder = await folders.make();
  await load(folder, "s1", "node-a");
  const moved = await load(folder, "s1", "node-b");
  expect(moved.incomplete).toBe(true);
  await moved.markComplete();
  expect((await load(folder, "s1", "node-b")).incomplete).toBe(false);
});

describe("an empty disk under a known UUID", () => {
  test("is detected by the node if its state is stored elsewhere, and keeps it rebuilding across restarts", async () => {
    const folder = await folders.make();
    await load(folder, "s1", "node-a");
    expect((await load(folder, "s2", "node-a")).incomplete).toBe(true);
    expect((await load(folder, "s2", "node-a")).incomplete).toBe(true);
    expect((await load(folder, "s2")).incomplete).toBe(true);
  });

  test("is reported by other members if the state was on that disk, and is stored from then on", async () => {
    const folder = await folders.make();
    await load(folder, "s1", "node-a");
    await rm(path.join(folder, "node.json"));
    const identity = await load(folder, "s2", "node-a");
    expect(identity.incomplete).toBe(false);
    await identity.markIncomplete();
    await identity.markIncomplete();
    expect(identity.incomplete).toBe(true);
    expect((await load(folder, "s2", "node-a")).incomplete).toBe(true);
  });

  test("belongs to a new node if the UUID is new too", async () => {
    const folder = await folders.make();
    await load(folder, "s1", "node-a");
    await rm(path.join(folder, "node.json"));
    expect((await load(folder, "s2")).incomplete).toBe(false);
  });
});

test.each([
  ["truncated", '{"uuid":"node-a","sto'],
  ["empty", ""],
  ["without UUID", '{"store":"s1"}'],
  ["with an invalid UUID", '{"uuid":"../x","store":"s1"}'],
  ["without volume id", '{"uuid":"node-a"}'],
  ["a list", "[]"],
])("rejects a node.json that is %s instead of replacing it", async (_name, text) => {
  const folder = await folders.make();
  const file = path.join(folder, "node.json");
  await writeFile(file, text);
  await expect(load(folder, "s1")).rejects.toMatchObject({
    code: "BAD_ROOT",
    message: expect.stringContaining("node.json"),
  });
  expect(await readFile(file, "utf8")).toBe(text);
});

describe("the saved state", () => {
  const OPTIONS = {
    ...unwired().identity,
    stateFolder: "unused",
    store: "s1",
    configuredUuid: "a",
    random: new SeededRandom(1),
  };
  const KEPT = { uuid: "a", store: "s1", incomplete: false, drainingSinceMs: null };
  afterEach(() => jest.restoreAllMocks());

  function saved(state: object | null) {
    jest.spyOn(StateFile.prototype, "read").mockResolvedValue(state);
    return jest.spyOn(StateFile.prototype, "write").mockResolvedValue();
  }

  test.each([
    [{ store: "s2", isAlone: true }, true],
    [{ store: "s2", isVolatile: true }, true],
    [{ store: "s2", isAlone: true, isVolatile: true }, false],
    [{ configuredUuid: "b", isAlone: true }, false],
  ])("makes a node that starts with %j rebuild: %s", async (options, incomplete) => {
    saved(KEPT);
    expect(await Identity.load({ ...OPTIONS, ...options })).toMatchObject({ incomplete, isNew: false });
  });

  test("has a new UUID before it has a volume", async () => {
    const write = saved(null);
    expect(await Identity.uuidOf(OPTIONS)).toBe("a");
    saved({ ...KEPT, store: null });
    await Identity.uuidOf(OPTIONS);
    await Identity.load(OPTIONS);
    expect(write.mock.calls).toEqual([[{ ...KEPT, store: null }], [KEPT]]);
  });

  test("keeps the time at which a drain began, until it is canceled", async () => {
    const write = saved({ ...KEPT, drainingSinceMs: 5 });
    const identity = await Identity.load(OPTIONS);
    for (const ms of [6, null, 7]) await identity.markDraining(ms);
    expect(write.mock.calls).toEqual([[KEPT], [{ ...KEPT, drainingSinceMs: 7 }]]);
  });

  test("is copied only with the first token of the names", async () => {
    const write = saved(KEPT);
    const identity = await Identity.load(OPTIONS);
    for (const token of ["x", "y"]) await identity.setNamesToken(token);
    expect(write.mock.calls).toEqual([
      [{ ...KEPT, namesToken: "x" }, true],
      [{ ...KEPT, namesToken: "y" }, false],
    ]);
  });

  test("rejects each change that it can't write", async () => {
    const write = saved(null);
    const identity = await Identity.load(OPTIONS);
    write.mockRejectedValue(new Error("full"));
    const changes = [
      () => Identity.uuidOf(OPTIONS),
      () => Identity.load(OPTIONS),
      () => identity.markIncomplete(),
      () => identity.markComplete(),
      () => identity.markDraining(1),
      () => identity.setNamesToken("x"),
    ];
    for (const change of changes) await expect(change()).rejects.toThrow("full");
  });
});
