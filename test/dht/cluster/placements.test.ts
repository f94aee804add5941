import { readFile, writeFile } from "node:fs/promises";
import path from "node:path";
import { keyOfHex } from "../../../src/core/key.ts";
import { Placements } from "../../../src/dht/cluster/placements.ts";
import { idOf, makeTables, type PlacementTable, parseTable } from "../../../src/dht/placement/table.ts";
import { systemFiles } from "../../../src/dht/storage/fs/file-system.ts";
import { TemporaryFolders } from "../../support/processes/temporary-folder.ts";

const KEY = keyOfHex("5".repeat(40));
const folders = new TemporaryFolders();
afterAll(() => folders.removeAll());

const nodesOf = (count: number) => Array.from({ length: count }, (_, i) => ({ uuid: `n${i}`, points: 16 }));
const first = makeTables(null, { nodes: nodesOf(4), copies: 3 }).next;
const tableOf = (version: number, copies = 3): PlacementTable => ({ ...first, version, copies });

test("a table is on disk before it is used, and is used again after a restart", async () => {
  const folder = await folders.make();
  let finish = () => undefined as unknown;
  const renamed = new Promise((resolve) => {
    finish = () => resolve(undefined);
  });
  const rename: typeof systemFiles.rename = async (...names) => {
    await renamed;
    await systemFiles.rename(...names);
  };
  const placements = await Placements.load(folder, true, { ...systemFiles, rename });
  const adopted = placements.adopt(tableOf(1));
  await new Promise((resolve) => setTimeout(resolve, 50));
  expect(placements.reported).toBe("0");
  finish();
  expect(await adopted).toBe(true);
  expect(placements.reported).toBe(idOf(tableOf(1)));
  expect((await Placements.load(folder, true)).reported).toBe(idOf(tableOf(1)));
});

test("a table that can't be saved is not used", async () => {
  const rename = () => Promise.reject(new Error("no space left"));
  const placements = await Placements.load(await folders.make(), true, { ...systemFiles, rename });
  await expect(placements.adopt(tableOf(1))).rejects.toMatchObject({ code: "STORAGE_FAILED" });
  expect(placements.table).toBeNull();
});

test("a damaged file prevents the start, and the error names it", async () => {
  const folder = await folders.make();
  for (const text of ['{"version":1}', JSON.stringify({ ...tableOf(1), partitions: [[9]] }), "{"]) {
    await writeFile(path.join(folder, "placement.json"), text);
    const error = { code: "BAD_ROOT", message: expect.stringContaining("placement.json") };
    await expect(Placements.load(folder, true)).rejects.toMatchObject(error);
  }
});

test("the copy of a damaged file is read, also if the file is still JSON", async () => {
  const folder = await folders.make();
  await (await Placements.load(folder, true)).adopt(tableOf(1));
  await writeFile(path.join(folder, "placement.json"), "{}");
  expect((await Placements.load(folder, true)).reported).toBe(idOf(tableOf(1)));
});

test("a table of a later format is refused, and one without a format is not", () => {
  expect(parseTable({ ...tableOf(1), format: 1 })).toEqual(parseTable(tableOf(1)));
  expect(() => parseTable({ ...tableOf(1), format: 2 })).toThrow("has format 2: it needs a newer version of cask");
});

test("the later of two tables wins in any order, also if both arrive at the same time", async () => {
  const [a, b] = [tableOf(2, 1), tableOf(2, 2)].sort((x, y) => (idOf(x) < idOf(y) ? -1 : 1)) as [
    typeof first,
    typeof first,
  ];
  for (const order of [
    [a, b],
    [b, a],
    [tableOf(1), b, a],
    [b, tableOf(1)],
  ]) {
    const folder = await folders.make();
    const placements = await Placements.load(folder, true);
    await Promise.all(order.map((table) => placements.adopt(table)));
    expect(placements.reported).toBe(idOf(b));
    expect(JSON.parse(await readFile(path.join(folder, "placement.json"), "utf8"))).toEqual({ format: 1, ...b });
  }
});

test("with the ring, no table is used, and the placement is that of the ring", async () => {
  const placements = await Placements.load(await folders.make(), false);
  expect(await placements.adopt(tableOf(1))).toBe(false);
  expect(placements.reported).toBe("");
  expect(placements.of(nodesOf(4))).toEqual(new Placements().of(nodesOf(4)));
});

test("nodes of the table come first, without those that are down; then all others", async () => {
  const placements = await Placements.load(await folders.make(), true);
  const ring = placements.of(nodesOf(6));
  await placements.adopt(tableOf(1));
  const owners = first.partitions[0x555]?.map((i) => `n${i}`) as string[];
  const all = placements.of(nodesOf(6));
  expect(all.digest).not.toBe(ring.digest);
  expect(all.placement.order(KEY).slice(0, 3)).toEqual(owners);
  expect([...all.placement.order(KEY)].sort()).toEqual(nodesOf(6).map(({ uuid }) => uuid));
  const rest = nodesOf(6).filter(({ uuid }) => uuid !== owners[0]);
  expect(placements.of(rest).placement.order(KEY).slice(0, 2)).toEqual(owners.slice(1));
  expect(placements.of(rest).placement.order(KEY)).toHaveLength(5);
});

test("keeps the placements for four sets of nodes, until a later table is used", async () => {
  const placements = await Placements.load(await folders.make(), true);
  await placements.adopt(tableOf(1));
  const of = (count: number) => placements.of(nodesOf(count)).placement;
  const [one, two, , , five] = [1, 2, 3, 4, 5].map(of);
  expect(of(2) === two).toBe(true);
  expect(of(1) === one).toBe(false);
  await placements.adopt(tableOf(2));
  expect(of(5) === five).toBe(false);
});
