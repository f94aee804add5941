import { mkdirSync, readdirSync, readFileSync, symlinkSync, writeFileSync } from "node:fs";
import { Readable } from "node:stream";
import { setTimeout as sleep } from "node:timers/promises";
import { Terminal } from "../../../src/cli/commands/terminal.ts";
import { type StartedNode, startNode } from "../../../src/server/node/start-node.ts";
import { printedBy } from "../../support/processes/printed.ts";
import { TemporaryFolders } from "../../support/processes/temporary-folder.ts";

const folders = new TemporaryFolders();
let node: StartedNode;
let root: string;
beforeAll(async () => {
  node = await startNode({ CASK_S3_API_PORT: "0" });
  root = await folders.make();
  mkdirSync(`${root}/trip/day`, { recursive: true });
  for (const [name, text] of Object.entries({ map: "map", "day/ü#?": "first", empty: "" })) {
    writeFileSync(`${root}/trip/${name}`, text);
  }
});
afterAll(() => Promise.all([node.stop(), folders.removeAll()]));
afterEach(() => jest.restoreAllMocks());

async function cask(line: string): Promise<string[]> {
  return (await printedBy(node.url, line.replaceAll("ROOT", root))).map((text) => text.replaceAll(root, "ROOT"));
}
const namesIn = async (place: string) => (await cask(`ls ${place}`)).map((line) => line.split(" ").at(-1));
const store = (path: string, body = "") => fetch(`${node.url}/files/${path}`, { method: "PUT", body });

test("makes a bucket that clients of S3 find", async () => {
  expect(await cask("mb one one/")).toEqual(["made the bucket one", "the bucket one already exists"]);
  expect((await fetch(`${node.s3Url}/one`)).status).toBe(200);
});

test("stores and fetches a folder with one bar, and names a new bucket once", async () => {
  const advance = jest.fn();
  const bar = jest.spyOn(Terminal.prototype, "progress").mockImplementation((_name, _total, work) => work(advance));
  expect(await cask("put ROOT/trip/ photos/a/")).toEqual([
    "photos/a/trip/  stored 3 objects with 8 bytes",
    "made the new bucket photos",
  ]);
  expect(bar.mock.calls).toEqual([["photos/a/trip/", 8, expect.any(Function)]]);
  expect(advance.mock.lastCall).toEqual([8]);
  expect(await cask("put ROOT/trip/day/. ROOT/trip/map photos/b/")).toHaveLength(2);
  expect(await namesIn("photos/b/")).toEqual(["b/map", "b/ü#?"]);
  expect(await cask("get photos/a/trip/ ROOT/copy")).toEqual(["photos/a/trip/  fetched 3 objects with 8 bytes"]);
  expect(readFileSync(`${root}/copy/trip/day/ü#?`, "utf8")).toBe("first");
  expect(await cask("--json get photos/a/trip/day/ ROOT/copy")).toEqual(['{"file":"ROOT/copy/day/ü#?","size":5}']);
});

test("follows a link to a file, but not to a folder", async () => {
  mkdirSync(`${root}/links`);
  symlinkSync(`${root}/trip/map`, `${root}/links/file`);
  symlinkSync(`${root}/links`, `${root}/links/circle`);
  const lines = await cask("put ROOT/links links/");
  expect([lines[0], lines.at(-1)]).toEqual([expect.stringContaining("left out ROOT/links/circle"), "exit 1"]);
  expect(await namesIn("links")).toEqual(["links/file"]);
});

test("fetches nothing to a place outside of the folder", async () => {
  for (const name of ["a/b/../../x", "a/b//y", "a/b/c/", "a/b/"]) await store(`unsafe/${encodeURIComponent(name)}`);
  expect((await cask("get unsafe/a/b/ ROOT/safe/in")).filter((line) => /^(left out|exit 1)/.test(line))).toHaveLength(
    3,
  );
  expect(readdirSync(`${root}/safe`, { recursive: true })).toEqual(["in", "in/b", "in/b/c"]);
});

test("deletes a folder only after a yes, and restores it", async () => {
  for (const name of ["a/1", "a/b/2", "ab"]) await store(`old/${name}`, "x");
  const asked = jest.spyOn(process.stderr, "write").mockReturnValue(true);
  const answer = (text: string, isTTY = true) =>
    jest.spyOn(process, "stdin", "get").mockReturnValue(Object.assign(Readable.from([text]), { isTTY }) as never);
  answer("y\n", false);
  await expect(cask("rm -r old/a")).rejects.toThrow("--yes");
  for (const text of ["", "\n", "no way\n"]) {
    answer(text);
    await expect(cask("rm -r old/a")).rejects.toThrow("nothing was deleted");
  }
  expect(asked).toHaveBeenCalledWith("delete 2 objects with 2 bytes in old/a/? [y/N] ");
  answer("y\n");
  expect(await cask("rm -r old/a")).toEqual([
    "old/a/  deleted 2 objects with 2 bytes",
    expect.stringMatching(/^cask undelete old\/a\/ --since \S+ --until \S+ restores them$/),
  ]);
  expect(await namesIn("old")).toEqual(["ab"]);
  await cask("rm -r --yes old");
  expect(await cask("undelete old/a/")).toEqual(["old/a/  restored 2 objects with 2 bytes"]);
  expect(await namesIn("old")).toEqual(["a/1", "a/b/2"]);
});

test("advises a command that undoes only this deletion", async () => {
  for (const name of ["site/page", "site/withdrawn"]) await store(`web/${name}`, "x");
  await cask("rm web/site/withdrawn");
  await sleep(5); // the times have milliseconds
  const advice = (await cask("rm -r --yes web/site")).at(-1) as string;
  await store("web/site/later", "x");
  const command = advice.replace(/^cask | restores them$/g, "");
  // Without its end, the period also has the upload, like one that an application makes during the deletion.
  await cask(command.replace(/ --until .*/, ""));
  expect(await namesIn("web")).toEqual(["site/later", "site/page"]);
  await sleep(5);
  await cask("rm web/site/page");
  await expect(cask(command)).rejects.toThrow("no deleted objects that can be restored from that time");
});

test("restores the last content of what was deleted since a time, also if it was stored after that", async () => {
  await store("late/d/edited", "old");
  const since = new Date().toISOString();
  for (const name of ["edited", "fresh"]) await store(`late/d/${name}`, "new");
  await cask("rm -r --yes late/d");
  await cask(`undelete late/d/ --since ${since}`);
  for (const name of ["edited", "fresh"])
    expect(await (await fetch(`${node.url}/files/late/d/${name}`)).text()).toBe("new");
});

test.each([
  ["put ROOT/trip photos/trip", "add a slash"],
  ["put ROOT/trip ROOT/trip/ photos/", "two paths are named trip"],
  ["put ROOT/trip UPPER/", "the bucket needs a name"],
  ["get photos/none/", "photos/none/ has no objects"],
  ["get photos/ -", "is a folder"],
  ["rm photos/a/", "-r deletes a folder"],
  ["rm -r photos/none", "has no objects"],
  ["undelete photos/none/", "has no deleted objects"],
  ["rm -r --yes /", "names no bucket"],
  ["mb UPPER", "the bucket needs a name"],
])("refuses cask %s", async (line, message) => {
  await expect(cask(line)).rejects.toThrow(message);
});

test("says what it can't write, and that a port is that of S3", async () => {
  await store("blocked/a", "a");
  await expect(cask("get blocked/ ROOT/trip/map")).rejects.toThrow("cannot write");
  await expect(cask(`--node ${node.s3Url} ls`)).rejects.toThrow("is the port of an S3 API");
});
