import { gunzipSync, gzipSync } from "node:zlib";
import type { StatusOfAll } from "../../../src/api/schemas/status.ts";
import type { Saved } from "../../../src/cli/backup/lines.ts";
import { removeOld } from "../../../src/cli/backup/pruning/keep.ts";
import { listSnapshots, snapshotName, snapshotPath, writeSnapshot } from "../../../src/cli/backup/snapshot.ts";
import { compare, Totals } from "../../../src/cli/backup/snapshots/comparison.ts";
import { parseKeep } from "../../../src/config/backup-setting.ts";
import { CaskError, ignoring } from "../../../src/core/errors.ts";
import { MemoryTarget } from "../../support/backup/memory-target.ts";
import { Calendar, DAY_MS, HOUR_MS, Site } from "../../support/backup/site.ts";
import { streamOf, stub } from "../../support/fakes/stub.ts";

let target: MemoryTarget;
let calendar: Calendar;
const sites: Site[] = [];
beforeEach(() => {
  target = new MemoryTarget();
  calendar = new Calendar();
});
afterEach(() => Promise.all(sites.splice(0).map((site) => site.stop())));

async function siteWith(...places: string[]): Promise<Site> {
  const site = await new Site(target, calendar).renew();
  sites.push(site);
  for (const place of places) await site.put(place);
  return site;
}

/** Returns the names of the new snapshots. */
async function nights(site: Site, count: number, keep: string | null = "1d"): Promise<string[]> {
  const names = [];
  for (let i = 0; i < count; i++) {
    calendar.nowMs += DAY_MS;
    names.push((await site.backUp(keep)).snapshot);
  }
  return names;
}

async function firstChoice(site: Site): Promise<string> {
  const question = await site.restore().catch(String);
  return /--snapshot (\S+)/.exec(String(question))?.[1] ?? "nothing was offered";
}

const placesIn = async (site: Site) => Object.keys(await site.files());

test("snapshots stay for two days, whatever the rules say", async () => {
  const site = await siteWith("docs/a");
  const names = [];
  for (const hours of [0, 1, 46, 1]) {
    calendar.nowMs += hours * HOUR_MS;
    names.push((await site.backUp("1h")).snapshot);
  }
  expect(await listSnapshots(target)).toEqual(names.slice(1));
  expect(site.notes).toEqual(["memory has no snapshots yet: this is the first one"]);
});

test("after a loss, all earlier snapshots stay until a person agrees, and the dashboard says so", async () => {
  const site = await siteWith("docs/a", "docs/b", "docs/c");
  const notices = async () => JSON.stringify((await site.cask.requests.json<StatusOfAll>("/status/?notices")).notices);
  const before = await nights(site, 2);
  for (const name of ["a", "b"]) await site.delete(`docs/${name}`);
  for (const name of ["d", "e", "f"]) await site.put(`logs/${name}`);
  const after = await nights(site, 4);
  expect(await listSnapshots(target)).toEqual([...before, after[0], ...after.slice(2)]);
  expect(site.notes.at(-2)).toContain(`lacks many objects or blobs of the snapshot ${before[1]}, or`);
  expect(await notices()).toContain("--accept-loss");
  await expect(site.restore()).rejects.toThrow(
    `Choose:\n  --snapshot ${before[1]}  3 objects, 18 bytes, from this cluster: before the loss, with 2 of the missing\n  --snapshot ${after[3]}  4 objects`,
  );
  expect(await site.backUp("1d", { acceptsLoss: true })).toMatchObject({ shrunk: false });
  const later = await nights(site, 3);
  expect(await listSnapshots(target)).toEqual(later.slice(1));
  expect(await notices()).not.toContain("--accept-loss");
});

test("rotating keys are no loss", async () => {
  const site = await siteWith("wal/0");
  const names = [];
  for (let day = 0; day < 4; day++) {
    await site.put(`wal/${day + 1}`);
    await site.delete(`wal/${day}`);
    names.push(...(await nights(site, 1)));
  }
  expect(await listSnapshots(target)).toEqual(names.slice(2));
  expect((await site.restore()).snapshot).toBe(names[3]);
});

test("a second loss keeps what was stored since the first one", async () => {
  const site = await siteWith("docs/a");
  await nights(site, 1);
  await site.delete("docs/a");
  await site.put("logs/a");
  const [, beforeSecondLoss] = await nights(site, 2);
  await site.delete("logs/a");
  await site.put("more/a");
  await nights(site, 4);
  expect(await listSnapshots(target)).toContain(beforeSecondLoss);
});

test("a restore into an older state replaces outdated objects, and later writes only with --replace", async () => {
  const older = await siteWith("docs/outdated", "docs/rewritten", "docs/deleted-since", "docs/not-saved");
  calendar.nowMs += HOUR_MS;
  const newer = await siteWith();
  for (const name of ["outdated", "rewritten", "deleted-since", "missing"]) await newer.put(`docs/${name}`, "saved");
  const { snapshot } = await newer.backUp();
  calendar.nowMs += HOUR_MS;
  await older.put("docs/rewritten", "written since");
  await older.delete("docs/deleted-since");

  const restored = {
    "docs/outdated": "saved",
    "docs/missing": "saved",
    "docs/deleted-since": "saved",
    "docs/not-saved": "docs/not-saved",
  };
  await older.restore({ snapshot });
  expect(await older.files()).toEqual({ ...restored, "docs/rewritten": "written since" });
  await older.restore({ snapshot, replace: true });
  expect(await older.files()).toEqual({ ...restored, "docs/rewritten": "saved" });
});

test("after a restore, removals go on, but the snapshots around the loss stay", async () => {
  const site = await siteWith("docs/a");
  const [good] = await nights(site, 1);
  await site.delete("docs/a");
  const [empty] = await nights(site, 1);
  expect(await site.restore()).toMatchObject({ snapshot: good, restored: 1 });
  const later = await nights(site, 4);
  expect(await listSnapshots(target)).toEqual([good, empty, ...later.slice(2)]);
});

test("new nodes restore the last snapshot with files, also after a second total loss", async () => {
  const site = await siteWith("docs/a");
  for (const added of ["docs/b", "docs/c"]) {
    const [, good] = await nights(site, 2);
    const places = await placesIn(site);
    await site.renew();
    await nights(site, 3);
    expect(await site.restore()).toMatchObject({ snapshot: good, problems: 0 });
    expect(await placesIn(site)).toEqual(places);
    await site.put(added);
  }
  expect(site.notes).toContain("skipped later snapshots without objects; --snapshot names one");
});

test.each(["files", "disks"])("a backup during a restore after lost %s does not hide the rest", async (what) => {
  const places = ["docs/a1", "docs/a2", "docs/b"];
  const site = await siteWith(...places);
  const [good] = await nights(site, 1);
  if (what === "disks") await site.renew();
  else for (const place of places) await site.delete(place);
  await nights(site, 1);
  await site.restore({ place: "docs/a" });
  await nights(site, 4);
  await expect(site.restore()).rejects.toThrow(`--snapshot ${good}`);
  await site.restore({ snapshot: good });
  expect(await site.backUp()).toMatchObject({ shrunk: false });
});

test("a cluster with the same names and other contents does not continue the first one", async () => {
  const a = await siteWith("docs/a");
  const b = await siteWith();
  await b.put("docs/a", "a test");
  const [ofA] = await nights(a, 1);
  await nights(b, 1);
  await a.renew();
  await expect(a.restore()).rejects.toThrow(`--snapshot ${ofA}`);
});

test("new nodes with a backup of their own can choose among all clusters", async () => {
  const a = await siteWith("docs/a");
  const b = await siteWith("tests/b");
  const [ofA] = await nights(a, 1);
  await b.backUp("1d", { acceptsLoss: true });
  await (await a.renew()).put("docs/new");
  await nights(a, 1);
  await expect(a.restore()).rejects.toThrow(`--snapshot ${ofA}`);
});

test("a cluster that shrinks in small steps keeps its larger snapshots, and a restore offers the fullest", async () => {
  const places = [..."abcdefgh"].map((name) => `docs/${name}`);
  const site = await siteWith(...places);
  const [good] = await nights(site, 1);
  for (const count of [3, 2]) {
    for (const place of places.splice(0, count)) await site.delete(place);
    await nights(site, 1);
  }
  await nights(site, 3);
  expect(await listSnapshots(target)).toContain(good);
  await expect(site.restore()).rejects.toThrow(`Choose:\n  --snapshot ${good}  8 objects`);
  await site.backUp("1d", { acceptsLoss: true });
  expect(await listSnapshots(target)).not.toContain(good);
});

test.each([{ steps: [4, 5] }, { steps: [4, 6] }, { steps: [1, 8] }, { steps: [3, 3, 3] }])(
  "the first choice undoes deletions of $steps of ten objects, a week later",
  async ({ steps }) => {
    const places = [..."abcdefghij"].map((name) => `docs/${name}`);
    const site = await siteWith(...places);
    const left = [...places];
    for (const count of steps) {
      await nights(site, 1);
      for (const place of left.splice(0, count)) await site.delete(place);
    }
    await nights(site, 7);
    expect(await (await site.cask.requests.send("/metrics"))?.text()).toContain("\ncask_backup_shrunk 1\n");
    await site.restore({ snapshot: await firstChoice(site) });
    expect(await placesIn(site)).toEqual(places);
  },
);

test("the first choice has the last versions of the missing objects, even if an older state has more objects", async () => {
  const site = await siteWith("docs/a", "docs/b", "docs/c", "docs/draft");
  await nights(site, 1);
  await site.delete("docs/draft");
  for (const name of "ab") await site.put(`docs/${name}`, "edited");
  const [edited] = await nights(site, 1);
  for (const name of "ab") await site.put(`docs/${name}`, "");
  await nights(site, 1);
  expect(await firstChoice(site)).toBe(edited);
});

test("the first choice undoes a loss in a bucket that rotates its keys", async () => {
  const site = await siteWith();
  let places: string[] = [];
  for (const [day, count] of [5, 6, 5, 5, 5, 5, 5].entries()) {
    for (const place of places) await site.delete(place);
    places = Array.from({ length: count }, (_, i) => `dumps/${day}-${i}`);
    for (const place of places) await site.put(place);
    await nights(site, 1, "30d");
  }
  for (const place of places.slice(1)) await site.delete(place);
  await nights(site, 1, "30d");
  await site.restore({ snapshot: await firstChoice(site) });
  expect(await placesIn(site)).toEqual(places);
});

test.each([
  { deleted: ["abc", "de"], isKept: true },
  { deleted: ["a", "b"], isKept: false },
])("pruning before an upgrade's first snapshot keeps only a loss: $deleted", async ({ deleted, isKept }) => {
  const site = await siteWith(...[..."abcdefgh"].map((name) => `docs/${name}`));
  const [full = ""] = await nights(site, 1);
  for (const names of deleted) {
    for (const name of names) await site.delete(`docs/${name}`);
    await nights(site, 1, null);
  }
  // Earlier releases did not record a loss in small steps, but looked for it when they pruned.
  for (const path of (await listSnapshots(target)).map(snapshotPath)) {
    const withoutLoss = (line: string) =>
      JSON.stringify({ ...JSON.parse(line), buckets: undefined, shrunk: undefined, previous: undefined });
    target.files.set(path, gzipSync(String(gunzipSync(target.files.get(path) as Buffer)).replace(/.*/, withoutLoss)));
  }
  await removeOld(target, parseKeep("1d")).catch(ignoring("PRECONDITION_FAILED"));
  await nights(site, 3);
  expect((await listSnapshots(target)).includes(full)).toBe(isKept);
});

test("a bucket that shrinks in small steps is a loss, even while another one grows", async () => {
  const site = await siteWith(...[..."abcde"].map((name) => `docs/${name}`));
  for (const names of ["ab", "c"]) {
    await nights(site, 1);
    for (const name of names) await site.delete(`docs/${name}`).then(() => site.put(`logs/${name}`));
  }
  expect(await site.backUp()).toMatchObject({ shrunk: true });
});

test("a loss stays accepted after the snapshot that accepted it is pruned", async () => {
  const site = await siteWith("docs/a", "docs/b", "docs/c");
  const monthly = await nights(site, 1);
  calendar.nowMs += 31 * DAY_MS;
  for (const name of "ab") await site.delete(`docs/${name}`);
  await site.backUp("2m", { acceptsLoss: true });
  const later = await nights(site, 5, "2m");
  expect(await listSnapshots(target)).toEqual([...monthly, ...later.slice(3)]);
  expect(await site.backUp()).toMatchObject({ shrunk: false });
});

test("a restore names an earlier snapshot that has more blobs", async () => {
  const before = snapshotName(1);
  const last = snapshotName(2);
  const header = { cluster: "a", volumes: [], files: 0, bytes: 0 };
  await writeSnapshot(target, before, streamOf(), { ...header, number: 1, blobs: 3 });
  await writeSnapshot(target, last, streamOf(), { ...header, number: 2, blobs: 2 });
  const site = await siteWith();
  await site.restore();
  expect(site.notes).toEqual([expect.stringContaining(`--snapshot ${before}`)]);
});

test("files that have expired keep no snapshot", async () => {
  const site = await siteWith("docs/a");
  const expires = new Date(calendar.nowMs + 1.5 * DAY_MS);
  for (const name of ["b", "c"]) await site.cask.bucket("docs").put(name, name, { expires });
  const names = await nights(site, 4);
  expect(await listSnapshots(target)).toEqual(names.slice(2));
});

test("two clusters in one target remove and restore only their own snapshots", async () => {
  const a = await siteWith("docs/a", "docs/b");
  const b = await siteWith("tests/c");
  const ofA = await nights(a, 1);
  await b.backUp("1d", { acceptsLoss: true });
  const ofB = await nights(b, 4);
  expect(await listSnapshots(target)).toEqual([...ofA, ...ofB.slice(2)]);
  await a.delete("docs/a");
  expect([(await a.restore()).snapshot, (await b.restore()).snapshot]).toEqual([ofA[0], ofB[3]]);
  const fresh = await siteWith();
  await expect(fresh.restore()).rejects.toThrow("several clusters use this target");
  await fresh.restore({ snapshot: ofA[0] });
  expect(await placesIn(fresh)).toEqual(["docs/a", "docs/b"]);
  expect(fresh.notes).toEqual([expect.stringContaining("another cluster")]);
});

test("a copy of a cluster removes no snapshot of the original", async () => {
  const original = await siteWith("docs/a");
  const copy = await siteWith();
  const names = await nights(original, 2);
  await copy.restore();
  const later = await nights(copy, 4);
  expect(await listSnapshots(target)).toEqual([...names, ...later.slice(2)]);
});

test("a snapshot has the time of the cluster, and so has a restore", async () => {
  const site = await siteWith();
  await site.cask.bucket("docs").put("a", "a", { expires: new Date(calendar.nowMs + DAY_MS) });
  site.machineClock.errorMs = 400 * DAY_MS;
  expect((await site.backUp()).snapshot).toBe(snapshotName(calendar.nowMs));
  await site.delete("docs/a");
  expect(await site.restore()).toMatchObject({ restored: 1, expired: 0 });
});

test.each([400, -400])("the last snapshot is the newest after the cluster's clock was off by %i days", async (days) => {
  const site = await siteWith("docs/a");
  await nights(site, 1);
  for (const errorMs of [days * DAY_MS, 0]) {
    site.nodeClock.errorMs = errorMs;
    const [last] = await nights(site, 1);
    expect((await site.restore()).snapshot).toBe(last);
  }
});

test("an old snapshot that can't be read stops only removals, and the last one also backups", async () => {
  const site = await siteWith("docs/a");
  const names = await nights(site, 2);
  const get = target.get.bind(target);
  const failAt = (name = "") => {
    target.get = (path) =>
      path === snapshotPath(name) ? Promise.reject(new CaskError("STORAGE_FAILED", "EIO")) : get(path);
  };
  failAt(names[0]);
  const [last] = await nights(site, 1, null);
  expect((await site.restore()).snapshot).toBe(last);
  await expect(nights(site, 1)).rejects.toThrow("EIO");
  failAt((await listSnapshots(target)).at(-1));
  await expect(site.backUp()).rejects.toThrow("can't read snapshots/");
  await expect(site.restore()).rejects.toThrow("EIO");
  expect((await site.restore({ snapshot: last })).snapshot).toBe(last);
  expect(await listSnapshots(target)).toHaveLength(4);
});

test("snapshots of version 0.2 belong to the cluster that still has their files", async () => {
  const site = await siteWith("docs/a");
  const other = await siteWith("docs/a");
  const old = await nights(site, 2);
  for (const path of old.map(snapshotPath)) {
    const text = String(gunzipSync(target.files.get(path) as Buffer));
    target.files.set(path, gzipSync(text.replace(/,"number".*/, "}")));
  }
  const files = new Map(target.files);
  await nights(other, 3);
  expect(await listSnapshots(target)).toEqual(expect.arrayContaining(old));
  Object.assign(target, { files });
  const later = await nights(site, 3);
  expect(await listSnapshots(target)).toEqual(later.slice(1));
});

describe("a snapshot has shrunk", () => {
  const files = (bucket: string, count: number, sizeBytes = 1, expiresMs: number | null = null) =>
    Array.from({ length: count }, (_, i) =>
      stub<Saved>({
        kind: "current",
        file: { bucket, name: `${1_000 + i}`, expiresMs, modifiedMs: 0 },
        contents: [["", sizeBytes]],
      }),
    );
  const rule = (settings: object) => stub<Saved>({ kind: "bucket", bucket: "a", settings });
  const blobs = (text: string) => [...text].map((digit): Saved => ({ kind: "blob", blob: digit.repeat(40) }));

  test.each<[string, boolean, Saved[], Saved[]]>([
    ["half of the files", false, files("a", 4), files("a", 2)],
    ["more than half", true, files("a", 5, 0), files("a", 2, 0)],
    ["most bytes", true, files("a", 4, 9), files("a", 4, 4)],
    ["most blobs", true, blobs("123"), blobs("1")],
    ["most blobs, and few are new", true, blobs("12345"), blobs("16")],
    ["most blobs, and as many are new", false, blobs("123"), blobs("145")],
    ["most blobs, and as many objects are new", true, blobs("123"), [...files("a", 2), ...blobs("1")]],
    ["9 blobs beside many objects", false, [...files("a", 200), ...blobs("123456789")], files("a", 200)],
    ["10 blobs beside many objects", true, [...files("a", 200), ...blobs("0123456789")], files("a", 200)],
    ["the few objects beside many blobs", true, [...files("a", 2), ...blobs("0123456789")], blobs("0123456789")],
    ["one of three blobs", false, blobs("123"), blobs("12")],
    ["a bucket of 99 files", false, [...files("a", 99), ...files("b", 200)], files("b", 200)],
    ["a bucket of 100 files", true, [...files("a", 100), ...files("b", 200)], files("b", 200)],
    ["a bucket of 100 MB", true, [...files("a", 1, 1e8), ...files("b", 2, 1e9)], files("b", 2, 1e9)],
    ["a deleted bucket, and a new one has as much", false, [rule({}), ...files("a", 4)], files("b", 4)],
    ["a deleted bucket, and a new one has little", true, [rule({}), ...files("a", 4)], files("b", 1)],
    ["a deleted bucket, and an old one has grown", true, [rule({}), ...files("a", 4), ...files("b", 1)], files("b", 5)],
    ["all files of a bucket, beside a new one", true, [rule({}), ...files("a", 4)], [rule({}), ...files("b", 4)]],
    ["most files of a bucket that has few new ones", true, files("a", 5), files("a", 7).slice(5)],
    ["expired files", false, files("a", 4, 1, 5_000), []],
    ["files that expire later", true, files("a", 4, 1, 5_001), []],
    ["files behind their ttl", false, [rule({ ttlSeconds: 5 }), ...files("a", 4)], []],
    ["files of a full cache", false, [rule({ maxBytes: 9 }), ...files("a", 9)], files("a", 1, 5)],
    ["files of an emptied cache", true, [rule({ maxBytes: 9 }), ...files("a", 9)], files("a", 1, 4)],
  ])("if it lacks %s: %s", async (_what, hasShrunk, before, now) => {
    const totals = new Totals();
    for (const saved of now) totals.add(saved);
    const next = { lines: streamOf(...now), totals, timeMs: 5_000 };
    expect(await compare(streamOf(...before), next)).toMatchObject({ hasShrunk });
  });

  test("after a loss, even if a new bucket has grown as large as the deleted one", async () => {
    const now = files("b", 4);
    const totals = new Totals();
    for (const saved of now) totals.add(saved);
    const next = { lines: streamOf(...now), totals, timeMs: 5_000 };
    expect(await compare(streamOf(rule({}), ...files("a", 4)), next)).toMatchObject({ isSmaller: true });
  });
});
