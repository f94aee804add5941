import { hash } from "node:crypto";
import { writeFile } from "node:fs/promises";
import { join } from "node:path";
import { checkBackup } from "../../../src/cli/backup/check.ts";
import { contentPath } from "../../../src/cli/backup/contents.ts";
import { SavedContent } from "../../../src/cli/backup/exporting/saved-content.ts";
import { writeLines } from "../../../src/cli/backup/line-file.ts";
import { hasData, type Line, type SavedObject } from "../../../src/cli/backup/lines.ts";
import { readBeginning, readSnapshot, snapshotPath } from "../../../src/cli/backup/snapshot.ts";
import { listBackup } from "../../../src/cli/backup/snapshots/list.ts";
import { listOf } from "../../conformance/steps.ts";
import { MemoryTarget } from "../../support/backup/memory-target.ts";
import { Calendar, DAY_MS, Site } from "../../support/backup/site.ts";
import { TWINS } from "../../support/backup/twins.ts";
import { stub } from "../../support/fakes/stub.ts";
import { TemporaryFolders } from "../../support/processes/temporary-folder.ts";

const [GOOD, BAD] = TWINS;
const folders = new TemporaryFolders();
let target: MemoryTarget;
let calendar: Calendar;
let site: Site;

beforeEach(async () => {
  target = new MemoryTarget();
  calendar = new Calendar();
  site = await new Site(target, calendar).renew();
});
afterEach(() => site.stop());
afterAll(() => folders.removeAll());

const put = (name: string, bytes: Buffer) => site.cask.bucket("docs").put(name, bytes);

async function twinAt(name: string): Promise<string> {
  const response = await site.cask.bucket("docs").get(name);
  const bytes = Buffer.from((await response?.arrayBuffer()) ?? new ArrayBuffer(0));
  return ["good", "bad"][TWINS.findIndex((twin) => twin.equals(bytes))] ?? "neither";
}

/** Makes the snapshot that 0.10 would: all twins share the content of the first one, under their SHA-1. */
async function backUpBySha1(): Promise<string> {
  const { snapshot } = await site.backUp();
  const header = await readBeginning(target, snapshot);
  const bySha1 = (line: Line): Line => (hasData(line) ? { ...line, contents: [[line.file.sha1, GOOD.length]] } : line);
  const lines = (await listOf(readSnapshot(target, snapshot))).map(bySha1);
  await writeLines(target, snapshotPath(snapshot), { ...header, format: 2 }, lines);
  for (const twin of TWINS) target.files.delete(contentPath(hash("sha256", twin)));
  target.files.set(contentPath(hash("sha1", GOOD)), GOOD);
  calendar.nowMs += DAY_MS;
  return snapshot;
}

async function restoredTwins(): Promise<string[]> {
  await site.renew();
  expect(await site.restore()).toMatchObject({ problems: 0 });
  return [await twinAt("a"), await twinAt("b")];
}

test("objects with one SHA-1 come back with their own bytes, and equal ones are sent once", async () => {
  await Promise.all([put("a", GOOD), put("b", BAD), put("c", GOOD)]);
  expect(await site.backUp("1d")).toMatchObject({ files: 3, sent: 2 });
  expect(await checkBackup({ target, bytesPerSecond: 1e12, onProblem: jest.fn() })).toMatchObject({ problems: 0 });
  expect(await restoredTwins()).toEqual(["good", "bad"]);
  expect(await site.restore()).toMatchObject({ restored: 0, unchanged: 3 });
  expect(await site.backUp()).toMatchObject({ sent: 0 });
});

test("a restore does not take a twin from the same millisecond for the saved object", async () => {
  await put("a", GOOD);
  await site.backUp();
  await put("a", BAD);
  expect(await site.restore()).toMatchObject({ unchanged: 0, newer: 1 });
  expect(await site.restore({ replace: true })).toMatchObject({ restored: 1 });
  expect(await twinAt("a")).toBe("good");
});

describe("a backup that names objects by SHA-1", () => {
  test("is continued without sending them again, and a later twin gets its own content", async () => {
    await put("a", GOOD);
    await backUpBySha1();
    await put("b", BAD);
    expect(await site.backUp("1d")).toMatchObject({ sent: 1 });
    expect(await restoredTwins()).toEqual(["good", "bad"]);
  });

  test("gets the right bytes for the twins that it has confused", async () => {
    await Promise.all([put("a", GOOD), put("b", BAD)]);
    await backUpBySha1();
    await site.backUp();
    expect(await restoredTwins()).toEqual(["good", "bad"]);
  });

  test("is recognized as the origin of the cluster that was restored from it", async () => {
    await put("a", GOOD);
    const origin = await backUpBySha1();
    await site.renew();
    await site.restore();
    expect(await site.restore()).toMatchObject({ restored: 0, unchanged: 1 });
    await site.backUp();
    const made = (await listBackup(target)).at(-1);
    expect(made).toMatchObject({ origin });
    expect(made).not.toHaveProperty("diverged");
  });
});

test.each(["sha1", "sha256"])("an export does not take a twin on disk for an object saved by %s", async (algorithm) => {
  const name = hash(algorithm, GOOD);
  target.files.set(contentPath(name), GOOD);
  const saved = stub<SavedObject>({ kind: "current", file: {}, contents: [[name, GOOD.length]] });
  const content = new SavedContent(stub({ target, rate: { take: async () => undefined } }), saved);
  const file = join(await folders.make(), "a");
  for (const twin of TWINS) {
    await writeFile(file, twin);
    expect(await content.isIn(file, twin.length)).toBe(twin === GOOD);
  }
});
