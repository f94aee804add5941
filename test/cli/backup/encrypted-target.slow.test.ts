import { hash, randomBytes } from "node:crypto";
import { hostname } from "node:os";
import { Readable } from "node:stream";
import { buffer } from "node:stream/consumers";
import { setTimeout as sleep } from "node:timers/promises";
import { checkBackup } from "../../../src/cli/backup/check.ts";
import { contentPath } from "../../../src/cli/backup/contents.ts";
import { EncryptedTarget } from "../../../src/cli/backup/encryption/encrypted-target.ts";
import { KEY_PATH } from "../../../src/cli/backup/encryption/key-file.ts";
import { PlaintextTarget } from "../../../src/cli/backup/encryption/plaintext-target.ts";
import { changePassword, ENCRYPTION_MARKER } from "../../../src/cli/backup/encryption/unlock.ts";
import { Lock } from "../../../src/cli/backup/lock.ts";
import type { Target } from "../../../src/cli/backup/targets/target.ts";
import { SystemClock } from "../../../src/core/async/clock.ts";
import { SystemRandom } from "../../../src/core/random.ts";
import { MemoryTarget } from "../../support/backup/memory-target.ts";
import { Calendar, DAY_MS, Site } from "../../support/backup/site.ts";
import { streamOf } from "../../support/fakes/stub.ts";

jest.setTimeout(60_000);

// These tests unlock about a hundred times. The end-to-end tests check the real cost parameters.
jest.mock("node:crypto", () => {
  const crypto = jest.requireActual("node:crypto");
  const scrypt = (password: string, salt: Buffer, length: number, _cost: object, done: () => void) =>
    crypto.scrypt(password, salt, length, { N: 2 }, done);
  return { ...crypto, scrypt };
});

const PASSWORD = "schön and long";
const OBJECTS = { "personnel/dismissals.txt": "text of an object", "personnel/empty": "" };

let stored: MemoryTarget;
let calendar: Calendar;
const sites: Site[] = [];

beforeEach(() => {
  stored = new MemoryTarget();
  calendar = new Calendar();
});
afterEach(() => Promise.all(sites.splice(0).map((site) => site.stop())));

function open(password: string | null = PASSWORD): Target {
  if (password === null) return new PlaintextTarget(stored);
  return new EncryptedTarget(stored, { password, clock: new SystemClock(), random: new SystemRandom() });
}

async function emptySite(target = open()): Promise<Site> {
  const site = await new Site(target, calendar).renew();
  sites.push(site);
  return site;
}

async function savedSite(target = open()): Promise<Site> {
  const site = await emptySite(target);
  for (const [place, text] of Object.entries(OBJECTS)) await site.put(place, text);
  await site.backUp();
  return site;
}

async function restoredWith(password: string): Promise<Record<string, string>> {
  const site = await emptySite(open(password));
  await site.restore();
  return site.files();
}

async function read(target: Target, path: string): Promise<Buffer> {
  return buffer((await target.get(path)) as AsyncIterable<Uint8Array>);
}

function storedPaths(pattern: RegExp): string[] {
  return [...stored.files.keys()].filter((path) => pattern.test(path));
}

function deleteStored(pattern: RegExp): void {
  for (const path of storedPaths(pattern)) stored.files.delete(path);
}

function check(deletesDamaged = false) {
  return checkBackup({ target: open(), bytesPerSecond: 1e12, deletesDamaged, onProblem: () => undefined });
}

test("files of the sizes around a segment come back, and none does once a byte is added or its last segment is cut", async () => {
  const target = open();
  for (const size of [0, 1, 65_479, 65_480, 65_481, 131_000, 131_001]) {
    const bytes = randomBytes(size);
    await target.put("changes/a", streamOf(bytes.subarray(0, 7), bytes.subarray(7)));
    expect((await read(target, "changes/a")).equals(bytes)).toBe(true);

    const whole = stored.files.get("changes/a.sealed") as Buffer;
    const lastSegmentStart = Math.floor((whole.length - 1) / 65_536) * 65_536;
    for (const damaged of [Buffer.concat([whole, Buffer.of(0)]), whole.subarray(0, lastSegmentStart)]) {
      stored.files.set("changes/a.sealed", damaged);
      await expect(read(target, "changes/a")).rejects.toMatchObject({ code: "CORRUPT" });
    }
  }
});

test("the same content has another name in each target", async () => {
  const path = contentPath(hash("sha1", "a"));
  await open().put(path, streamOf(Buffer.from("a")));
  const first = storedPaths(/^contents/);
  stored.files.clear();
  await open().put(path, streamOf(Buffer.from("a")));
  expect(storedPaths(/^contents/)).not.toEqual(first);
  expect(await Readable.from(open().list("contents/")).toArray()).toEqual([path]);
});

test("later backups send only what is new, and pruning removes unused contents", async () => {
  const site = await savedSite();
  for (let day = 0; day < 6; day++) {
    calendar.nowMs += DAY_MS;
    await site.put("personnel/today", `day ${day}`);
    expect(await site.backUp("1d")).toMatchObject({ sent: 1 });
  }
  const { snapshots, contents, problems } = await check();
  expect(snapshots.length).toBeLessThan(4);
  expect(problems).toBe(0);
  expect(storedPaths(/^contents/)).toHaveLength(contents);
});

test("reading an empty target creates no key", async () => {
  expect(await check()).toMatchObject({ snapshots: [] });
  expect(stored.receivedBytes).toBe(0);
});

test.each([
  { what: "no password", given: null, error: /is encrypted: give its password/ },
  { what: "no password, after the snapshots were deleted", given: null, lost: /^snapshots/, error: /is encrypted/ },
  { what: "no password, with only encrypted files left", given: null, lost: /(gz|json)$/, error: /is encrypted/ },
  { what: "a wrong password", given: "another one", error: /wrong password/ },
  { what: "a lost key file", lost: /^cask-key/, error: /key file .* is missing/ },
  { what: "a lost key file beside contents alone", lost: /^(cask-key|snapshots)/, error: /key file .* is missing/ },
  { what: "a password for a plaintext backup", first: null, error: /is not encrypted/ },
  { what: "a password for an unfinished plaintext backup", first: null, lost: /^snapshots/, error: /is not encrypted/ },
])("$what is refused by name, and changes nothing", async ({ first, given, lost, error }) => {
  await savedSite(open(first));
  if (lost) deleteStored(lost);
  const before = { files: new Map(stored.files), receivedBytes: stored.receivedBytes };
  const site = await emptySite(open(given));
  await expect(site.backUp("1d")).rejects.toThrow(error);
  await expect(site.restore()).rejects.toThrow(error);
  expect({ files: stored.files, receivedBytes: stored.receivedBytes }).toEqual(before);
});

test("a process that has the key stops saving while the key file is lost or damaged", async () => {
  const site = await savedSite();
  const keyFile = stored.files.get(KEY_PATH) as Buffer;
  stored.files.delete(KEY_PATH);
  await expect(site.backUp()).rejects.toThrow(/key file .* is missing/);
  stored.files.set(KEY_PATH, keyFile.subarray(0, 50));
  await expect(site.backUp()).rejects.toThrow(/key file .* has changed/);
  await expect(check()).rejects.toThrow(/key file .* is damaged/);
  stored.files.set(KEY_PATH, keyFile);
  expect(await site.backUp()).toMatchObject({ files: 2, sent: 0 });
});

test("the advice about a lock names the file as the target stores it", async () => {
  const clock = new SystemClock();
  await Lock.hold(open(), "removal", clock, async () => {
    const [path] = storedPaths(/^locks/);
    await expect(Lock.hold(open(), "backup", clock, async () => undefined)).rejects.toThrow(`delete ${path} in`);
  });
});

test("a new password changes only the key file, and works however its accents are encoded", async () => {
  await savedSite();
  const before = new Map(stored.files);
  await changePassword(stored, { current: PASSWORD, next: "très long" }, new SystemRandom());
  expect(storedPaths(/./).filter((path) => stored.files.get(path) !== before.get(path))).toEqual([KEY_PATH]);
  expect(await restoredWith("très long\n".normalize("NFD"))).toEqual(OBJECTS);
  await expect(restoredWith(PASSWORD)).rejects.toThrow(/wrong password/);
});

test("first backups at once create one key", async () => {
  const put = stored.put.bind(stored);
  let keyFileWrites = 0;
  stored.put = async (path, chunks) => {
    if (path === KEY_PATH) {
      keyFileWrites++;
      await sleep(500);
    }
    await put(path, chunks);
  };
  const paths = ["changes/a", "changes/b", "changes/c"];
  await Promise.all(paths.map((path) => open().put(path, streamOf(Buffer.from(path)))));
  expect(keyFileWrites).toBe(1);
  const reader = open();
  for (const path of paths) expect(String(await read(reader, path))).toBe(path);
});

test("a backup without a password sends nothing to a target that got its key after it was opened", async () => {
  const plaintext = open(null);
  expect(await plaintext.exists("snapshots/a")).toBe(false);
  await savedSite();
  await expect(savedSite(plaintext)).rejects.toThrow(/is encrypted/);
  expect(storedPaths(/(?<!sealed)$/)).toEqual([ENCRYPTION_MARKER, KEY_PATH]);
});

test("a first backup that was killed before it wrote the key file can be repeated", async () => {
  await savedSite();
  deleteStored(/(sealed|json)$/);
  await savedSite();
  expect(await restoredWith(PASSWORD)).toEqual(OBJECTS);
});

test("two snapshots that have swapped names are reported", async () => {
  await (await savedSite()).backUp();
  const [first, second] = storedPaths(/^snapshots.*sealed$/) as [string, string];
  const before = new Map(stored.files);
  stored.files.set(first, before.get(second) as Buffer).set(second, before.get(first) as Buffer);
  expect(await check()).toMatchObject({ problems: 2 });
});

test("the check deletes damaged contents, and the next backup sends them again", async () => {
  const site = await savedSite();
  for (const path of storedPaths(/^contents/)) stored.files.get(path)?.reverse();
  expect(await check(true)).toMatchObject({ problems: 2 });
  expect(await site.backUp()).toMatchObject({ sent: 2 });
  expect(await restoredWith(PASSWORD)).toEqual(OBJECTS);
});

test("a damaged lock blocks no backup", async () => {
  const site = await savedSite();
  stored.files.set("locks/removal-1.json.sealed", Buffer.alloc(100));
  expect(await site.backUp("1d")).toMatchObject({ files: 2 });
});

test("no lock names the host, even in a target that keeps deleted files", async () => {
  stored.delete = async () => undefined;
  await savedSite();
  expect(storedPaths(/^locks/)).toHaveLength(2);
  expect([...stored.files.values()].join()).not.toContain(JSON.stringify(hostname()));
});

test("the key file of another target with the same password is refused", async () => {
  await savedSite();
  const foreign = stored.files.get(KEY_PATH) as Buffer;
  stored.files.clear();
  await savedSite();
  stored.files.set(KEY_PATH, foreign);
  await expect(savedSite()).rejects.toThrow(/belongs to another backup/);
});
