import { randomBytes } from "node:crypto";
import { cpSync, readdirSync, rmSync, utimesSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { AS_OPERATOR, DiskNodes } from "../../../support/processes/disk-nodes.ts";
import { eventually } from "../../../support/processes/processes.ts";
import { TemporaryFolders } from "../../../support/processes/temporary-folder.ts";

/** Nodes note times in tenths of a second, and a cutoff lies earlier by the duration of its request. */
const AGEING_MS = 300;

const folders = new TemporaryFolders();
let nodes: DiskNodes;
let root: string;
let list: string;
let used: string[];
let unused: string[];
afterEach(async () => {
  await nodes.stop();
  await folders.removeAll();
});

async function start(count: number, settings = {}): Promise<void> {
  root = await folders.make();
  nodes = await DiskNodes.start(root, count, settings);
  list = join(await folders.make(), "used.txt");
  used = await store("used 1", "used 2");
  unused = await store("unused 1", "unused 2", "", randomBytes(2_000_000));
}

async function store(...contents: (string | Buffer)[]): Promise<string[]> {
  return (await Promise.all(contents.map((content) => nodes.cask.store(content)))).map(({ key }) => key);
}

async function gc(flags = "--older-than 0s --yes", lines = used): Promise<string> {
  await sleep(AGEING_MS);
  writeFileSync(list, lines.join("\n"));
  return nodes.run(`gc --keep ${list} ${flags}`);
}

/** On a busy machine, a run may take the blobs for recent ones. */
function collectUnused(): Promise<void> {
  return eventually(async () => {
    await gc();
    expect(unused.filter((key) => nodes.holdersOf(key).length > 0)).toEqual([]);
  });
}

async function statusesOf(key: string): Promise<number[]> {
  return Promise.all(nodes.urls.map(async (url) => (await fetch(`${url}/file/${key}/`, { method: "HEAD" })).status));
}

describe("on one node", () => {
  beforeEach(() => start(1));

  test("a dry run prints the unused blobs, and a run deletes only those", async () => {
    await nodes.cask.bucket("docs").put("report", "an object");
    await eventually(async () =>
      expect(await gc("--older-than 0s --dry-run")).toMatch(/^unused: 4 blobs \(1.91 MiB\)$/m),
    );
    const shown = await gc("--older-than 0s --dry-run");
    expect(shown.match(/^sha1:\w+/gm)).toEqual(unused.toSorted());
    expect(nodes.storedKeys()).toHaveLength(7);

    expect(await gc()).toMatch(/^in the list: 2 blobs .*\ndeleted 4 blobs \(1.91 MiB\)$/s);
    expect(nodes.storedKeys()).toEqual(expect.arrayContaining(used));
    expect(nodes.storedKeys()).toHaveLength(3);
    expect(await (await nodes.cask.bucket("docs").get("report"))?.text()).toBe("an object");
  });

  test("nothing is deleted without a sound list, an agreement, and nodes that know the recent uploads", async () => {
    const foreign = ["1", "2", "3"].map((digit) => digit.repeat(40));
    await expect(gc(undefined, [])).rejects.toThrow("the list is empty");
    await expect(gc(undefined, [...used, "(2 rows)"])).rejects.toThrow("line 3");
    await expect(gc(undefined, [...used, ...foreign])).rejects.toThrow("has only 2 of the 5 blobs in the list");
    await eventually(() => expect(gc("--older-than 0s")).rejects.toThrow("agree with --yes"));
    await expect(gc("--older-than 30 --yes")).rejects.toThrow("expected a time with its unit");
    await expect(gc("--yes")).rejects.toThrow(
      /was started .* ago, .* Try again in (1 hour|59 minutes), with a new list$/,
    );
    await expect(nodes.run(`gc --keep ${list}.missing`)).rejects.toThrow(`can't read ${list}.missing`);
    await expect(nodes.run("gc --keep -")).rejects.toThrow("add --yes or --dry-run");
    expect(nodes.storedKeys()).toHaveLength(6);
  });

  test("the age limit counts back from when the list was written", async () => {
    await collectUnused();
    await sleep(1_000);
    const [before] = await store("shortly before the export");
    const writtenAt = new Date();
    const [later] = await store("after the export");
    await sleep(1_000 + AGEING_MS);
    utimesSync(list, writtenAt, writtenAt);
    const olderThan = `${Date.now() - writtenAt.getTime() - AGEING_MS}ms`;
    const said = await nodes.run(`gc --keep ${list} --older-than ${olderThan} --yes`).catch(String);
    // On a busy machine, the limit may reach back before the start of the node.
    expect(said).toMatch(/too new to delete: 2 blobs|was started/);
    expect(nodes.storedKeys()).toEqual(expect.arrayContaining([before, later]));
  });

  test("the data of an object stays, even if damage makes it look like a blob", async () => {
    await nodes.cask.bucket("docs").put("report", "an object");
    const [data = ""] = nodes.storedKeys().filter((key) => ![...used, ...unused].includes(key));
    const cleanUp = await nodes.cask.beginCleanUp({ olderThanMs: 0 });
    expect(await cleanUp.delete([data])).toEqual({ deleted: [], kept: [{ key: data, reason: "object" }] });
    nodes.damage(data, -1);
    expect(await cleanUp.delete([data])).toEqual({ deleted: [], kept: [{ key: data, reason: "unreadable" }] });
    expect(readdirSync(join(root, "node0", "quarantine"))).toHaveLength(1);
  });

  test("only an operator may clean up, and a run ends when a node restarts", async () => {
    const post = (path: string, body: object, headers = {}) =>
      fetch(nodes.urls[0] + path, { method: "POST", headers, body: JSON.stringify(body) });
    const begun = await post("/blobs/clean-up/", { older_than_ms: 0 }, AS_OPERATOR);
    const batch = { ...((await begun.json()) as object), keys: unused };
    expect((await post("/blobs/clean-up/", { older_than_ms: 0 })).status).toBe(403);
    expect((await post("/blobs/clean-up/delete/", batch)).status).toBe(403);
    expect((await post("/blobs/clean-up/delete/", { ...batch, dry_run: "yes" }, AS_OPERATOR)).status).toBe(400);
    expect((await post("/blobs/clean-up/delete/", { ...batch, run: "x" }, AS_OPERATOR)).status).toBe(400);

    await nodes.stop();
    await nodes.start();
    expect(await (await post("/blobs/clean-up/delete/", batch, AS_OPERATOR)).text()).toContain("has restarted");
    expect(nodes.storedKeys()).toHaveLength(6);
  });

  test("the backup takes a clean-up for no loss, but reports the loss of a blob that was stored again", async () => {
    const target = await folders.make();
    await nodes.run(`backup ${target}`);
    await collectUnused();
    for (let i = 0; i < 2; i++)
      expect(await nodes.run(`backup ${target}`)).toMatch(/^\S+ saved 0 files and 2 blobs;.*$/);
    expect(await nodes.run("lost")).toBe("no object is lost");

    const [again = ""] = await store("unused 1");
    await nodes.run(`backup ${target}`);
    await nodes.loseWithoutTrace(again);
    expect(await nodes.run(`backup ${target}`)).toContain("WARNING: the cluster can't read 1 blob");
    expect(await nodes.run("lost")).toContain(again);
  });
});

describe("on three nodes", () => {
  beforeEach(() => start(3, { CASK_WRITE_QUORUM: "2", CASK_CACHE_BYTES: "1MiB" }));

  test("a blob that is uploaded again during a run stays, and a collected one can be stored again at once", async () => {
    const [collected = "", uploaded = ""] = unused;
    expect(await statusesOf(collected)).toEqual([200, 200, 200]);
    await eventually(async () => {
      await sleep(AGEING_MS);
      const cleanUp = await nodes.cask.beginCleanUp({ olderThanMs: 0 });
      await fetch(`${nodes.urls[2]}/`, { method: "POST", body: "unused 2" });
      const result = await cleanUp.delete([collected, uploaded]);
      expect(result).toEqual({ deleted: [collected], kept: [{ key: uploaded, reason: "recent" }] });
    });
    expect(await statusesOf(collected)).toEqual([404, 404, 404]);
    await store("unused 1");
    expect(await statusesOf(collected)).toEqual([200, 200, 200]);
  });

  test("the loss of a blob that was stored again is reported, although a node that was down has its tombstone", async () => {
    const target = await folders.make();
    await collectUnused();
    await nodes.stop([2]);
    const [again = ""] = await store("unused 1");
    await nodes.run(`backup ${target}`);
    await nodes.loseWithoutTrace(again);
    await eventually(async () => expect(await nodes.run(`backup ${target}`)).toContain("can't read 1 blob"));
  });

  test("a clean-up names a node that is down", async () => {
    await nodes.stop([2]);
    await eventually(() => expect(gc()).rejects.toThrow(`needs all nodes, but ${nodes.urls[2]} is down`));
    expect(nodes.storedKeys()).toHaveLength(6);
  });

  test("an old copy of a disk loses the collected blobs, but not one that was stored again", async () => {
    const disk = join(root, "node2");
    const copy = await folders.make();
    await nodes.stop([2]);
    cpSync(disk, copy, { recursive: true });
    await nodes.start();
    await collectUnused();
    await nodes.stop([2]);
    rmSync(disk, { recursive: true });
    cpSync(copy, disk, { recursive: true });
    const again = await store("unused 1");

    await nodes.start();
    await nodes.run(`backup ${await folders.make()}`); // its listing sees the old replicas
    await eventually(async () => expect(nodes.storedKeys()).toEqual([...used, ...again].sort()));
    expect(nodes.holdersOf(again[0] as string)).toEqual([0, 1, 2]);
    expect(await statusesOf(unused[1] as string)).toEqual([404, 404, 404]);
  });
});
