import { existsSync } from "node:fs";
import { mkdir, readdir, readFile, rm, writeFile } from "node:fs/promises";
import path from "node:path";
import { type KnownCluster, KnownMembers } from "../../../src/dht/cluster/known-members.ts";
import type { KnownMember } from "../../../src/dht/cluster/membership.ts";
import { StateFile } from "../../../src/dht/storage/fs/state-file.ts";
import { TemporaryFolders } from "../../support/processes/temporary-folder.ts";

const folders = new TemporaryFolders();
afterAll(() => folders.removeAll());

describe("a state file", () => {
  const setUp = async () => {
    const folder = await folders.make();
    return { folder, file: new StateFile(folder, "state.json"), name: path.join(folder, "state.json") };
  };

  test("is null before the first write, and afterwards holds the last value, also for the next process", async () => {
    const { folder, file } = await setUp();
    expect(await file.read()).toBeNull();
    await file.write({ a: 1 });
    await file.write({ a: 2 });
    expect(await file.read()).toEqual({ a: 2 });
    expect(await new StateFile(folder, "state.json").read()).toEqual({ a: 2 });
    expect(await readdir(folder)).toEqual(["state.json", "state.json.copy"]);
  });

  test.each([
    ["an object", { a: 1 }, '{"format":1,"a":1}', '{"format":2,"a":1}'],
    ["a list", ["a"], '["format 1","a"]', '["format 2","a"]'],
  ])("with %s has a format, may lack it, and is rejected if it has a later one", async (_, value, now, later) => {
    const { file, name } = await setUp();
    await file.write(value);
    expect(JSON.parse(await readFile(name, "utf8"))).toEqual(JSON.parse(now));
    expect(await file.read()).toEqual(value);
    await writeFile(name, JSON.stringify(value));
    expect(await file.read()).toEqual(value);
    await writeFile(name, later);
    const message = expect.stringMatching(/state\.json was written by a newer version of cask \(format 2/);
    await expect(file.read()).rejects.toMatchObject({ code: "BAD_ROOT", message });
  });

  test("does not create its folder, which may be that of a detached drive", async () => {
    const missing = path.join(await folders.make(), "missing");
    await expect(new StateFile(missing, "state.json").write({})).rejects.toMatchObject({ code: "STORAGE_FAILED" });
    expect(existsSync(missing)).toBe(false);
  });

  test("holds the last of many concurrent writes", async () => {
    const { file } = await setUp();
    await Promise.all(Array.from({ length: 20 }, (_, i) => file.write({ i })));
    expect(await file.read()).toEqual({ i: 19 });
  });

  test("has its old content after a crash between write and rename, and can be written again", async () => {
    const { file, name } = await setUp();
    await file.write({ whole: true });
    await writeFile(`${name}.new`, '{"whole":fal'); // what a crash during a write leaves
    expect(await file.read()).toEqual({ whole: true });
    await file.write({ whole: "again" });
    expect(await file.read()).toEqual({ whole: "again" });
  });

  test("keeps its old content if a write fails, reports the failure, and can be written again", async () => {
    const { file, name } = await setUp();
    await file.write({ a: 1 });
    await mkdir(`${name}.new`); // blocks the creation of the new file
    await expect(file.write({ a: 2 })).rejects.toMatchObject({ code: "STORAGE_FAILED" });
    expect(await file.read()).toEqual({ a: 1 });
    await rm(`${name}.new`, { recursive: true });
    await file.write({ a: 3 });
    expect(await file.read()).toEqual({ a: 3 });
  });

  test.each(["", '{"a":', "null", "5", '"text"', "\0\0\0\0"])(
    "is rejected by name if it is damaged (%p)",
    async (text) => {
      const { file, name, folder } = await setUp();
      await mkdir(folder, { recursive: true });
      await writeFile(name, text);
      await expect(file.read()).rejects.toMatchObject({ code: "BAD_ROOT", message: expect.stringContaining(name) });
      expect(await readFile(name, "utf8")).toBe(text);
    },
  );

  test("is rejected, and not treated as missing, if it cannot be read", async () => {
    const { file, name } = await setUp();
    await mkdir(name, { recursive: true });
    await expect(file.read()).rejects.toMatchObject({ code: "BAD_ROOT", message: expect.stringContaining(name) });
  });
});

describe("the list of known members", () => {
  const member = (uuid: string): KnownMember => ({
    uuid,
    baseUrl: `http://${uuid}:8080`,
    store: `store of ${uuid}`,
    points: 128,
    zone: "",
    replication: 2,
    leastReplicas: 1,
  });
  const cluster = (...members: KnownMember[]): KnownCluster => ({ members, forgotten: [], leastReplicas: 2 });

  test("is empty at first and survives a restart", async () => {
    const folder = await folders.make();
    expect(await new KnownMembers(folder).load()).toEqual({ members: [], forgotten: [], leastReplicas: null });
    await new KnownMembers(folder).save(cluster(member("b"), member("a")));
    expect(await new KnownMembers(folder).load()).toEqual(cluster(member("a"), member("b")));
    await new KnownMembers(folder).save({ ...cluster(), forgotten: ["c", "b"] });
    expect(await new KnownMembers(folder).load()).toEqual({ ...cluster(), forgotten: ["c", "b"] });
  });

  test("keeps what members report about their access keys", async () => {
    const folder = await folders.make();
    const content = cluster({ ...member("a"), accessKeys: "xy" });
    await new KnownMembers(folder).save(content);
    expect(await new KnownMembers(folder).load()).toEqual(content);
  });

  test("is written only after a change, or again after a failed write", async () => {
    const folder = await folders.make();
    const known = new KnownMembers(folder);
    const file = path.join(folder, "members.json");
    await mkdir(`${file}.new`);
    await expect(known.save(cluster(member("a")))).rejects.toMatchObject({ code: "STORAGE_FAILED" });
    await rm(`${file}.new`, { recursive: true });
    await known.save(cluster(member("a")));
    expect(await known.load()).toEqual(cluster(member("a")));
    await rm(file);
    await known.save(cluster(member("a")));
    expect(existsSync(file)).toBe(false);
    await known.save(cluster(member("a"), member("b")));
    expect(await known.load()).toEqual(cluster(member("a"), member("b")));
    await rm(file);
    await known.save(cluster(member("a"), member("b"))); // it was loaded, so it is on disk
    expect(existsSync(file)).toBe(false);
  });

  test("is read from files of older versions", async () => {
    const folder = await folders.make();
    const { leastReplicas: _, ...without } = member("a");
    await writeFile(path.join(folder, "members.json"), JSON.stringify({ members: [without] }));
    const { members, leastReplicas } = await new KnownMembers(folder).load();
    expect(members).toEqual([{ ...without, leastReplicas: 2 }]);
    expect(leastReplicas).toBeNull();
  });

  test("is read from its copy if damage has left valid JSON, but not for a later format", async () => {
    const folder = await folders.make();
    const known = { members: [], forgotten: ["a"], leastReplicas: 2 };
    await new KnownMembers(folder).save(known);
    await writeFile(path.join(folder, "members.json"), JSON.stringify({ nembers: [] }));
    expect(await new KnownMembers(folder).load()).toEqual(known);
    await writeFile(path.join(folder, "members.json"), JSON.stringify({ format: 2 }));
    await expect(new KnownMembers(folder).load()).rejects.toMatchObject({ code: "BAD_ROOT" });
  });

  test.each([
    ["no list", {}],
    ["a list of other values", { members: ["a"] }],
    ["null", { members: [null] }],
    ["no base URL", { members: [{ ...member("a"), baseUrl: "x" }] }],
    ["no UUID", { members: [{ ...member("a"), uuid: "../a" }] }],
    ["a removed member without a valid UUID", { members: [], forgotten: [7] }],
    ["no list of removed members", { members: [], forgotten: {} }],
    ["an invalid number of replicas", { members: [], leastReplicas: "two" }],
    ["an invalid number of virtual nodes", { members: [{ ...member("a"), points: 0 }] }],
  ])("is rejected with a clear message if it has %s", async (_name, content) => {
    const folder = await folders.make();
    await writeFile(path.join(folder, "members.json"), JSON.stringify(content));
    await expect(new KnownMembers(folder).load()).rejects.toMatchObject({
      code: "BAD_ROOT",
      message: expect.stringContaining("members.json is invalid"),
    });
  });
});
