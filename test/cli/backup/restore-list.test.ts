import { rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { Readable } from "node:stream";
import { contentPath } from "../../../src/cli/backup/contents.ts";
import { snapshotPath } from "../../../src/cli/backup/snapshot.ts";
import { FolderTarget } from "../../../src/cli/backup/targets/folder-target.ts";
import { keyOfBytes } from "../../../src/core/key.ts";
import { BackedUpSite } from "../../support/backup/erasing.ts";
import { printedBy } from "../../support/processes/printed.ts";
import { TemporaryFolders } from "../../support/processes/temporary-folder.ts";

const UNKNOWN = keyOfBytes(Buffer.from("never stored"));

const folders = new TemporaryFolders();
let server: BackedUpSite;
let target: string;
let inSnapshot: string;
let inList: string;
let unlisted: string;

beforeEach(async () => {
  target = await folders.make();
  server = await new BackedUpSite(new FolderTarget(target)).start();
  await server.site.put("docs/a");
  inSnapshot = await server.store("in a snapshot");
  unlisted = await server.store("not wanted");
  await server.round();
  inList = await server.store("in a blob list");
  await server.round();
});
afterEach(async () => {
  jest.restoreAllMocks();
  await server.site.stop();
});
afterAll(() => folders.removeAll());

const run = (args: string) => printedBy(server.site.url, `restore ${target} ${args}`, { CASK_TOKEN: "secret-of-boss" });

async function restoreList(hashes: readonly string[], ...options: string[]): Promise<string[]> {
  const list = join(await folders.make(), "used.txt");
  writeFileSync(list, hashes.join("\n"));
  return run(["--list", list, ...options].join(" "));
}

test("restores the listed blobs from snapshots and blob lists of any cluster, and nothing else", async () => {
  await server.site.renew();
  const ofSuccessor = await server.store("of the next cluster");
  await server.site.backUp();
  await server.site.renew();

  expect(await restoreList([inSnapshot, inList, ofSuccessor])).toEqual(["restored 3, 0 were there already"]);
  expect(await (await server.site.cask.fetch(inSnapshot))?.text()).toBe("in a snapshot");
  expect(await (await server.site.cask.fetch(inList))?.text()).toBe("in a blob list");
  expect(await server.statusOf(ofSuccessor)).toBe(200);
  expect(await server.statusOf(unlisted)).toBe(404);
  expect(await server.site.cask.buckets()).toEqual([]);
});

test("skips what the cluster has, even if the backup lacks it", async () => {
  const unsaved = await server.store("not saved yet");
  expect(await restoreList([inSnapshot, unsaved])).toEqual(["restored 0, 2 were there already"]);
});

test("names the hashes that the backup lacks, restores the rest, and fails", async () => {
  await server.site.renew();
  expect(await restoreList([UNKNOWN, inList])).toEqual([
    `not in the backup: ${UNKNOWN}`,
    "restored 1, 0 were there already\nNOT restored, because the backup lacks them: 1 (see above)",
    "exit 1",
  ]);
  expect(await server.statusOf(inList)).toBe(200);
});

test("names a blob whose content is gone from the target, and fails", async () => {
  await server.site.renew();
  rmSync(join(target, contentPath(inSnapshot.slice("sha1:".length))));
  expect(await restoreList([inSnapshot, inList])).toEqual([
    expect.stringContaining(`PROBLEM: ${inSnapshot}`),
    "restored 1, 0 were there already\nNOT restored: 1 (see above)",
    "exit 1",
  ]);
});

test("goes on to earlier snapshots after a damaged one", async () => {
  const { snapshot } = await server.site.backUp();
  writeFileSync(join(target, snapshotPath(snapshot)), "garbage");
  await server.site.renew();
  expect(await restoreList([inSnapshot, inList])).toEqual([
    expect.stringContaining(`${snapshotPath(snapshot)} is damaged`),
    "restored 2, 0 were there already",
  ]);
});

test.each(["the cluster", "the backup"])("leaves out a blob that %s bans", async (where) => {
  await server.ban(inSnapshot);
  if (where === "the backup") await server.round().then(() => server.site.renew());
  expect(await restoreList([inSnapshot])).toEqual([
    `left out ${inSnapshot}, because ${where} has a ban of it`,
    expect.stringMatching(/^restored 0, 0 were there already\nleft out 1 blob that an operator has deleted/),
  ]);
  expect(await server.statusOf(inSnapshot)).toBe(where === "the backup" ? 404 : 410);
});

test("a dry run prints the plan, and stores nothing", async () => {
  await server.site.renew();
  expect(await restoreList([inList], "--dry-run")).toEqual([
    `would restore ${inList}`,
    "would restore 1, 0 were there already",
  ]);
  expect(await server.statusOf(inList)).toBe(404);
});

test("reads the list from the standard input", async () => {
  await server.site.renew();
  const input = Readable.from([Buffer.from(`${inList.slice("sha1:".length).toUpperCase()}\r\n`)]);
  jest.spyOn(process, "stdin", "get").mockReturnValue(input as typeof process.stdin);
  expect(await run("--list -")).toEqual(["restored 1, 0 were there already"]);
});

test("refuses an empty list, one with other text, and a target without snapshots", async () => {
  await server.site.renew();
  await expect(restoreList([])).rejects.toThrow("nothing was restored, because the list is empty");
  await expect(restoreList([inList, "ERROR: timeout"])).rejects.toThrow(/^nothing was restored, because line 2 of /);
  expect(await server.statusOf(inList)).toBe(404);
  target = await folders.make();
  await expect(restoreList([inList])).rejects.toThrow("has no snapshots");
});
