import { gunzipSync, gzipSync } from "node:zlib";
import { checkBackup } from "../../../src/cli/backup/check.ts";
import { ContentHashes, partKeyOf } from "../../../src/cli/backup/content-hashes.ts";
import { Contents, contentPath } from "../../../src/cli/backup/contents.ts";
import { encodeLine, type Saved } from "../../../src/cli/backup/lines.ts";
import { Lock } from "../../../src/cli/backup/lock.ts";
import { removeOld } from "../../../src/cli/backup/pruning/keep.ts";
import { snapshotsToKeep } from "../../../src/cli/backup/pruning/retention.ts";
import { ListingCursor } from "../../../src/cli/backup/restoring/listed-objects.ts";
import { listSnapshots, readSnapshot, snapshotPath, writeSnapshot } from "../../../src/cli/backup/snapshot.ts";
import { jsonLines } from "../../../src/cli/backup/streams/json-lines.ts";
import { FolderTarget } from "../../../src/cli/backup/targets/folder-target.ts";
import type { Target } from "../../../src/cli/backup/targets/target.ts";
import { parseKeep } from "../../../src/config/backup-setting.ts";
import { SystemClock } from "../../../src/core/async/clock.ts";
import { RateLimit } from "../../../src/core/async/rate-limit.ts";
import { CaskError } from "../../../src/core/errors.ts";
import { hexOf, keyOfBytes } from "../../../src/core/key.ts";
import { nameFound } from "../../support/backup/find.ts";
import { ManualClock, settle } from "../../support/fakes/manual-clock.ts";
import { slow, whileBlocked } from "../../support/fakes/slow.ts";
import { stub } from "../../support/fakes/stub.ts";
import { TemporaryFolders } from "../../support/processes/temporary-folder.ts";

const clock = new SystemClock();
const folders = new TemporaryFolders();
let target: FolderTarget;
beforeEach(async () => {
  target = new FolderTarget(await folders.make());
});
afterAll(() => folders.removeAll());

const NAME = "2026-12-23T09-30-00.000Z";
const BLOBS: Saved[] = [
  { kind: "blob", blob: "a".repeat(40) },
  { kind: "blob", blob: "b".repeat(40) },
];

async function* each<T>(items: readonly T[]) {
  yield* items;
}

async function all<T>(items: AsyncIterable<T>): Promise<T[]> {
  const found: T[] = [];
  for await (const item of items) found.push(item);
  return found;
}

const putZipped = (text: string | Buffer) =>
  target.put(snapshotPath(NAME), each([typeof text === "string" ? gzipSync(text) : text]));

async function bytesOf(path: string): Promise<Buffer> {
  return Buffer.concat(await all((await target.get(path)) as AsyncIterable<Uint8Array>));
}

test("a snapshot has a format, a time, and lines that can be read again", async () => {
  await writeSnapshot(target, NAME, each(BLOBS));
  expect(await listSnapshots(target)).toEqual([NAME]);
  expect(await all(readSnapshot(target, NAME))).toEqual(BLOBS);
  const lines = gunzipSync(await bytesOf(snapshotPath(NAME)))
    .toString()
    .split("\n");
  expect(lines[0]).toBe('{"format":7,"time":"2026-12-23T09:30:00.000Z"}');
  expect(lines.at(-2)).toBe('{"end":2}');
});

test("a snapshot does not exist if its source fails", async () => {
  async function* failing() {
    yield* BLOBS;
    throw new Error("interrupted");
  }
  await expect(writeSnapshot(target, NAME, failing())).rejects.toThrow("interrupted");
  expect(await listSnapshots(target)).toEqual([]);
});

test("refuses a snapshot of a later version, and a damaged one", async () => {
  await putZipped('{"format":8}\n{"end":0}\n');
  await expect(all(readSnapshot(target, NAME))).rejects.toThrow("a later version of cask wrote snapshots/");
  for (const end of ["", '{"end":2}\n']) {
    await putZipped(`{"format":1}\n{"blob":"a"}\n${end}`);
    await expect(all(readSnapshot(target, NAME))).rejects.toThrow("is damaged: lines are missing");
  }
  await writeSnapshot(target, NAME, each(BLOBS));
  const whole = await bytesOf(snapshotPath(NAME));
  for (const damaged of [
    whole.subarray(0, 60),
    Buffer.from(whole).fill(0, 30, 34),
    Buffer.alloc(0),
    Buffer.from("x"),
  ]) {
    await putZipped(damaged);
    await expect(all(readSnapshot(target, NAME))).rejects.toMatchObject({ code: "CORRUPT" });
  }
});

test("keeps the newest snapshot of each period", () => {
  const at = (day: string, hour = "03") => `${day}T${hour}-00-00.000Z`;
  const names = [
    ...["2024-05-05", "2026-10-31", "2026-11-30", "2026-12-13", "2026-12-14", "2026-12-20"].map((day) => at(day)),
    ...[at("2026-12-21"), at("2026-12-22", "01"), at("2026-12-22", "23"), "made-by-hand"],
  ];
  const kept = (text: string) => [...snapshotsToKeep(names, parseKeep(text))].sort();
  const newest = at("2026-12-22", "23");
  expect(kept("1d")).toEqual([newest, "made-by-hand"]);
  expect(kept("2d")).toEqual([at("2026-12-21"), newest, "made-by-hand"]);
  expect(kept("2h")).toEqual([at("2026-12-22", "01"), newest, "made-by-hand"]);
  expect(kept("3w")).toEqual([at("2026-12-13"), at("2026-12-20"), newest, "made-by-hand"]); // weeks end on Sundays
  expect(kept("2m,5y")).toEqual([at("2024-05-05"), at("2026-11-30"), newest, "made-by-hand"]);
  expect(() => parseKeep("7x")).toThrow("expected numbers of hours, days");
});

async function store(text: string): Promise<string> {
  const sha1 = hexOf(keyOfBytes(Buffer.from(text)));
  const contents = new Contents(target, new RateLimit(1e9, clock));
  await contents.add(sha1, undefined, async () => each([Buffer.from(text)]));
  return sha1;
}

test("removes old snapshots, and contents that no other snapshot names", async () => {
  const old = await store("old");
  const both = await store("both");
  const lost = await store("from an interrupted backup");
  await writeSnapshot(
    target,
    "2026-12-21T03-00-00.000Z",
    each([
      { kind: "blob", blob: old },
      { kind: "blob", blob: both },
    ]),
  );
  await writeSnapshot(target, NAME, each([{ kind: "blob", blob: both }]));
  const exist = () => Promise.all([old, both, lost].map((sha1) => target.exists(contentPath(sha1))));
  await Lock.hold(target, "backup", clock, async () => {
    await expect(removeOld(target, parseKeep("1d"))).rejects.toThrow("a backup is running on");
  });
  expect(await exist()).toEqual([true, true, true]);
  expect(await removeOld(target, parseKeep("2d"))).toEqual({ kept: 2, snapshots: 0, contents: 1 });
  expect(await removeOld(target, parseKeep("1d"))).toEqual({ kept: 1, snapshots: 1, contents: 1 });
  expect([await exist(), await listSnapshots(target)]).toEqual([[false, true, false], [NAME]]);
});

test("removes nothing if a snapshot to keep is damaged", async () => {
  const sha1 = await store("kept");
  await putZipped('{"format":1}\n');
  await expect(removeOld(target, parseKeep("1d"))).rejects.toThrow("is damaged");
  expect(await target.exists(contentPath(sha1))).toBe(true);
});

test("several backups can run, but not during a removal, unless that was killed", async () => {
  const hold = (purpose: "backup" | "removal", work: () => Promise<unknown> = async () => "done") =>
    Lock.hold(target, purpose, clock, work);
  expect(await hold("backup", () => hold("backup"))).toBe("done");
  await hold("removal", async () => {
    await expect(hold("backup")).rejects.toThrow("a removal of old snapshots is running on");
    await expect(hold("removal")).rejects.toThrow("a removal of old snapshots is running on");
  });
  const killed = { purpose: "removal", host: "a", renewedMs: Date.now() - 3_600_000 };
  await target.put("locks/removal-killed.json", each([Buffer.from(JSON.stringify(killed))]));
  expect(await hold("backup")).toBe("done");
  expect(await all(target.list("locks"))).toEqual([]);
});

test("stores no content whose hash is wrong", async () => {
  const contents = new Contents(target, new RateLimit(1e9, clock));
  const sha1 = "a".repeat(40);
  await expect(contents.add(sha1, 1, async () => each([Buffer.from("b")]))).rejects.toMatchObject({ code: "CORRUPT" });
  expect(contents.has(sha1)).toBe(false);
  expect(await target.exists(contentPath(sha1))).toBe(false);
});

test("reads a snapshot of the first format", async () => {
  await putZipped(`{"format":1}\n${JSON.stringify({ blob: "a".repeat(40) })}\n{"end":1}\n`);
  expect(await all(readSnapshot(target, NAME))).toEqual([BLOBS[0]]);
});

test("a lock that became stale while the machine was suspended stays lost", async () => {
  const manual = new ManualClock();
  const held = await Lock.hold(target, "backup", manual, async (lock) => {
    jest.spyOn(manual, "wallMs").mockReturnValue(manual.wallMs() + 3_600_000);
    await manual.advance(60_000);
    return lock;
  });
  expect(() => held.check()).toThrow("could not renew");
});

test("a lock is lost if a process with another time has deleted it, and one from the future is stale", async () => {
  const held = Lock.hold(target, "backup", new ManualClock(900_000), async (lock) => {
    await lock.confirm();
    await Lock.hold(target, "removal", new ManualClock(0), async () => undefined);
    await lock.confirm();
  });
  await expect(held).rejects.toThrow("could not renew");
});

test("reads a lock that its holder deletes meanwhile", async () => {
  await target.put("locks/a", each([Buffer.from("a")]));
  const chunks = (await target.get("locks/a")) as AsyncIterable<Uint8Array>;
  await target.delete("locks/a");
  expect(String(await all(chunks))).toBe("a");
});

test("a snapshot that an operator has copied stays, and does not count as the newest", async () => {
  await writeSnapshot(target, NAME, each(BLOBS));
  await target.put(snapshotPath("before-upgrade-2"), each([await bytesOf(snapshotPath(NAME))]));
  expect(await removeOld(target, parseKeep("1d"))).toMatchObject({ kept: 2, snapshots: 0 });
  const find = (wanted: string) => nameFound(target, wanted);
  expect([await find(""), await find("before")]).toEqual([NAME, "before-upgrade-2"]);
});

test("removes nothing after the backup of an empty cluster", async () => {
  const sha1 = await store("the last copy");
  await writeSnapshot(target, "2026-12-20T03-00-00.000Z", each([{ kind: "blob", blob: sha1 }]));
  await writeSnapshot(target, NAME, each([]));
  await expect(removeOld(target, parseKeep("1d"))).rejects.toThrow("has no objects");
  expect(await target.exists(contentPath(sha1))).toBe(true);
  expect((await listSnapshots(target)).length).toBe(2);
});

test("ignores files of other programs among the locks", async () => {
  await target.put("locks/.DS_Store", each([Buffer.alloc(4)]));
  for (const text of ["", "null", "{}"]) await target.put(`locks/${text.length}.json`, each([Buffer.from(text)]));
  expect(await Lock.hold(target, "removal", clock, async () => "done")).toBe("done");
});

test("names files of other programs among the snapshots, and ignores them", async () => {
  await writeSnapshot(target, NAME, each([{ kind: "blob", blob: await store("a") }]));
  await target.put(snapshotPath(`._${NAME}`), each([Buffer.alloc(4)]));
  const onNote = jest.fn();
  const checked = await checkBackup({ target, bytesPerSecond: 1e9, onNote, onProblem: onNote });
  expect(checked.snapshots).toEqual([NAME]);
  expect(checked.problems).toBe(0);
  expect(onNote.mock.calls).toEqual([[`ignored snapshots/._${NAME}.jsonl.gz: it is not a snapshot`]]);
  expect(await removeOld(target, [])).toEqual({ kept: 1, snapshots: 0, contents: 0 });
});

test("saves a file although another one with the same content is damaged", async () => {
  const contents = new Contents(target, new RateLimit(1e9, clock));
  const sha1 = hexOf(keyOfBytes(Buffer.from("a")));
  const add = (text: string) => contents.add(sha1, 1, async () => each([Buffer.from(text)]));
  const results = await Promise.allSettled(["b", "a", "a"].map(add));
  expect(results.map(({ status }) => status)).toEqual(["rejected", "fulfilled", "fulfilled"]);
  expect(contents.sentCount).toBe(1);
});

test("a lock is renewed each minute, and is lost after seven and a half without that", async () => {
  const manual = new ManualClock();
  const put = jest.fn().mockResolvedValue(undefined);
  const failing = stub<Target>({
    put,
    exists: async () => true,
    list: () => each([]),
    delete: () => Promise.reject(new Error("ignored")),
  });
  await Lock.hold(failing, "backup", manual, async (lock) => {
    await manual.advance(120_000);
    expect(put).toHaveBeenCalledTimes(3);
    put.mockRejectedValue(new Error("down"));
    await manual.advance(449_999);
    lock.check();
    await manual.advance(1);
    expect(() => lock.check()).toThrow("could not renew");
  });
  expect(manual.pendingTimers).toBe(0);
});

test("the lock of a killed removal counts for 15 minutes", async () => {
  await target.put("locks/a.json", each([Buffer.from('{"purpose":"removal","renewedMs":0}')]));
  const hold = (nowMs: number) => Lock.hold(target, "backup", new ManualClock(nowMs), async () => "done");
  await expect(hold(899_999)).rejects.toThrow("seen 1970-01-01T00:00:00.000Z");
  expect(await hold(900_000)).toBe("done");
});

test("the hashes of parts come from the last snapshot, unless it is damaged", async () => {
  const sha256 = "a".repeat(64);
  const line = stub<Saved>({ kind: "current", id: "1", file: { sha1: "", etag: "e" }, contents: [[sha256, 1]] });
  const hashes = async (etag = "e") =>
    (await ContentHashes.load(target, [NAME])).get(partKeyOf("1", { sha1: "", etag }, 0));
  await writeSnapshot(target, NAME, each([line, ...BLOBS]));
  expect(await hashes()).toBe(sha256);
  expect(await hashes("after re-encryption")).toBeNull();
  await putZipped(`{"format":2}\n${JSON.stringify(encodeLine(line))}\n`);
  expect(await hashes()).toBeNull();
  await putZipped('{"format":8}\n');
  await expect(hashes()).rejects.toThrow("a later version");
});

test("a long list is written in batches, each line once", async () => {
  const batches = await all(jsonLines(each(Array(3).fill(["x".repeat(32_763)]))));
  expect(batches.map(({ length }) => length)).toEqual([65_536, 32_768]);
});

test("current files are found in the order of buckets and names", async () => {
  const place = ([bucket = "", name = ""]: string) => ({ bucket, name });
  const current = new ListingCursor(each(["ab", "az", "ba"].map((text) => place(text))));
  const found = [];
  for (const text of ["aa", "ab", "ba", "ca"]) found.push(await current.find(place(text)));
  expect(found).toEqual([null, place("ab"), place("ba"), null]);
});

test("contents are sent only as fast as the rate allows", async () => {
  const contents = new Contents(target, { take: (bytes) => Promise.reject(new Error(`asked for ${bytes}`)) });
  await expect(
    contents.add(hexOf(keyOfBytes(Buffer.from("abc"))), 3, async () => each([Buffer.from("abc")])),
  ).rejects.toThrow("asked for 3");
});

test.each([true, false])(
  "a check names damaged content once, and deletes it on request: %s",
  async (deletesDamaged) => {
    const path = contentPath("a".repeat(40));
    const onProblem = jest.fn();
    await target.put(path, each([Buffer.from("damaged")]));
    for (const name of ["2026-12-21T03-00-00.000Z", NAME]) await writeSnapshot(target, name, each(BLOBS.slice(0, 1)));
    await checkBackup({ target, bytesPerSecond: 1e9, deletesDamaged, onProblem });
    expect(onProblem.mock.calls).toEqual([[`a blob in ${NAME}: ${path} is damaged or missing`]]);
    expect(await target.exists(path)).toBe(!deletesDamaged);
  },
);

test("an unknown snapshot is answered with the last twenty", async () => {
  const names = Array.from({ length: 21 }, (_, i) => `n${10 + i}`);
  const find = (some: string[]) =>
    nameFound(
      stub({ list: () => each(some.map(snapshotPath)), get: () => each([gzipSync('{"format":2}\n{"end":0}\n')]) }),
      "x",
    );
  await expect(find(names)).rejects.toThrow("The latest: n11, n12");
  await expect(find([])).rejects.toThrow("has no snapshots");
});

test("without rules, the newest snapshot is kept alone", () => {
  expect(snapshotsToKeep(["2026-01-01T00-00-00.000Z", NAME], [])).toEqual(new Set([NAME]));
});

test("a line of a snapshot may have 4 MiB", async () => {
  const read = (chars: number) =>
    all(
      readSnapshot(
        stub({ get: () => each([gzipSync(`{"format":2}\n{"blob":"${"a".repeat(chars)}"}\n{"end":1}\n`)]) }),
        NAME,
      ),
    );
  expect(await read(4_190_000)).toHaveLength(1);
  await expect(read(4_300_000)).rejects.toMatchObject({ code: "CORRUPT", cause: { code: "PEER_FAILED" } });
});

test("a target that fails during a read is not taken for a damaged snapshot", async () => {
  const failure = new CaskError("STORAGE_FAILED", "down");
  async function* get() {
    yield* [];
    throw failure;
  }
  await expect(all(readSnapshot(stub({ get }), NAME))).rejects.toBe(failure);
});

test("a lock is written before others are read, and deleted after its last renewal", async () => {
  const manual = new ManualClock();
  const locks = new Set(["locks/stale.json"]);
  const remote = {
    list: jest.fn(() => each([...locks])),
    exists: async () => true,
    get: slow(each([Buffer.from('{"renewedMs":0}')])),
    put: slow((path: string) => locks.add(path)),
    delete: slow((path: string) => locks.delete(path)),
  };
  const renewal = slow((path: string) => locks.add(path));
  const hold = () =>
    Lock.hold(stub(remote), "removal", manual, async () => {
      expect([...locks]).toEqual([expect.stringMatching(/^locks\/removal-\w{16}\.json$/)]);
      remote.put = renewal;
      await manual.advance(60_000);
    });
  await whileBlocked(remote.put, hold, () => expect(remote.list).not.toHaveBeenCalled());
  expect(locks.size).toBe(0);
  remote.put = slow((path: string) => locks.add(path));
  await whileBlocked(renewal, hold, settle);
  expect(locks.size).toBe(0);
});

test.each([1, 2])("a removal deletes nothing more when its lock is lost after %i files", async (count) => {
  const manual = new ManualClock();
  for (const text of ["a", "b"]) await store(text);
  for (const name of ["2026-01-01T00-00-00.000Z", NAME]) await writeSnapshot(target, name, each(BLOBS));
  const deleted: string[] = [];
  target.exists = async () => true;
  target.delete = slow((path: string) => {
    if (deleted.push(path) === count) jest.spyOn(manual, "wallMs").mockReturnValue(2e12);
  });
  await expect(removeOld(target, [], { clock: manual })).rejects.toMatchObject({ code: "STORAGE_FAILED" });
  expect(deleted.slice(count)).toEqual([expect.stringMatching(/^locks\//)]);
});

test("an empty cluster is no obstacle while no snapshot is removed", async () => {
  await writeSnapshot(target, NAME, each([]));
  expect(await removeOld(target, [])).toEqual({ kept: 1, snapshots: 0, contents: 0 });
});
