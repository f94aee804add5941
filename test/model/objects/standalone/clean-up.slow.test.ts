import { randomBytes } from "node:crypto";
import { cpSync, readdirSync, rmSync, utimesSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { DAY_MS } from "../../../../src/core/limits.ts";
import { AS_OPERATOR, DiskNodes } from "../../../support/processes/disk-nodes.ts";
import { eventually } from "../../../support/processes/processes.ts";
import { TemporaryFolders } from "../../../support/processes/temporary-folder.ts";

const FORCED = "--older-than 0s --up-to 100% --yes";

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

/** A list counts as older by the time that its run takes to begin. Its date makes up for that on a busy machine. */
function gc(flags = FORCED, lines = used): Promise<string> {
  writeFileSync(list, lines.join("\n"));
  const soon = new Date(Date.now() + 50_000);
  utimesSync(list, soon, soon);
  return nodes.run(`gc --keep ${list} ${flags}`);
}

/** Nodes may differ by some milliseconds about the time, so the run right after a mark may be too early. */
function deleteMarked(keys = unused, lines = used): Promise<void> {
  return eventually(async () => {
    await gc(FORCED, lines);
    expect(keys.filter((key) => nodes.holdersOf(key).length > 0)).toEqual([]);
  });
}

async function collectUnused(): Promise<void> {
  await gc();
  await deleteMarked();
}

/** Returns for each blob what a run of a program, with no age limit, does to it. */
async function outcomesOf(keys: readonly string[], { dryRun = false } = {}): Promise<string[]> {
  const cleanUp = await nodes.cask.beginCleanUp({ olderThanMs: 0, upTo: 1 });
  const { kept } = await cleanUp.delete(keys, { dryRun });
  return keys.map((key) => kept.find((blob) => blob.key === key)?.reason ?? "deleted");
}

async function statusOf(path: string, init: RequestInit = {}, node = 0): Promise<number> {
  const response = await fetch(nodes.urls[node] + path, init);
  await response.arrayBuffer();
  return response.status;
}

function statusesOf(key: string): Promise<number[]> {
  return Promise.all(nodes.urls.map((_url, node) => statusOf(`/file/${key}/`, { method: "HEAD" }, node)));
}

describe("on one node", () => {
  beforeEach(() => start(1, { CASK_CACHE_BYTES: "1MiB" }));

  test("the first list marks, and the second deletes, also after a restart", async () => {
    await nodes.cask.bucket("docs").put("report", "an object");
    const shown = await gc("--dry-run");
    expect(shown.match(/^sha1:\w+(?= \d+ marked$)/gm)).toEqual(unused.toSorted());
    expect(shown).toContain("with --yes, this run would fail");

    const said = await gc();
    expect(said).toMatch(/^marked 4 blobs \(1.91 MiB\)\ndeleted 0 blobs .*\na list that is made after \S+ can delete/m);
    expect(nodes.storedKeys()).toHaveLength(7);

    await nodes.stop();
    await nodes.start();
    expect(await gc()).toMatch(/^marked 0 blobs .*\ndeleted 4 blobs \(1.91 MiB\)$/m);
    expect(nodes.storedKeys()).toEqual(expect.arrayContaining(used));
    expect(nodes.storedKeys()).toHaveLength(3);
    expect(await (await nodes.cask.bucket("docs").get("report"))?.text()).toBe("an object");
  });

  test("by default, a blob is due a week after its mark", async () => {
    await gc("--up-to 100% --yes");
    const due = /made after (\S+) can/.exec(await gc("--up-to 100% --yes"))?.[1] ?? "";
    expect((Date.parse(due) - Date.now()) / DAY_MS).toBeCloseTo(7, 2);
    const { kept } = await (await nodes.cask.beginCleanUp({ upTo: 1 })).delete(unused);
    expect((Date.parse(kept[0]?.due ?? "") - Date.now()) / DAY_MS).toBeCloseTo(7, 2);
    expect(nodes.storedKeys()).toHaveLength(6);
  });

  test("a list that was made before the mark deletes nothing, however often it is given", async () => {
    writeFileSync(list, used.join("\n"));
    const again = `gc --keep ${list} ${FORCED}`;
    await nodes.run(again);
    for (const line of [again, again, `${again} --made-at now`]) {
      expect(await nodes.run(line)).toMatch(/^4 blobs .* marked too recently for this list$/m);
    }
    expect(await gc(`${FORCED} --made-at yesterday`)).toContain("deleted 0 blobs");
    expect(nodes.storedKeys()).toHaveLength(6);
  });

  test("a list that names a blob removes its mark, even if it names all blobs", async () => {
    await gc();
    await gc(FORCED, [...used, ...unused]);
    expect(await outcomesOf(unused)).toEqual(["marked", "marked", "marked", "marked"]);
    await outcomesOf([]);
    expect(await outcomesOf(unused)).toEqual(["marked", "marked", "marked", "marked"]);
  });

  test("a list that is refused saves the blobs that it names, and delays no other", async () => {
    const [named = "", other = ""] = unused;
    await gc();
    await expect(gc("--yes", [...used, named])).rejects.toThrow("--up-to");
    expect(await outcomesOf([named, other])).toEqual(["marked", "deleted"]);
  });

  test("so does a list with a line that is no hash, or with a date in the future", async () => {
    const [afterHeading = "", misdated = "", other = ""] = unused;
    await gc();
    await expect(gc(FORCED, ["blob", ...used, afterHeading])).rejects.toThrow("without a heading");
    writeFileSync(list, misdated);
    const tomorrow = new Date(Date.now() + DAY_MS);
    utimesSync(list, tomorrow, tomorrow);
    await expect(nodes.run(`gc --keep ${list} ${FORCED}`)).rejects.toThrow("in the future");
    expect(await outcomesOf([afterHeading, misdated, other])).toEqual(["marked", "marked", "deleted"]);
  });

  test("a list that looks wrong marks nothing", async () => {
    const foreign = ["1", "2", "3"].map((digit) => digit.repeat(40));
    const all = [...used, ...unused];
    await expect(gc(undefined, [])).rejects.toThrow("the list is empty");
    await expect(gc(undefined, [...used, "(2 rows)"])).rejects.toThrow("line 3");
    await expect(gc(undefined, [...used, ...foreign])).rejects.toThrow("has only 2 of the 5 blobs in the list");
    await expect(gc("--yes")).rejects.toThrow(/lacks 66.7% of the blobs and 100% of their bytes.* add --up-to 100%$/);
    await expect(gc("--yes --up-to 50%", all.slice(0, -1))).rejects.toThrow("16.7% of the blobs and 100% of their");
    await expect(gc("--yes --up-to 20%", [...all.slice(1), ...foreign])).rejects.toThrow("cluster lacks 37.5% of the");
    await expect(gc("--older-than 0s")).rejects.toThrow(/lacks 66.7% of the blobs .* agree with --yes/);
    await expect(gc("--older-than 30 --yes")).rejects.toThrow("expected a time with its unit");
    await expect(gc("--up-to 40 --yes")).rejects.toThrow("expected a share");
    await expect(nodes.run(`gc --keep ${list}.missing`)).rejects.toThrow(`can't read ${list}.missing`);
    await expect(nodes.run("gc --keep -")).rejects.toThrow("add --yes or --dry-run");
    const tomorrow = new Date(Date.now() + DAY_MS);
    utimesSync(list, tomorrow, tomorrow);
    await expect(nodes.run(`gc --keep ${list} ${FORCED}`)).rejects.toThrow("in the future");
    expect(await gc("--dry-run", [...all, ...foreign])).toContain(`missing sha1:${foreign[2]}`);
    expect(await outcomesOf(all, { dryRun: true })).toEqual(all.map(() => "marked"));
  });

  test("a program may lack a tenth of the blobs, and loses all marks if its batches together have more", async () => {
    const small = await store(...Array.from({ length: 24 }, (_, i) => `blob ${i}`));
    const run = () => nodes.cask.beginCleanUp({ olderThanMs: 0 });
    expect((await (await run()).delete(small.slice(0, 3))).kept).toHaveLength(3);
    const cleanUp = await run();
    await cleanUp.delete(small.slice(3, 6));
    await expect(cleanUp.delete(small.slice(0, 1))).rejects.toThrow("lacks more than 3 blobs or");
    await expect((await run()).delete(unused.slice(-1))).rejects.toThrow("allow a larger share with up_to");
    expect(await outcomesOf(small.slice(0, 4))).toEqual(["marked", "marked", "marked", "marked"]);
  });

  test("every way in which a client reads a blob removes its mark, but a backup does not", async () => {
    const [cached = "", uncached = "", asked = "", ranged = "", unchanged = "", shared = "", saved = ""] = await store(
      ...["cached", "uncached", "asked", "ranged", "unchanged", "shared", "saved"],
    );
    const read = [cached, uncached, asked, ranged, unchanged, shared];
    await nodes.stop();
    await nodes.start();
    expect(await statusOf(`/file/${cached}/`)).toBe(200);
    await outcomesOf([...read, saved]);
    await nodes.run(`backup ${await folders.make()}`);
    await nodes.run("verify");

    expect(await statusOf(`/file/${cached}/`)).toBe(200);
    expect(await statusOf(`/file/${uncached}/`)).toBe(200);
    expect(await statusOf(`/file/${asked}/`, { method: "HEAD" })).toBe(200);
    expect(await statusOf(`/file/${ranged}/a.txt`, { headers: { range: "bytes=0-1" } })).toBe(206);
    expect(await statusOf(`/file/${unchanged}/`, { headers: { "if-none-match": `"${unchanged}"` } })).toBe(304);
    expect(await statusOf(`/share/${shared}/`)).toBe(200);
    expect(await outcomesOf([...read, saved], { dryRun: true })).toEqual([...read.map(() => "read"), "deleted"]);
    expect(await gc()).toMatch(/WARNING: the list lacks 6 blobs .* that clients have read since the last run/);
  });

  test("the data of an object stays, even if damage makes it look like a blob", async () => {
    await nodes.cask.bucket("docs").put("report", "an object");
    const [data = ""] = nodes.storedKeys().filter((key) => ![...used, ...unused].includes(key));
    for (let run = 0; run < 2; run++) expect(await outcomesOf([data])).toEqual(["object"]);
    nodes.damage(data, -1);
    expect(await outcomesOf([data])).toEqual(["unreadable"]);
    expect(readdirSync(join(root, "node0", "quarantine"))).toHaveLength(1);
  });

  test("only an operator may clean up, and a run goes on after a restart", async () => {
    const post = (path: string, body: object, headers: object = AS_OPERATOR) =>
      fetch(`${nodes.urls[0]}/blobs/clean-up/${path}`, {
        method: "POST",
        headers: { ...headers },
        body: JSON.stringify(body),
      });
    await outcomesOf(unused);
    const begun = await post("", { older_than_ms: 0, up_to: 1 });
    const batch = { ...((await begun.json()) as object), keys: unused };
    expect((await post("", {}, {})).status).toBe(403);
    expect((await post("delete/", batch, {})).status).toBe(403);
    for (const wrong of [{ up_to: 40 }, { older_than_ms: 2 ** 53 - 1 }, { list: "" }]) {
      expect((await post("", wrong)).status).toBe(400);
    }
    for (const wrong of [{ dry_run: "yes" }, { run: "x" }, { list_age_ms: -1 }]) {
      expect((await post("delete/", { ...batch, ...wrong })).status).toBe(400);
    }

    await nodes.stop();
    await nodes.start();
    expect(await (await post("delete/", batch)).json()).toEqual({ deleted: unused, kept: [] });
  });

  test("the backup warns of a large clean-up, but only a blob that was stored again can be lost", async () => {
    const target = await folders.make();
    await nodes.run(`backup ${target}`);
    await collectUnused();
    expect(await nodes.run(`backup ${target}`)).toContain("WARNING: the cluster lacks many objects or blobs");
    expect(await nodes.run("lost")).toBe("no object is lost");

    const [again = ""] = await store("unused 1");
    await nodes.run(`backup ${target} --accept-loss`);
    await nodes.loseWithoutTrace(again);
    expect(await nodes.run(`backup ${target}`)).toContain("WARNING: the cluster can't read 1 blob");
    expect(await nodes.run("lost")).toContain(again);
  });
});

describe("on three nodes with two replicas", () => {
  beforeEach(() => start(3, { CASK_REPLICATION: "2", CASK_WRITE_QUORUM: "2", CASK_CACHE_BYTES: "1MiB" }));

  const withoutReplica = (key: string) => [0, 1, 2].find((node) => !nodes.holdersOf(key).includes(node)) ?? 0;

  test("a use through a node without a replica saves a blob, and a deleted one can be stored again at once", async () => {
    const [collected = "", uploaded = "", asked = ""] = unused;
    await outcomesOf(unused);
    expect(await statusOf("/", { method: "POST", body: "unused 2" }, withoutReplica(uploaded))).toBe(200);
    expect(await statusOf(`/file/${asked}/`, { method: "HEAD" }, withoutReplica(asked))).toBe(200);
    await nodes.stop();
    await nodes.start();
    await eventually(async () =>
      expect(await outcomesOf([collected, uploaded, asked], { dryRun: true })).toEqual(["deleted", "marked", "read"]),
    );
    await deleteMarked([collected], [...used, ...unused.slice(1)]);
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

  test("while a node is down, a clean-up names it, marked blobs are served, and deleted ones get 404", async () => {
    const [collected = "", ...marked] = unused;
    await gc();
    await deleteMarked([collected], [...used, ...marked]);
    await gc();
    await nodes.stop([2]);
    await eventually(() => expect(gc()).rejects.toThrow(`needs all nodes, but ${nodes.urls[2]} is down`));
    for (const key of marked) expect(await statusOf(`/file/${key}/`)).toBe(200);
    await eventually(async () => expect(await statusOf(`/file/${collected}/`)).toBe(404));
  });

  test("an old copy of a disk brings back the blobs that it has, and its marks delete nothing", async () => {
    const holder = nodes.holdersOf(unused[0] as string)[0] as number;
    const ofCopy = unused.filter((key) => nodes.holdersOf(key).includes(holder));
    const disk = join(root, `node${holder}`);
    const copy = await folders.make();
    await gc();
    await nodes.stop([holder]);
    cpSync(disk, copy, { recursive: true });
    await nodes.start();
    await deleteMarked();
    await nodes.stop([holder]);
    rmSync(disk, { recursive: true });
    cpSync(copy, disk, { recursive: true });

    await nodes.start();
    await eventually(async () => void (await gc("--dry-run")));
    expect(await gc()).toContain("deleted 0 blobs");
    await eventually(async () => expect(ofCopy.filter((key) => nodes.holdersOf(key).length < 2)).toEqual([]));
    for (const key of ofCopy) await eventually(async () => expect(await statusesOf(key)).toEqual([200, 200, 200]));
  });
});
