import { KeyedMutex } from "../../../src/core/async/keyed-mutex.ts";
import { hexOf, type Key, keyOfBytes } from "../../../src/core/key.ts";
import { MIB, WHOLE_BLOB_MAX_BYTES } from "../../../src/core/limits.ts";
import { ByteBudget } from "../../../src/core/memory/byte-budget.ts";
import { sourceOfBytes } from "../../../src/dht/peer/peer.ts";
import { openBlobFile } from "../../../src/dht/storage/disk/blob-file.ts";
import { writeSettings } from "../../../src/dht/storage/disk/open-folder.ts";
import { Quarantine } from "../../../src/dht/storage/disk/quarantine.ts";
import { OpenFiles } from "../../../src/dht/storage/fs/file-handle-cache.ts";
import {
  type FileSystem,
  makeEmpty,
  syncFoldersAbove,
  syncFoldersUpTo,
  writeAll,
} from "../../../src/dht/storage/fs/file-system.ts";
import { Layout, removeEmptyParents } from "../../../src/dht/storage/fs/layout.ts";
import type { StagedBytes } from "../../../src/dht/storage/fs/staged-file.ts";
import { Staging } from "../../../src/dht/storage/fs/staging.ts";
import { StateFile } from "../../../src/dht/storage/fs/state-file.ts";
import { S3_TIMING } from "../../../src/dht/storage/s3/client.ts";
import { S3Commit } from "../../../src/dht/storage/s3/commit.ts";
import { S3Removal } from "../../../src/dht/storage/s3/delete.ts";
import { S3Layout } from "../../../src/dht/storage/s3/layout.ts";
import { S3Objects, type S3Stat, WrongLength } from "../../../src/dht/storage/s3/objects.ts";
import { S3Owner } from "../../../src/dht/storage/s3/prefix-lease.ts";
import { BlobIndex } from "../../../src/dht/storage/segments/blob-index.ts";
import { Compaction } from "../../../src/dht/storage/segments/compaction.ts";
import {
  encodeBlobHeader,
  encodeDeletion,
  encodeSegmentHeader,
  SegmentSalt,
} from "../../../src/dht/storage/segments/record-format.ts";
import { type Scanned, scanSegment } from "../../../src/dht/storage/segments/scan.ts";
import { SegmentFolder } from "../../../src/dht/storage/segments/segment-folder.ts";
import { SegmentFile, SegmentSet } from "../../../src/dht/storage/segments/segment-set.ts";
import { Steps, systemError } from "../../conformance/steps.ts";
import { ManualClock } from "../../support/fakes/manual-clock.ts";
import { SeededRandom } from "../../support/fakes/seeded-random.ts";
import { isPending, streamOf, stub } from "../../support/fakes/stub.ts";

/** On a volume of at least 1 GiB. */
const STAGE_RESERVE_BYTES = 64 * 2 ** 20;

const BYTES = Buffer.from("abc");
const KEY = keyOfBytes(BYTES);
const EIO = systemError("EIO");
const random = new SeededRandom(1);
const layout = new Layout("/data");
const { signal } = new AbortController();

/** A file system that stores nothing. */
function setUp() {
  const steps = new Steps();
  const write = (_bytes: unknown, _at: number, bytesWritten: number) => ({ bytesWritten });
  const handle = steps.slow({
    write,
    writeFile: null,
    sync: null,
    datasync: null,
    close: null,
    truncate: null,
    read: { bytesRead: 0 },
    stat: EIO,
  });
  const files = stub<FileSystem>(
    steps.slow({
      open: handle,
      rename: null,
      unlink: null,
      mkdir: null,
      rmdir: null,
      readdir: [],
      readFile: "{}",
      lstat: {},
      stat: { dev: 1 },
      statfs: null,
    }),
  );
  const free = (bavail: number) => steps.answer("statfs", { bavail, bfree: bavail, blocks: 2 ** 40, frsize: 1 });
  const budget = new ByteBudget(2 * MIB);
  const staging = new Staging(stub({ files, layout, random, budget, ...steps.instant("onNotice") }), jest.fn());
  return { steps, files, free, budget, staging };
}
const SYNCED = "open sync close";
const REPLACED = `open writeFile sync close rename ${SYNCED}`;

test.each<[string, (files: FileSystem) => Promise<unknown>, string]>([
  ["a marker", (files) => makeEmpty(files, "/data/a"), `open close ${SYNCED}`],
  ["a state file", (files) => new StateFile("/data", "a", files).write({}), `${REPLACED} ${REPLACED}`],
  ["a state file without its copy", (files) => new StateFile("/data", "a", files).write({}, false), `${REPLACED}`],
  ["a state file that was read", (files) => new StateFile("/data", "a", files).read(), `readFile ${SYNCED}`],
  ["cask.json", (files) => writeSettings(files, layout, stub({})), `${REPLACED} ${REPLACED}`],
  ["a replica in quarantine", (files) => new Quarantine(files, layout, random).take(KEY, "a"), `rename ${SYNCED}`],
  ["a nested folder", (files) => syncFoldersUpTo(files, "/data/a", "/data"), `${SYNCED} ${SYNCED}`],
  ["a new data folder", (files) => syncFoldersAbove(files, "/data/a"), `stat stat ${SYNCED} stat ${SYNCED}`],
  [
    "the removal of empty folders",
    (files) => removeEmptyParents(files, "/data/a/b/c", "/data"),
    `rmdir rmdir ${SYNCED}`,
  ],
  [
    "the list of segments",
    (files) => new SegmentFolder(files, "/data").list(),
    `mkdir ${SYNCED} ${SYNCED} readdir stat`,
  ],
  [
    "a restored header",
    (files) => new SegmentFolder(files, "/data").restoreHeader(stub({ salt: SegmentSalt.make(random) })),
    "open read write sync close",
  ],
])("%s is durable before anybody relies on it", async (_name, work, expected) => {
  const { steps, files } = setUp();
  expect(await steps.of(() => work(files))).toBe(expected);
});

test("folders that another deletion has removed are skipped, but other errors are reported", async () => {
  const { steps, files } = setUp();
  const remove = () => steps.of(() => removeEmptyParents(files, "/data/a/b/c", "/data"));
  steps.answer("rmdir", systemError("ENOENT"), systemError("ENOTEMPTY"), EIO).answer("open", systemError("ENOENT"));
  expect(await remove()).toBe("rmdir rmdir open open");
  expect(steps.args["open"]?.[0]).toBe("/data");
  expect(await remove()).toBe("rmdir !EIO");
});

test("a short write is continued where it ended", async () => {
  const { steps, files } = setUp();
  steps.answer("write", { bytesWritten: 1 });
  expect(await steps.of(async () => writeAll(await files.open("a"), BYTES, 10))).toBe("open write write write");
  expect(steps.args["write"]).toEqual([BYTES, 2, 1, 12]);
});

test("the file of a blob is closed if its size is unknown", async () => {
  const { steps, files } = setUp();
  expect(await steps.of(() => openBlobFile(stub({ files, layout }), KEY))).toBe("open stat close !STORAGE_FAILED");
});

test("a file stays open for further reads, and is closed after the last one when it was dropped", async () => {
  const { steps, files } = setUp();
  const open = new OpenFiles(files, 1);
  const use = (first = () => undefined as unknown) =>
    steps.of(() => open.use("a", (handle) => Promise.resolve(first()).then(() => handle.read())));
  expect(await use()).toBe("open read");
  expect(await use()).toBe("read");
  expect(await use(() => open.drop("a"))).toBe("read close");
  expect(await use(() => open.close())).toBe("open read close");
  steps.answer("open", EIO);
  expect(await use()).toBe("open !EIO");
  expect(await use()).toBe("open !EIO");
});

describe("a staged upload", () => {
  const commit = (_key: Key, staged: StagedBytes) =>
    staged
      .toDurableFile()
      .then(() => staged.toDurableFile())
      .then(() => "stored" as const);

  test.each([
    [WHOLE_BLOB_MAX_BYTES, 0],
    [WHOLE_BLOB_MAX_BYTES + 1, STAGE_RESERVE_BYTES],
  ])("of %i bytes must leave %i free", async (bytes, reserve) => {
    const { steps, free, staging } = setUp();
    expect(await free(bytes + reserve).of(() => staging.begin(commit, bytes))).toBe("statfs");
    expect(await free(bytes + reserve - 1).of(() => staging.begin(commit, bytes))).toBe("statfs !NO_SPACE");
    expect(String(steps.result).includes("for itself")).toBe(reserve > 0);
  });

  test("needs no look at a roomy disk for 8 MiB", async () => {
    const { steps, free, staging } = setUp();
    const begin = (bytes: number) => steps.of(() => staging.begin(commit, bytes));
    free(STAGE_RESERVE_BYTES + 2);
    expect(await begin(2)).toBe("statfs");
    expect(await begin(1)).toBe("statfs");
    for (let i = 0; i < 8; i++) expect(await begin(MIB)).toBe("");
    expect(await begin(1)).toBe("statfs");
  });

  test("counts the space that only root may use as neither free nor there", async () => {
    const { steps, staging } = setUp();
    steps.answer("statfs", { bavail: 2, bfree: 3, blocks: 10, frsize: 100 });
    expect(await staging.space()).toEqual({ freeBytes: 200, totalBytes: 900, stagedBytes: 0, hasStages: false });
  });

  test("takes memory as it grows, gives it back for a file, and reports what it can't clean up", async () => {
    const { steps, staging, budget } = setUp();
    const stage = await staging.begin(commit);
    const write = async (bytes: number) => [
      await steps.of(() => stage.write(Buffer.alloc(bytes))),
      2 * MIB - budget.freeBytes,
    ];
    expect([await write(1), await write(4_095), await write(4_096)]).toEqual([
      ["", 4_096],
      ["", 4_096],
      ["", 8_192],
    ]);
    expect(await write(WHOLE_BLOB_MAX_BYTES - 8_192)).toEqual(["", WHOLE_BLOB_MAX_BYTES]);
    expect([await write(1), stage.inMemory?.()]).toEqual([["open write write", 0], undefined]);
    expect(await steps.of(() => stage.commit(KEY))).toBe("sync");
    expect(
      await steps
        .answer("close", EIO)
        .answer("unlink", EIO)
        .of(() => staging.abortAll()),
    ).toBe("close onNotice unlink onNotice");
  });

  test("closes and removes a file that it could not write", async () => {
    const { steps, staging } = setUp();
    const stage = await staging.begin(commit);
    await stage.write(BYTES);
    expect(await steps.answer("write", EIO).of(() => stage.commit(KEY))).toBe("open write close !STORAGE_FAILED");
    expect(await steps.of(() => stage.abort())).toBe("unlink");
  });
});

describe("the scan of a segment", () => {
  const salt = SegmentSalt.make(random);
  /** Records of 56 bytes from offset 64, each with the end of what was durable before it. */
  const segmentOf = (...ends: number[]) =>
    Buffer.concat([
      encodeSegmentHeader(salt),
      ...ends.flatMap((durableEnd, i) => [
        encodeBlobHeader(salt, KEY, 3, { offset: 64 + 56 * i, durableEnd, seconds: 0 }),
        BYTES,
        Buffer.alloc(5),
      ]),
    ]);
  const withDeletion = (bytes: Buffer) =>
    Buffer.concat([
      bytes,
      encodeDeletion(
        salt,
        KEY,
        { segment: 1, offset: 64 },
        { offset: bytes.length, durableEnd: bytes.length, seconds: 0 },
      ),
    ]);
  const damaged = (bytes: Buffer, at: number) => bytes.fill(bytes[at]! ^ 1, at, at + 1);

  test.each<[string, Buffer, number[], object]>([
    ["syncs the last batch", segmentOf(64, 120, 120), [64, 120, 176], { endBytes: 232, synced: [120, 232] }],
    ["takes a torn first record for no loss", damaged(segmentOf(64), 80), [], { endBytes: 64 }],
    ["drops a batch whose first header is torn", damaged(segmentOf(64, 120, 120), 130), [64], { endBytes: 120 }],
    ["drops a record that is cut off", segmentOf(64, 64).subarray(0, 175), [64], { endBytes: 120, synced: [64, 120] }],
    [
      "reports torn bytes in the last batch",
      damaged(segmentOf(64, 120, 120), 168),
      [64, 176],
      { endBytes: 232, synced: [120, 232], torn: [{ offset: 120 }] },
    ],
    [
      "leaves damaged bytes before it to the scrub",
      damaged(segmentOf(64, 120), 112),
      [64, 120],
      { endBytes: 176, synced: [120, 176] },
    ],
    [
      "ignores a deletion right after a loss",
      withDeletion(damaged(segmentOf(64), 80)),
      [],
      { endBytes: 168, synced: [120, 168], damagedCount: 1 },
    ],
    [
      "trusts deletions again after a whole blob",
      withDeletion(damaged(segmentOf(64, 120), 80)),
      [120, 176],
      { endBytes: 224, synced: [176, 224], damagedCount: 1 },
    ],
    [
      "does not trust them after a damaged blob",
      withDeletion(damaged(damaged(segmentOf(64, 120), 80), 168)),
      [120],
      { endBytes: 224, synced: [176, 224], damagedCount: 1 },
    ],
  ])("%s", async (_name, bytes, offsets, expected) => {
    for (const windowBytes of [48, 100, 4_096]) {
      const steps = new Steps();
      const found: number[] = [];
      const read = async (into: Buffer, at: number, length: number, from: number) => ({
        bytesRead: bytes.subarray(from, from + length).copy(into, at),
      });
      const options = {
        salt,
        sizeBytes: bytes.length,
        window: Buffer.alloc(windowBytes),
        ...steps.slow({ settleTail: null }),
      };
      expect(
        await steps.of(() => scanSegment(stub({ read }), { ...options, onRecord: ({ offset }) => found.push(offset) })),
      ).not.toContain("unfinished");
      expect({ ...(steps.result as Scanned), synced: steps.args["settleTail"], found }).toMatchObject({
        torn: [],
        damagedCount: 0,
        synced: undefined,
        found: offsets,
        ...expected,
      });
    }
  });
});

describe("compaction", () => {
  /** The first segment has one record of 56 bytes. */
  function segmentsOf(...sizes: number[]) {
    const steps = new Steps();
    const set = new SegmentSet(new BlobIndex());
    for (const [i, endBytes] of sizes.entries()) set.add(new SegmentFile(stub({ id: i + 1, endBytes })));
    const place = { segment: 1, offset: 64, sizeBytes: 3 };
    set.stored(KEY, place);
    const move = () => {
      set.deleted(KEY, place);
      return true;
    };
    const readRecords = (_segment: unknown, each: (record: object) => void) =>
      [1, 2, 9].map((segment) => each({ kind: "deletion", key: KEY, target: { segment } }));
    const segments = { set, ...steps.slow({ readRecords, move, deleteAgain: null, drop: null }) };
    const compaction = new Compaction(
      stub({
        segments,
        clock: { nowMs: () => 0 },
        volume: async () => null,
        mutex: new KeyedMutex(),
        rate: steps.slow({ take: null }),
      }),
    );
    return { steps, set, step: () => steps.of(() => compaction.step(signal)) };
  }

  test("drops a segment that is less than half full after what others still need was written again", async () => {
    expect(await segmentsOf(112, 64).step()).toBe("");
    const { steps, step } = segmentsOf(113, 64);
    expect(await step()).toBe("readRecords take move deleteAgain drop");
    expect(steps.args["take"]).toEqual([56, signal]);
    expect(steps.args["deleteAgain"]).toEqual([[{ key: KEY, target: { segment: 2 } }]]);
  });

  test("keeps a segment with a corrupt replica, and does not read it again", async () => {
    const { steps, step } = segmentsOf(200, 64);
    steps.answer("move", false);
    expect([await step(), steps.result, await step()]).toEqual([
      "readRecords take move deleteAgain",
      { segment: 1, corrupt: [KEY] },
      "",
    ]);
  });

  test("begins with the emptiest segment, and counts deletions for other segments that exist", async () => {
    const { steps, step, set } = segmentsOf(200, 1_000, 64);
    for (const target of [1, 1, 2, 9]) set.get(2)!.addDeletions(target);
    expect(set.get(2)!.neededBytes(set.exists)).toBe(96);
    await step();
    expect(steps.result).toMatchObject({ segment: 2 });
  });
});

describe("on S3", () => {
  const answered = (httpStatusCode: number) => Object.assign(new Error("no"), { $metadata: { httpStatusCode } });
  const STAT = stub<S3Stat>({ etag: "e", generation: "g", sizeBytes: 3, modifiedMs: 0 });
  const common = { layout: new S3Layout("p"), timing: S3_TIMING, random: { hex: () => "0123abcd" } };

  function deleting() {
    const { steps, files } = setUp();
    const waits: number[] = [];
    const clock = {
      nowMs: () => waits.reduce((a, b) => a + b, 5),
      ...steps.slow({ sleep: (ms: number) => waits.push(ms) }),
    };
    const objects = steps.slow({ remove: null, look: STAT, removeVersion: null });
    const removal = new S3Removal(
      stub({ ...common, objects, files, clock, folder: "/data/d", closing: signal, ...steps.instant("onNotice") }),
    );
    return { steps, waits, removal };
  }

  const NOTED = `open close ${SYNCED}`;
  const REFUSED = `remove unlink look ${NOTED}`;

  test.each<[number[], string, number[], string | undefined]>([
    [[], "remove unlink removeVersion", [], '"e"'],
    [[412], `${REFUSED} remove unlink removeVersion`, [], "e"],
    [[404], `${REFUSED} remove unlink removeVersion`, [], "e"],
    [[501, 501], `${REFUSED} ${REFUSED} remove unlink onNotice removeVersion`, [], undefined],
    [[412, 412, 412], `${REFUSED} ${REFUSED} remove unlink look !STORAGE_FAILED`, [], undefined],
    [[403], "remove unlink look !STORAGE_FAILED", [], '"e"'],
    [[500], "remove sleep remove sleep unlink look !STORAGE_FAILED", [200, 59_800], '"e"'],
    [[503, 503, 503, 503], `${"remove sleep ".repeat(4)}unlink look !STORAGE_FAILED`, [200, 400, 800, 1_600], '"e"'],
  ])(
    "a deletion with the errors %j is noted until no request can be pending",
    async (statuses, expected, waited, lastCondition) => {
      const { steps, waits, removal } = deleting();
      steps.answer("remove", ...statuses.map(answered), null);
      expect(await steps.of(() => removal.remove(KEY, "a", { ...STAT, etag: '"e"' }))).toBe(`${NOTED} ${expected}`);
      expect(waits).toEqual(waited);
      expect(steps.args["remove"]).toEqual(["a", lastCondition]);
    },
  );

  test("a refused deletion is not repeated once another object has the name", async () => {
    const { steps, removal } = deleting();
    steps.answer("remove", answered(412)).answer("look", { ...STAT, generation: "newer" });
    expect(await steps.of(() => removal.remove(KEY, "a", STAT))).toBe(`${NOTED} remove unlink look removeVersion`);
  });

  test("unanswered requests delay the next change of their key once", async () => {
    const { steps, waits, removal } = deleting();
    expect(await steps.answer("readdir", [hexOf(KEY)]).of(() => removal.load())).toBe(`mkdir ${SYNCED} readdir`);
    for (const expected of ["sleep unlink", ""]) expect(await steps.of(() => removal.settled(KEY))).toBe(expected);
    for (const name of ["a", "b"]) removal.notePut(name);
    expect(await steps.of(() => removal.remove(KEY, "a", STAT))).toMatch(/^sleep open/);
    expect(waits).toEqual([60_000, 60_000]);
    expect(steps.args["sleep"]?.[1]).toEqual(signal);
  });

  test("a corrupt object is kept before it is replaced, and a write counts if its object is there", async () => {
    const steps = new Steps();
    const copy = { sizeBytes: 1, stat: STAT, chunks: () => streamOf(Buffer.from("x")), ...steps.slow({ close: null }) };
    const all = {
      ...steps.slow({ settled: null, open: copy, keep: null, put: null, head: { putTag: "3-0123abcd" }, look: STAT }),
      ...steps.instant("notePut"),
    };
    const committing = new S3Commit(
      stub({ ...common, ...all, objects: all, uploads: all, quarantine: all, removal: all }),
    );
    const commit = () => steps.of(() => committing.commit(KEY, sourceOfBytes(BYTES)));
    expect(await commit()).toBe("settled open close keep put head");
    expect(await steps.of(async () => (steps.args["put"]![3] as () => void)())).toBe("notePut");
    steps.answer("open", new WrongLength("a", STAT), null).answer("put", EIO);
    expect(await commit()).toBe("settled open look keep put notePut head");
    steps.answer("head", STAT);
    expect(await commit()).toBe("settled open put notePut head !EIO");
  });

  function leasing(ageMs: number) {
    const steps = new Steps();
    const clock = new ManualClock();
    let bytes: Buffer = Buffer.from(JSON.stringify({ format: 1, store: "aaaaaaaa", uuid: "a", nonce: "other" }));
    let versionId = 0;
    let putTag = "";
    const open = () => ({
      stat: { ...STAT, modifiedMs: 7, versionId, putTag, generation: `g${versionId}` },
      chunks: () => streamOf(bytes),
      ...steps.slow({ close: null }),
    });
    const put = (_name: string, given: Buffer, givenTag: string) => {
      bytes = given;
      putTag = givenTag;
      versionId++;
    };
    const all = {
      ...steps.slow({ read: ["old"], write: null, open, put, removeVersion: null }),
      ...steps.instant("onNotice", "onLost"),
    };
    const connection = { serverNowMs: () => 7 + ageMs };
    let drawnCount = 0;
    const random = { hex: () => (drawnCount++ === 0 ? "0123abcd" : `0000${drawnCount}`) };
    return {
      steps,
      clock,
      put,
      owner: new S3Owner(stub({ ...common, ...all, objects: all, nonces: all, connection, clock, random, uuid: "a" })),
    };
  }
  const READ = "open close";
  const WRITTEN = `put ${READ} removeVersion`;

  test("a prefix is taken over after two minutes, and released once", async () => {
    await expect(leasing(100_000).owner.take()).rejects.toThrow(/lease 100 s ago.*start in 20 s/);
    const { steps, owner, clock } = leasing(120_000);
    expect(await steps.of(() => owner.take())).toBe(`read ${READ} write ${WRITTEN}`);
    expect(steps.args["write"]).toEqual([["old", "0123abcd"]]);
    expect(steps.args["put"]?.[3]).toEqual({ ifMatch: "e" });
    for (const expected of [`${READ} ${WRITTEN}`, ""]) expect(await steps.of(() => owner.release())).toBe(expected);
    expect(clock.pendingTimers).toBe(0);
    expect(await steps.of(() => owner.assertOurs())).toBe("!ROOT_IN_USE");
    expect(await steps.of(() => owner.renew())).toBe("!ROOT_IN_USE");
  });

  test("a write needs a lease that is less than a minute old", async () => {
    const { steps, owner, clock, put } = leasing(120_000);
    await clock.advance(5);
    await owner.take();
    steps.answer("put", answered(500));
    const assertAfter = (ms: number) => steps.of(() => clock.advance(ms).then(() => owner.assertOurs()));
    expect(await assertAfter(59_999)).toBe(`${READ} put onNotice`);
    expect(await assertAfter(1)).toBe(`${READ} put onNotice ${READ} put !STORAGE_FAILED`);
    steps.answer("put", put);
    expect(await assertAfter(0)).toBe(`${READ} ${WRITTEN}`);
    expect(await assertAfter(0)).toBe("");
  });

  test("an upload does not wait for a routine renewal that is slow", async () => {
    const { steps, owner, clock } = leasing(120_000);
    await owner.take();
    await steps.of(() => clock.advance(30_000));
    steps.answer("open", () => new Promise(() => undefined));
    await clock.advance(31_000);
    expect(await isPending(owner.assertOurs())).toBe(false);
  });

  test("a write of the lease counts only once a read has returned it", async () => {
    const { steps, owner, clock, put } = leasing(120_000);
    await owner.take();
    expect(await steps.of(() => clock.advance(30_000))).toBe(`${READ} put`);
    expect(await steps.of(() => clock.advance(30_000))).toBe(`${READ} removeVersion put`);
    steps.answer("put", null);
    expect(await steps.of(() => owner.renew())).toBe(`${READ} removeVersion put ${READ} !STORAGE_FAILED`);
    steps.answer("put", answered(412), put);
    expect(await steps.of(() => owner.renew())).toBe(`${READ} put ${READ} ${WRITTEN}`);
    expect(await steps.answer("put", answered(500)).of(() => owner.release())).toBe(`${READ} put onNotice`);
    expect(steps.args["onNotice"]?.[0]).toContain("start in 120 s");
  });

  test.each<[string, (objects: S3Objects) => Promise<unknown>]>([
    ["head", (objects) => objects.head("a")],
    ["open", (objects) => objects.open("a")],
    ["put", (objects) => objects.put("a", BYTES, "tag")],
    ["copy", (objects) => objects.copy("a", "b", "e")],
    ["remove", (objects) => objects.remove("a", "e")],
    ["removeVersion", (objects) => objects.removeVersion("a", { versionId: "1" })],
    ["list", (objects) => objects.list("a", {})],
  ])("%s waits for its request, which a timeout can abort", async (_name, request) => {
    const steps = new Steps();
    const client = steps.slow({
      send: {
        ETag: "e",
        CopyObjectResult: { ETag: "e" },
        ContentLength: 0,
        IsTruncated: false,
        Body: { on: jest.fn() },
      },
    });
    const send = (_options: unknown, attempt: (...args: unknown[]) => unknown) => attempt(client, signal);
    expect(await steps.of(() => request(new S3Objects(stub({ send }))))).toBe("send");
    expect(steps.args["send"]?.[1]).toEqual({ abortSignal: signal });
  });
});
