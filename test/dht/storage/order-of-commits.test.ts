import { constants } from "node:fs";
import { keyOfBytes } from "../../../src/core/key.ts";
import { BufferPool } from "../../../src/core/memory/buffer-pool.ts";
import { ByteBudget } from "../../../src/core/memory/byte-budget.ts";
import { sourceOfBytes } from "../../../src/dht/peer/peer.ts";
import { Ballast } from "../../../src/dht/storage/disk/ballast.ts";
import { DiskBackend } from "../../../src/dht/storage/disk/disk-backend.ts";
import { FileStore } from "../../../src/dht/storage/disk/file-store.ts";
import { Quarantine } from "../../../src/dht/storage/disk/quarantine.ts";
import { compare } from "../../../src/dht/storage/fs/commit-rule.ts";
import { DirectFiles } from "../../../src/dht/storage/fs/direct-io.ts";
import type { FileSystem } from "../../../src/dht/storage/fs/file-system.ts";
import { folderNames, Layout } from "../../../src/dht/storage/fs/layout.ts";
import type { DiskStageOptions, StagedBytes } from "../../../src/dht/storage/fs/staged-file.ts";
import { DiskStage } from "../../../src/dht/storage/fs/staged-file.ts";
import { StateFile } from "../../../src/dht/storage/fs/state-file.ts";
import { BlobIndex } from "../../../src/dht/storage/segments/blob-index.ts";
import { generationOfRecord } from "../../../src/dht/storage/segments/record-format.ts";
import { SegmentFolder } from "../../../src/dht/storage/segments/segment-folder.ts";
import { SegmentSet } from "../../../src/dht/storage/segments/segment-set.ts";
import { Segments } from "../../../src/dht/storage/segments/segments.ts";
import { listOf, Steps, systemError } from "../../conformance/steps.ts";
import { ManualClock, settle } from "../../support/fakes/manual-clock.ts";
import { SeededRandom } from "../../support/fakes/seeded-random.ts";
import { isPending, streamOf, stub } from "../../support/fakes/stub.ts";
import { IDLE } from "../../support/fakes/unwired.ts";
import { freeCount, pooledBytes } from "../../support/storage/pooled-bytes.ts";

const BYTES = Buffer.from("abc");
const KEY = keyOfBytes(BYTES);
const EIO = systemError("EIO");
const ENOENT = systemError("ENOENT");
const SYNCED = "open sync close";
const REPLACED = `open writeFile sync close rename ${SYNCED}`;
afterEach(() => jest.restoreAllMocks());

/** A file system in which each file has `BYTES`. */
function setUp() {
  const steps = new Steps();
  const stat = { size: 3, isFile: () => true };
  const write = (_bytes: unknown, _at: number, bytesWritten: number) => ({ bytesWritten });
  const read = (into: Buffer) => ({ bytesRead: BYTES.copy(into) });
  const handle = steps.slow({ write, read, stat, writeFile: null, sync: null, datasync: null, close: null });
  const files = steps.slow({
    open: handle,
    rename: null,
    unlink: null,
    mkdir: null,
    rmdir: systemError("ENOTEMPTY"),
    readdir: [],
    readFile: ENOENT,
    lstat: stat,
    stat,
  });
  const options = {
    files,
    root: "/data",
    random: new SeededRandom(1),
    clock: new ManualClock(),
    takeLock: () => steps.instant("release"),
    ...steps.instant("onNotice"),
  };
  return { steps, handle, options };
}

test("a new data folder gets cask.json last, and is unlocked if it can't be read", async () => {
  const { steps, options } = setUp();
  steps.answer("readdir", folderNames().slice(1), [{ name: "a", isDirectory: () => false }], EIO);
  const order = await steps.of(() => FileStore.open(stub(options), jest.fn()));
  expect(order).toMatch(/^mkdir lstat readFile mkdir mkdir mkdir readdir mkdir open\+/);
  expect(order.split("+").at(-1)).toBe(
    `close ${SYNCED} ${SYNCED} ${SYNCED} readdir unlink lstat onNotice ${REPLACED} ${REPLACED} readdir release !STORAGE_FAILED`,
  );
  expect(await steps.answer("readFile", EIO).of(() => FileStore.open(stub(options), jest.fn()))).toBe(
    "mkdir lstat readFile release !BAD_ROOT",
  );
});

test("the file of a blob is durable before it gets its name, and before a former one is removed", async () => {
  const { steps, options, handle } = setUp();
  const store = await FileStore.open(stub(options), jest.fn());
  const staged = stub<StagedBytes>({
    ...sourceOfBytes(BYTES),
    ...steps.slow({ toDurableFile: "a" }),
    ...steps.instant("moved"),
  });
  const commit = (isAbsent?: boolean) => steps.of(() => store.commit(KEY, staged, isAbsent));
  const placed = `toDurableFile rename moved ${SYNCED}`;
  const compared = "open stat read close";
  expect(await commit(true)).toBe(placed);
  expect(await commit()).toBe(`${compared} ${SYNCED} ${SYNCED}`);
  steps.answer("sync", EIO, null);
  expect(await commit(true)).toBe(`${placed} unlink !STORAGE_FAILED`);
  expect(await commit()).toBe(`${compared} ${placed}`);
  // Files in the layout of Go Cask: an equal one, and one that is unreadable.
  steps.answer("open", ENOENT, handle);
  expect(await commit()).toBe(`open ${compared} ${placed} unlink rmdir ${SYNCED}`);
  steps.answer("open", ENOENT, EIO, handle);
  expect(await commit()).toBe(`open open toDurableFile rename ${SYNCED} rmdir ${SYNCED} ${placed}`);
  expect(await steps.of(() => store.probe())).toBe("open write sync close unlink");
  expect(await steps.of(() => store.quarantineBytes(KEY, BYTES))).toBe(`open write sync rename ${SYNCED} close`);
});

test("segments note a loss durably, and write a checkpoint when enough has changed", async () => {
  const { steps, options, handle } = setUp();
  steps.answer("open", handle, handle, ENOENT, handle).answer("stat", { size: 1_000 });
  const segments = await Segments.open(
    stub({
      ...IDLE.segments,
      ...options,
      index: new BlobIndex(),
      lastSegment: 1,
      checkpointEveryBytes: 102,
      ...steps.slow({ onCreated: null }),
    }),
  );
  const store = () => steps.of(() => segments.store(KEY, BYTES, null));
  const ifDue = () => steps.of(() => segments.checkpointIfDue());
  const checkpoint = `open write write write sync close rename ${SYNCED}`;
  const syncsItself = process.platform === "linux";
  const written = syncsItself ? "write" : "write datasync";
  const appended = `stat ${written}`;
  const opened = jest.spyOn(options.files, "open");
  expect(await store()).toBe(`open write sync ${SYNCED} onCreated ${written}`);
  expect(await ifDue()).toBe("");
  const [, flags] = opened.mock.calls[0] as unknown[];
  expect((Number(flags) & constants.O_DSYNC) !== 0).toBe(syncsItself);
  expect([await store(), await ifDue()]).toEqual([`stat+${appended}`, checkpoint]);
  expect(await steps.of(() => segments.noteLoss())).toBe(`open close ${SYNCED} ${checkpoint} unlink`);
  expect(await steps.of(() => segments.deleteAgain([]))).toBe("");
  expect(await steps.of(() => segments.deleteAgain([{ key: KEY, target: { segment: 2, offset: 64 } }]))).toBe(appended);
  expect([await store(), await store(), await ifDue()]).toEqual([appended, appended, ""]);
  expect(await steps.of(() => segments.close())).toBe(`close ${checkpoint}`);
  expect(await steps.of(() => segments.close())).toBe("");
});

test("a disk keeps a corrupt record in quarantine before it gives it up, and is unlocked last", async () => {
  const steps = new Steps();
  const place = { segment: 1, offset: 64, sizeBytes: 3 };
  const begin = (commit: DiskStageOptions["commit"], sizeBytes = 3) => ({
    commit: () => commit(KEY, stub({ ...sourceOfBytes(BYTES), sizeBytes })),
  });
  const disk = {
    root: { settings: { format: 2 } },
    layout: {},
    ballast: new Ballast(stub({ stat: async () => null }), "", jest.fn()),
    staging: { begin, diskSpace: async () => null, ...steps.slow({ abortAll: null }) },
    ...steps.slow({ quarantineBytes: null, commit: null }),
    ...steps.instant("release"),
  };
  const segments = {
    set: new SegmentSet(new BlobIndex()),
    find: () => place,
    ...steps.slow({
      read: EIO,
      store: null,
      delete: null,
      move: true,
      isInPlace: false,
      finishRecovery: null,
      checkpointIfDue: null,
      deleteLeftovers: null,
      close: null,
    }),
  };
  jest.spyOn(FileStore, "open").mockResolvedValue(stub<FileStore>(disk));
  jest.spyOn(Segments, "open").mockRejectedValueOnce(EIO).mockResolvedValue(stub<Segments>(segments));
  const open = () =>
    DiskBackend.open(stub({ segmentBlobMaxBytes: 3, clock: new ManualClock(), ...steps.instant("onNotice") }));
  expect(await steps.of(open)).toBe("release !STORAGE_FAILED");
  const backend = await open();
  const commit = (sizeBytes: number) => steps.of(async () => (await backend.stage(sizeBytes)).commit(KEY));
  expect(await commit(3)).toBe("read read quarantineBytes store");
  expect(await commit(4)).toBe("read read quarantineBytes commit delete");
  expect(await steps.of(() => backend.quarantine(KEY, generationOfRecord(place)))).toBe("read quarantineBytes delete");
  expect([steps.args["quarantineBytes"], segments.set.index.mayBeFile(KEY)]).toEqual([[KEY, new Uint8Array()], true]);
  steps.answer("read", { bytes: BYTES, isIntact: true }, { bytes: BYTES, isIntact: false });
  expect(await commit(3)).toBe("read isInPlace move");
  expect(await commit(3)).toBe("read move");
  expect(await steps.answer("move", EIO).of(async () => backend.tryReadSmall(KEY, 3))).toBe("read move onNotice");
  expect(steps.result).not.toHaveProperty("generation", generationOfRecord(place));
  expect(await steps.of(() => backend.compact(new AbortController().signal))).toBe(
    "finishRecovery checkpointIfDue deleteLeftovers",
  );
  expect(await steps.of(() => backend.close())).toBe("abortAll close release");
});

describe("a disk", () => {
  async function diskOf(find: () => object | null, segmentBlobMaxBytes = 3) {
    const steps = new Steps();
    const staging = steps.slow({ begin: null, abortAll: null });
    const disk = {
      root: { settings: { format: 2 } },
      layout: {},
      ballast: new Ballast(stub({ stat: async () => null }), "", jest.fn()),
      staging: { ...staging, diskSpace: async () => null },
      keys: () => streamOf(KEY),
      fingerprints: { keys: () => streamOf() },
      ...steps.slow({ delete: true, probe: settle }),
      ...steps.instant("release"),
    };
    const set = new SegmentSet(new BlobIndex());
    jest.spyOn(FileStore, "open").mockResolvedValue(stub<FileStore>(disk));
    jest
      .spyOn(Segments, "open")
      .mockResolvedValue(
        stub<Segments>({ set, find, ...steps.slow({ read: EIO, isInPlace: EIO, restoreHeaders: null, close: null }) }),
      );
    return {
      steps,
      index: set.index,
      backend: await DiskBackend.open(stub({ clock: { nowMs: () => 0 }, segmentBlobMaxBytes })),
    };
  }

  test.each([
    [0, "read !EIO"],
    [1, "read read read !EIO"],
  ])("reads a record that moves by %i segments each time: %s", async (step, expected) => {
    let finds = 0;
    const { steps, backend } = await diskOf(() => ({ segment: step * finds++ }));
    expect(await steps.of(() => backend.get(KEY))).toBe(expected);
  });

  test("lets nobody rely on a record whose segment can't be checked", async () => {
    const { steps, backend } = await diskOf(() => ({ segment: 1, offset: 64 }));
    steps.answer("read", { bytes: BYTES, isIntact: true });
    expect((await backend.get(KEY))?.generation).not.toBe((await backend.stat(KEY))?.generation);
  });

  test.each([
    [0, 0, 0],
    [1, 1, undefined],
    [1, 2, 2],
  ])("with records up to %i bytes, checks for %i bytes the space of %s", async (maxBytes, size, checked) => {
    const { steps, backend } = await diskOf(() => null, maxBytes);
    await backend.stage(size);
    expect(steps.args["begin"]?.[1]).toBe(checked);
  });

  test("restores headers before a complete listing, and knows listed files until they are deleted", async () => {
    const { steps, backend, index } = await diskOf(() => null);
    expect(await steps.of(() => listOf(backend.keys(KEY)))).toBe("");
    expect(await steps.of(() => listOf(backend.keys()))).toBe("restoreHeaders");
    expect(index.count).toBe(1);
    await backend.delete(KEY, stub({}));
    expect(index.count).toBe(0);
  });

  test("stays locked until running operations have ended", async () => {
    const { steps, backend } = await diskOf(() => null);
    const probe = Promise.withResolvers<void>();
    steps.answer("probe", () => probe.promise);
    void backend.probe();
    const closing = backend.close();
    expect(await isPending(closing)).toBe(true);
    probe.resolve();
    await closing;
  });
});

test.each([
  ["EMFILE", /too few files \(EMFILE\): raise the limit/],
  ["ENOTDIR", /a file has this name/],
  ["EROFS", /must be able to write to it: .* mounted and not read-only$/],
  ["ENOSPC", /^no space left while preparing/],
])("a data folder that fails with %s is rejected with advice", async (code, advice) => {
  const { steps, options } = setUp();
  steps.answer("mkdir", systemError(code));
  await expect(FileStore.open(stub(options), jest.fn())).rejects.toMatchObject({
    message: expect.stringMatching(advice),
    cause: { code },
  });
});

test("an unreadable quarantine is not taken for an empty one", async () => {
  const { steps, options } = setUp();
  const quarantine = new Quarantine(stub(options.files), new Layout("/data"), options.random);
  await quarantine.take(KEY, "a");
  expect(steps.args["rename"]?.[1]).toMatch(/^\/data\/quarantine\/\w{40}\.\w{16}$/);
  steps.answer("lstat", EIO).answer("readdir", EIO);
  expect(await steps.of(() => quarantine.holds(KEY))).toBe("lstat !STORAGE_FAILED");
  expect(await steps.of(() => quarantine.count())).toBe("readdir !STORAGE_FAILED");
});

test.each<[string, (files: FileSystem) => Promise<unknown>]>([
  ["state file", (files) => new StateFile("/", "a", files).write({})],
  ["segment", (files) => new SegmentFolder(files, "/").create(1, new SeededRandom(1), settle)],
  [
    "directly written file",
    (files) => new DirectFiles(files).create("a", pooledBytes(new BufferPool(65_536, 1, { aligned: true }), "a")),
  ],
])("only its owner may write to a new %s", async (_name, create) => {
  const open = jest.fn().mockRejectedValue(EIO);
  await create(stub({ open, mkdir: jest.fn() })).catch(() => undefined);
  expect(open.mock.calls.filter(([, , mode]) => mode !== 0o644)).toEqual([]);
});

describe("a staged upload", () => {
  const LARGE = Buffer.alloc(8_388_608);

  function stageOf(large = false, budget = new ByteBudget(2 ** 21)) {
    const { steps, options } = setUp();
    const pool = new BufferPool(1_114_112, 1);
    const stage = new DiskStage(
      stub({
        ...options,
        layout: new Layout("/data"),
        budget,
        pool,
        large,
        ...steps.slow({ diskSpace: { freeBytes: 67_108_864, totalBytes: 2 ** 40 } }),
        ...steps.instant("onEnd"),
      }),
    );
    return {
      steps,
      stage,
      pool,
      write: (bytes: number) => steps.of(() => stage.write(LARGE.subarray(0, bytes)).then(settle)),
    };
  }

  test.each([
    { syncsEarly: false, firstMib: 16 },
    { syncsEarly: true, firstMib: 4 },
    { syncsEarly: true, isTemporary: true, firstMib: 16 },
  ])("starts a sync after $firstMib MiB, and waits for it only after 16 MiB more", async (variant) => {
    const { syncsEarly, isTemporary, firstMib } = variant;
    const sync = Promise.withResolvers<void>();
    const handle = {
      write: async (_: Buffer, _at: number, bytesWritten: number) => ({ bytesWritten }),
      datasync: jest.fn(() => sync.promise),
    };
    const files = { open: async () => handle };
    const stage = new DiskStage(
      stub({
        ...setUp().options,
        files,
        layout: new Layout("/data"),
        budget: new ByteBudget(0),
        large: true,
        isTemporary,
        diskSpace: async () => ({ freeBytes: 2 ** 40, totalBytes: 2 ** 40 }),
      }),
    );
    const syncsAfter = (bytes: number) =>
      stage.write(Buffer.alloc(bytes)).then(() => handle.datasync.mock.calls.length);
    if (syncsEarly) stage.syncEarly();
    expect(await syncsAfter(firstMib * 2 ** 20 - 1)).toBe(0);
    expect(await syncsAfter(1)).toBe(1);
    expect(await syncsAfter(2 ** 24 - 1)).toBe(1);
    const waiting = syncsAfter(1);
    expect(await Promise.race([waiting, settle()])).toBeUndefined();
    sync.resolve();
    expect(await waiting).toBe(2);
  });

  test("checks every 8 MiB that 64 MiB are free", async () => {
    const { steps, stage, write } = stageOf(true);
    const calls: string[] = [];
    for (let i = 0; i < 4; i++) calls.push(await write(8_388_607), await write(1));
    const round = "write, diskSpace write, write, diskSpace write datasync";
    expect(calls.join(", ")).toBe(`open ${round}, ${round}`);
    expect(steps.args["open"]).toEqual([expect.stringMatching(/^\/data\/stage\/\w{32}$/), expect.any(Number), 0o644]);
    steps.answer("diskSpace", { freeBytes: 67_108_863, totalBytes: 2 ** 40 });
    expect(await write(8_388_608)).toBe("diskSpace !NO_SPACE");
    expect(await steps.of(() => stage.abort())).toBe("close unlink onEnd");
  });

  test.each<[string, (stage: DiskStage) => Promise<unknown>]>([
    ["its last sync", (stage) => stage.toDurableFile()],
    ["its removal", (stage) => stage.abort()],
    ["the next sync", (stage) => stage.write(LARGE).then(() => stage.write(LARGE))],
  ])("waits for a running sync before %s", async (_name, next) => {
    const { steps, stage, write } = stageOf(true);
    steps.answer("datasync", () => new Promise(() => undefined));
    await write(LARGE.length);
    await write(LARGE.length);
    expect(await isPending(next(stage))).toBe(true);
  });

  test.each([
    [1, true],
    [1_114_112, true],
    [1_114_113, false],
  ])("of %i bytes stays in memory: %s", async (size, isInMemory) => {
    const { stage } = stageOf();
    await stage.write(Buffer.alloc(size));
    expect(stage.inMemory() !== undefined).toBe(isInMemory);
  });

  test("appends a second chunk to a single byte, and keeps its memory for other replicas once it is a file", async () => {
    const { stage } = stageOf();
    for (const text of ["a", "b"]) await stage.write(Buffer.alloc(1, text));
    expect(String(stage.inMemory())).toBe("ab");
    const queued = stage.inMemory();
    await stage.toDurableFile();
    expect(String(queued)).toBe("ab");
  });

  test("takes the footer of an object without moving its bytes", async () => {
    const { stage } = stageOf();
    await stage.write(Buffer.alloc(100_000));
    await stage.write(Buffer.alloc(2_000));
    expect(stage.inMemory()?.buffer.byteLength).toBeLessThan(105_000);
  });

  test.each([
    [524_288, 1],
    [524_289, 0],
  ])("of %i bytes leaves %i pooled buffers free, until it outgrows the memory", async (size, free) => {
    const { stage, pool } = stageOf();
    await stage.write(Buffer.alloc(size));
    expect(freeCount(pool)).toBe(free);
    await stage.write(Buffer.alloc(pool.bufferBytes));
    expect(freeCount(pool)).toBe(1);
  });
});

test.each([
  ["ab,c", "a,bc", "equal"],
  ["ab,c", "a,bx", "other"],
  ["abc", "xbc", "other"],
  ["abc", "ab", "other"],
  ["x,bc", "abc", "corrupt"],
])("a replica with the chunks %s, compared with an upload of %s, is %s", async (stored, staged, expected) => {
  const chunksOf = (text: string) => streamOf(...text.split(",").map((chunk) => Buffer.from(chunk)));
  const upload = chunksOf(staged);
  const close = jest.spyOn(upload, "return");
  expect(
    await compare(KEY, { sizeBytes: 3, chunks: () => chunksOf(stored) }, { sizeBytes: 3, read: () => upload }),
  ).toBe(expected);
  expect(close).toHaveBeenCalledTimes(1);
});

test("a checkpoint is due after 256 MiB", async () => {
  const { steps, options, handle } = setUp();
  steps.answer("open", handle, handle, ENOENT, handle);
  const segments = await Segments.open(
    stub({ ...IDLE.segments, ...options, index: new BlobIndex(), lastSegment: 0, onCreated: settle }),
  );
  const checkpoint = jest.spyOn(segments, "checkpoint").mockResolvedValue();
  const bytes = Buffer.alloc(1_048_576 - 48);
  for (let i = 0; i < 256; i++) await segments.store(KEY, bytes, null).then(() => segments.checkpointIfDue());
  expect(checkpoint).toHaveBeenCalledTimes(1);
});

test("a disk has 32 MiB for large reads, and 32 MiB for staged uploads", async () => {
  const take = jest.spyOn(ByteBudget.prototype, "tryTake");
  const store = await FileStore.open(stub(setUp().options), jest.fn());
  await store.probe();
  expect([store.readBudget, ...take.mock.contexts]).toMatchObject([
    { freeBytes: 33_554_432 },
    { freeBytes: 33_554_432 },
  ]);
});
