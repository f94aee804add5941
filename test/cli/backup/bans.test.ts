import { changeName, writeChanges } from "../../../src/cli/backup/changes/change-file.ts";
import { writeLines } from "../../../src/cli/backup/line-file.ts";
import { FORMAT, snapshotName, snapshotPath } from "../../../src/cli/backup/snapshot.ts";
import { readCatalog } from "../../../src/cli/backup/snapshots/catalog.ts";
import { candidatesFor } from "../../../src/cli/backup/snapshots/find-snapshot.ts";
import { BackedUpSite } from "../../support/backup/erasing.ts";
import { MemoryTarget } from "../../support/backup/memory-target.ts";

let server: BackedUpSite;
let banned: string;
let other: string;
let beforeBanMs: number;

/** The banned blob is in the snapshot or in a blob list. */
async function setUp({ isInSnapshot = true } = {}) {
  server = await new BackedUpSite(new MemoryTarget()).start();
  for (const name of ["a", "b", "z"]) await server.site.put(`docs/${name}`);
  other = await server.store("an attachment");
  if (!isInSnapshot) await server.round();
  banned = await server.store("illegal");
  beforeBanMs = await server.round();
  await server.ban(banned);
  await server.round();
}

afterEach(() => server.site.stop());

test.each([true, false])("the newest state bans a blob again (in the snapshot: %s)", async (isInSnapshot) => {
  await setUp({ isInSnapshot });
  await server.site.put("docs/m");
  await server.round();

  expect(Object.keys(await server.recover())).toEqual(["docs/a", "docs/b", "docs/m", "docs/z"]);
  expect(await server.statusOf(banned)).toBe(410);
  expect(await server.statusOf(other)).toBe(200);
  expect(await server.site.restore()).not.toHaveProperty("banned");
});

test("a later snapshot has the ban too", async () => {
  await setUp();
  const { snapshot } = await server.site.backUp();
  await server.site.renew();
  expect(await server.site.restore({ snapshot })).toMatchObject({ banned: 1, problems: 0 });
  expect(await server.statusOf(banned)).toBe(410);
});

test("an earlier state brings the blob back, and then only --replace lets a later one delete it", async () => {
  await setUp();
  await server.recover(beforeBanMs);
  expect(await server.statusOf(banned)).toBe(200);

  expect(await server.site.restore()).toMatchObject({ problems: 1 });
  expect(server.site.notes.at(-1)).toContain(`cask rm ${banned}`);
  expect(await server.statusOf(banned)).toBe(200);
  expect(await server.site.restore({ replace: true })).toMatchObject({ banned: 1, problems: 0 });
  expect(await server.statusOf(banned)).toBe(410);
});

test("a lifted ban does not return, from the newest state or into the cluster that has lifted it", async () => {
  await setUp();
  const whileBannedMs = server.calendar.nowMs;
  server.calendar.nowMs += 1_000;
  await server.lift(banned);
  await server.store("illegal");
  await server.round();

  expect(await server.site.restore({ atMs: whileBannedMs, replace: true })).toMatchObject({ problems: 0 });
  expect(await server.statusOf(banned)).toBe(200);
  await server.recover();
  expect(await server.statusOf(banned)).toBe(200);
});

test("neither a dry run nor the restore of a bucket bans anything", async () => {
  await setUp();
  await server.site.renew();
  const planned: string[] = [];
  await server.site.restore({ onPlanned: async (what) => void planned.push(what) });
  await server.site.restore({ place: "docs/" });
  expect(planned).toContain(`the ban of ${banned}`);
  expect(await server.statusOf(banned)).toBe(404);
});

test.each([true, false])(
  "a restore by hash needs a state before the ban (in the snapshot: %s)",
  async (isInSnapshot) => {
    await setUp({ isInSnapshot });
    const refusal = `the backup has a ban of ${banned}`;
    await server.site.renew();
    await expect(server.site.restore({ place: banned })).rejects.toThrow(refusal);
    await expect(server.site.restore({ place: banned, atMs: server.calendar.nowMs })).rejects.toThrow(refusal);
    expect(await server.statusOf(banned)).toBe(404);

    await server.site.restore({ place: other });
    await server.site.restore({ place: banned, atMs: beforeBanMs });
    expect(await server.statusOf(other)).toBe(200);
    expect(await server.statusOf(banned)).toBe(200);
  },
);

test("a restore by hash heeds the ban in a later snapshot, unless it names an earlier one", async () => {
  server = await new BackedUpSite(new MemoryTarget()).start();
  const hash = await server.store("illegal");
  const { snapshot } = await server.site.backUp();
  await server.ban(hash);
  server.calendar.nowMs += 1_000;
  await server.site.backUp();
  await server.site.renew();
  await expect(server.site.restore({ place: hash })).rejects.toThrow("has a ban");
  await server.site.restore({ place: hash, snapshot });
  expect(await server.statusOf(hash)).toBe(200);
});

test("an empty snapshot is not skipped if its change files have a ban", async () => {
  const target = new MemoryTarget();
  server = await new BackedUpSite(target).start();
  const name = snapshotName(1_000);
  await writeLines(target, snapshotPath(name), { format: FORMAT }, []);
  async function* lines() {
    yield { kind: "ban", ban: "a".repeat(40) } as const;
  }
  await writeChanges(target, { snapshot: name, name: changeName(2_000, "00") }, { parent: null }, lines());
  expect(await candidatesFor(target, await readCatalog(target), { wanted: "" })).toMatchObject([{ isEmpty: false }]);
});
