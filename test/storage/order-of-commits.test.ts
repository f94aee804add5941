import { keyOfBytes } from "../../src/core/key.ts";
import { SeededRandom } from "../../src/core/random.ts";
import { sourceOfBytes } from "../../src/peer/peer.ts";
import { DiskBackend } from "../../src/storage/disk/disk-backend.ts";
import { FileStore } from "../../src/storage/disk/file-store.ts";
import { folderNames } from "../../src/storage/fs/layout.ts";
import type { DiskStageOptions, StagedBytes } from "../../src/storage/fs/staged-file.ts";
import { BlobIndex } from "../../src/storage/segments/blob-index.ts";
import { seenAt } from "../../src/storage/segments/record-format.ts";
import { SegmentSet } from "../../src/storage/segments/segment-set.ts";
import { Segments } from "../../src/storage/segments/segments.ts";
import { Steps, systemError } from "../conformance/steps.ts";
import { ManualClock } from "../support/fakes/manual-clock.ts";
import { stub } from "../support/fakes/stub.ts";

const BYTES = Buffer.from("abc");
const KEY = keyOfBytes(BYTES);
const [EIO, ENOENT] = [systemError("EIO"), systemError("ENOENT")];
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
  const order = await steps.of(() => FileStore.open(stub(options)));
  expect(order).toMatch(/^mkdir lstat readFile mkdir mkdir mkdir readdir mkdir open\+/);
  expect(order.split("+").at(-1)).toBe(
    `close ${SYNCED} ${SYNCED} ${SYNCED} readdir unlink lstat onNotice ${REPLACED} ${REPLACED} readdir release !STORAGE_FAILED`,
  );
  expect(await steps.answer("readFile", EIO).of(() => FileStore.open(stub(options)))).toBe(
    "mkdir lstat readFile release !BAD_ROOT",
  );
});

test("the file of a blob is durable before it gets its name, and before a former one is removed", async () => {
  const { steps, options, handle } = setUp();
  const store = await FileStore.open(stub(options));
  const staged = stub<StagedBytes>({
    ...sourceOfBytes(BYTES),
    ...steps.slow({ toDurableFile: "a" }),
    ...steps.instant("moved"),
  });
  const commit = (isAbsent?: boolean) => steps.of(() => store.commit(KEY, staged, isAbsent));
  const [placed, compared] = [`toDurableFile rename moved ${SYNCED}`, "open stat read close"];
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
  steps.answer("open", handle, handle, ENOENT, handle);
  const segments = await Segments.open(
    stub({
      ...options,
      index: new BlobIndex(),
      lastSegment: 1,
      checkpointEveryBytes: 102,
      ...steps.slow({ onCreated: null }),
    }),
  );
  const store = () => steps.of(() => segments.store(KEY, BYTES, null));
  const ifDue = () => steps.of(() => segments.checkpointIfDue());
  const [appended, checkpoint] = ["write datasync+stat+stat", `open write write write sync close rename ${SYNCED}`];
  expect([await store(), await ifDue()]).toEqual([`open write sync ${SYNCED} onCreated ${appended}`, ""]);
  expect([await store(), await ifDue()]).toEqual([appended, checkpoint]);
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
    staging: { begin, ...steps.slow({ abortAll: null }) },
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
      checkpointIfDue: null,
      deleteLeftovers: null,
      close: null,
    }),
  };
  jest.spyOn(FileStore, "open").mockResolvedValue(stub<FileStore>(disk));
  jest.spyOn(Segments, "open").mockRejectedValueOnce(EIO).mockResolvedValue(stub<Segments>(segments));
  const open = () => DiskBackend.open(stub({ segmentBlobMaxBytes: 3, ...steps.instant("onNotice") }));
  expect(await steps.of(open)).toBe("release !STORAGE_FAILED");
  const backend = await open();
  const commit = (sizeBytes: number) => steps.of(async () => (await backend.stage(sizeBytes)).commit(KEY));
  expect(await commit(3)).toBe("read read quarantineBytes store");
  expect(await commit(4)).toBe("read read quarantineBytes commit delete");
  expect(await steps.of(() => backend.quarantine(KEY, seenAt(place)))).toBe("read quarantineBytes delete");
  expect([steps.args["quarantineBytes"], segments.set.index.mayBeFile(KEY)]).toEqual([[KEY, new Uint8Array()], true]);
  steps.answer("read", { bytes: BYTES, isIntact: true }, { bytes: BYTES, isIntact: false });
  expect([await commit(3), await commit(3)]).toEqual(["read isInPlace move", "read move"]);
  expect(await steps.answer("move", EIO).of(async () => backend.tryReadSmall(KEY, 3))).toBe("read move onNotice");
  expect(steps.result).not.toHaveProperty("generation", seenAt(place));
  expect(await steps.of(() => backend.compact(new AbortController().signal))).toBe("checkpointIfDue deleteLeftovers");
  expect(await steps.of(() => backend.close())).toBe("abortAll close release");
});
