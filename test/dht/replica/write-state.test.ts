import { CaskError } from "../../../src/core/errors.ts";
import { WHOLE_BLOB_MAX_BYTES } from "../../../src/core/limits.ts";
import { silentLogger } from "../../../src/core/log.ts";
import {
  BACKLOG_WAIT_MAX_MS,
  COMMIT_TIMEOUT_MS,
  CONFLICT_READ_ONLY_MS,
  DISK_STALL_MS,
  SLOW_STEP_MS,
  WriteState,
} from "../../../src/dht/replica/write-state.ts";
import { ManualClock, settle } from "../../support/fakes/manual-clock.ts";
import { slow, whileBlocked } from "../../support/fakes/slow.ts";
import { spyLog, stub } from "../../support/fakes/stub.ts";
import { IDLE } from "../../support/fakes/unwired.ts";

/** On a volume of at least 1 GiB. */
const STAGE_RESERVE_BYTES = 64 * 2 ** 20;

const KEEP = 1_000_000_000;

function setUp({
  writeable = true,
  isInBucket = false,
  freeBytes = (10 * KEEP) as number | null,
  totalBytes = null as number | null,
} = {}) {
  const clock = new ManualClock();
  const disk = {
    freeBytes,
    stagedBytes: 0,
    hasStages: false,
    fails: false,
    looks: 0,
    probe: async (): Promise<void> => undefined,
  };
  const backend = {
    probe: () => disk.probe(),
    space: async () => {
      disk.looks++;
      if (disk.fails) throw new Error("the disk is gone");
      return { freeBytes: disk.freeBytes, stagedBytes: disk.stagedBytes, hasStages: disk.hasStages, totalBytes };
    },
  };
  const log = silentLogger();
  const warnings: string[] = [];
  const errors: string[] = [];
  const watch = new WriteState({
    ...IDLE.writes,
    backend,
    keepFreeBytes: KEEP,
    writeable,
    isInBucket,
    clock,
    log: {
      ...log,
      info: () => undefined,
      warn: (_fields: object, message: string) => void warnings.push(message),
      error: (_fields: object, message: string) => void errors.push(message),
    } as never,
  });
  const look = async (bytes: number | null) => {
    disk.freeBytes = bytes;
    await watch.look(0);
    return watch.isWriteable;
  };
  return { clock, disk, watch, look, warnings, errors };
}

describe("free space", () => {
  test("fast uploads stop at CASK_KEEP_FREE, and cause no checks while there is room", async () => {
    const { watch, look, disk } = setUp();
    await look(KEEP + 1_000);
    const upload = async () => {
      await watch.charge(300);
      disk.freeBytes = Number(disk.freeBytes) - 300;
    };
    for (let i = 0; i < 3; i++) await upload();
    expect(disk.looks).toBe(1);
    await upload();
    await expect(upload()).rejects.toMatchObject({ code: "NO_SPACE" });
  });

  test("a node reports its shortage with the first upload that it refuses", async () => {
    const { watch, look, disk } = setUp();
    await look(KEEP + 1);
    disk.freeBytes = KEEP - 1;
    await expect(watch.charge(300)).rejects.toMatchObject({ code: "NO_SPACE" });
    expect(watch.shortage).toBe("upload");
    expect(watch.isWriteable).toBe(false);
  });

  test("replicas leave the space free that a backlog of metadata is about to take", async () => {
    const backend = { space: async () => ({ freeBytes: KEEP + 1_000, totalBytes: null }) };
    let reserved = 2_000;
    const options = { backend, keepFreeBytes: KEEP, writeable: true, clock: new ManualClock(), log: silentLogger() };
    const watch = new WriteState({ ...IDLE.writes, ...options, reservedBytes: () => reserved });
    await watch.look(0);
    await expect(watch.charge(100)).rejects.toMatchObject({ code: "NO_SPACE" });
    reserved = 0;
    expect(watch.charge(100)).toBeUndefined();
  });

  test("concurrent checks don't forget an upload that began after them", async () => {
    const { watch, look, disk } = setUp();
    await look(KEEP + 1_000);
    await watch.charge(400);
    disk.freeBytes = KEEP + 600;
    await Promise.all([watch.look(0), watch.look(0), watch.charge(400)]);
    await watch.charge(100);
    disk.freeBytes = KEEP - 1;
    await expect(watch.charge(200)).rejects.toMatchObject({ code: "NO_SPACE" });
  });

  test("staged uploads don't make the node read-only, and those that fit are stored", async () => {
    const { watch, look, disk } = setUp();
    const sizeBytes = 30 * 2 ** 20;
    disk.stagedBytes = 4 * sizeBytes;
    expect(await look(KEEP + 1 - 3 * sizeBytes)).toBe(true);
    const results = await Promise.allSettled([1, 2, 3, 4].map(() => chargeStaged()));
    expect(results.map(({ status }) => status)).toEqual(["fulfilled", "fulfilled", "rejected", "rejected"]);

    async function chargeStaged() {
      const checking = watch.charge(sizeBytes);
      if (checking) await checking;
      disk.stagedBytes -= sizeBytes;
    }
  });

  test("needs no margin after a shortage that a discarded upload may have caused", async () => {
    const { look, disk } = setUp();
    disk.hasStages = true;
    expect(await look(KEEP / 2)).toBe(false);
    disk.hasStages = false;
    expect(await look(KEEP)).toBe(true);
  });

  test("a large replica that is yet to be fetched is refused below CASK_KEEP_FREE", async () => {
    const { watch, look, disk } = setUp();
    await look(KEEP + 1);
    disk.freeBytes = KEEP - 1;
    await expect(watch.charge(30 * 2 ** 20)).rejects.toMatchObject({ code: "NO_SPACE" });
  });

  test("remembers for a minute that an upload could not be staged", async () => {
    const { watch, look, clock } = setUp();
    await look(KEEP + 1);
    await expect(watch.admit(KEEP + 2 ** 30)).rejects.toMatchObject({ code: "NO_SPACE" });
    await watch.admit(1);
    expect(watch.hasLackedRoom).toBe(true);
    await clock.advance(60_000);
    expect(watch.hasLackedRoom).toBe(false);
  });

  test("makes the node read-only below CASK_KEEP_FREE, with a message that says what to do", async () => {
    const { watch, look, warnings } = setUp();
    expect(await look(KEEP)).toBe(true);
    expect(await look(KEEP - 1)).toBe(false);
    expect(watch.isLow).toBe(true);
    expect(watch.reason).toContain("CASK_KEEP_FREE");
    expect(warnings.join()).toContain("lower CASK_KEEP_FREE");
  });

  test("must exceed the limit by a margin before the node is writeable again", async () => {
    const { look } = setUp();
    await look(KEEP - 1);
    expect(await look(KEEP + 1)).toBe(false);
    expect(await look(1.1 * KEEP)).toBe(true);
    expect(await look(KEEP + 1)).toBe(true);
  });

  test("is checked before an upload, but only once for many concurrent ones", async () => {
    const { clock, disk, watch } = setUp();
    await watch.admit(10);
    await watch.admit(10);
    expect(disk.looks).toBe(1);
    await clock.advance(1_000);
    await watch.admit(10);
    expect(disk.looks).toBe(2);
  });

  test("stays unchanged after a failed check, and the next check counts", async () => {
    const { disk, watch, look, warnings } = setUp();
    await look(KEEP - 1);
    disk.fails = true;
    await look(10 * KEEP);
    expect(watch.isWriteable).toBe(false);
    expect(warnings).toHaveLength(2);
    disk.fails = false;
    expect(await look(10 * KEEP)).toBe(true);
  });

  test("that can't be read makes the node test a write, and report a missing folder", async () => {
    const { disk, watch } = setUp();
    disk.fails = true;
    disk.probe = async () => {
      const cause = Object.assign(new Error("no such file or directory"), { code: "ENOENT" });
      throw new CaskError("STORAGE_FAILED", "storage failed", cause);
    };
    await watch.check();
    expect(watch.reason).toContain("data folder is missing");
  });

  test("rejects an upload that does not fit before its body is read, while a small one can still be forwarded", async () => {
    const { watch, look } = setUp({ totalBytes: 2 ** 30 });
    await look(STAGE_RESERVE_BYTES + 5_000_000);
    await expect(watch.admit(6_000_000)).rejects.toMatchObject({ code: "NO_SPACE" });
    await watch.admit(4_000_000);
    await look(STAGE_RESERVE_BYTES - 1);
    await expect(watch.admit(undefined)).rejects.toMatchObject({ code: "NO_SPACE" });
    await watch.admit(WHOLE_BLOB_MAX_BYTES);
  });
});

test("CASK_WRITEABLE=false applies however much space is free", async () => {
  const { watch, look } = setUp({ writeable: false });
  expect(await look(100 * KEEP)).toBe(false);
  expect(watch.reason).toBe("CASK_WRITEABLE is false");
});

test("unknown free space does not make the node read-only", async () => {
  const { watch, look } = setUp();
  expect(await look(null)).toBe(true);
  expect(watch.freeBytes).toBeNull();
  await watch.admit(undefined);
});

describe("failed writes", () => {
  async function failing(probe: () => Promise<void>) {
    const all = setUp();
    all.disk.probe = probe;
    all.watch.begun();
    const probing = all.watch.probe();
    await settle();
    return { ...all, probing };
  }

  test("make the node read-only until one succeeds", async () => {
    const { watch, disk, errors, probing } = await failing(async () => {
      throw new CaskError("STORAGE_FAILED", "EROFS: read-only file system");
    });
    await probing;
    expect(watch.isWriteable).toBe(false);
    expect(watch.reason).toEqual(expect.stringContaining("EROFS: read-only file system"));
    expect(errors.join()).toContain("EROFS");
    disk.probe = async () => undefined;
    await watch.probe();
    expect(watch.reason).toBeNull();
  });

  test("make the node read-only if they hang, until they end", async () => {
    const { promise, resolve } = Promise.withResolvers<void>();
    const { clock, watch, probing } = await failing(() => promise);
    await clock.advance(DISK_STALL_MS);
    await probing;
    expect(watch.isWriteable).toBe(false);
    expect(watch.isHanging).toBe(true);
    const again = watch.probe();
    resolve();
    await again;
    expect(watch.isWriteable).toBe(true);
    expect(watch.isHanging).toBe(false);
  });

  test("are not assumed on a busy disk as long as uploads become durable", async () => {
    const { promise, resolve } = Promise.withResolvers<void>();
    const { clock, watch, probing } = await failing(() => promise);
    for (let i = 0; i < 10; i++) {
      await clock.advance(DISK_STALL_MS - 1);
      await watch.durable(Promise.resolve(), 1);
    }
    expect(watch.isWriteable).toBe(true);
    resolve();
    await probing;
    expect(watch.isWriteable).toBe(true);
  });

  test("are tested for only if an upload started and none has become durable since", async () => {
    const { watch, disk } = setUp();
    disk.probe = jest.fn(async () => undefined);
    await watch.probe();
    watch.begun();
    await watch.durable(Promise.resolve(), 1);
    await watch.probe();
    expect(disk.probe).not.toHaveBeenCalled();
    watch.begun();
    await watch.probe();
    expect(disk.probe).toHaveBeenCalledTimes(1);
  });

  test("advise checking the credentials, and no disk, if the backend is a bucket", async () => {
    const { watch, disk } = setUp({ isInBucket: true });
    disk.probe = () => Promise.reject(new Error("ExpiredToken"));
    watch.begun();
    await watch.probe();
    expect(watch.reason).toContain("ExpiredToken. Check the S3 server, and this node's credentials");
  });

  test.each([
    ["ENOSPC", /no free inodes/],
    ["EDQUOT", /quota/],
  ])("make the node read-only if %s contradicts the free space", async (code, reason) => {
    let isFull = true;
    const { watch, look, probing } = await failing(async () => {
      if (isFull) throw new CaskError("NO_SPACE", "no space left", Object.assign(new Error(code), { code }));
    });
    await probing;
    expect(watch.reason).toMatch(reason);
    await look(KEEP - 1);
    expect(watch.reason).toMatch(/CASK_KEEP_FREE/);
    await look(2 * KEEP);
    isFull = false;
    await watch.probe();
    expect(watch.isWriteable).toBe(true);
  });
});

describe("an upload on a busy disk", () => {
  const begin = () => {
    const all = setUp();
    all.disk.probe = jest.fn(async () => undefined);
    all.watch.begun();
    const failure = all.watch.durable(new Promise(() => undefined), 1).catch((error: unknown) => error);
    return { ...all, failure };
  };

  test("waits while others become durable, but not forever", async () => {
    const { clock, watch, failure } = begin();
    for (let ms = 1_000; ms < COMMIT_TIMEOUT_MS; ms += 1_000) {
      await clock.advance(1_000);
      await watch.durable(Promise.resolve(), 1);
    }
    expect(await Promise.race([failure, settle().then(() => "waiting")])).toBe("waiting");
    await clock.advance(1_001);
    expect(await failure).toMatchObject({ code: "STORAGE_FAILED" });
  });

  test("fails if none becomes durable, and the disk is tested", async () => {
    const { clock, disk, failure } = begin();
    await clock.advance(DISK_STALL_MS + 1);
    expect(await failure).toMatchObject({ code: "STORAGE_FAILED" });
    expect(disk.probe).toHaveBeenCalledTimes(1);
  });
});

describe("another process with the same UUID", () => {
  test("makes this node read-only until it has not been seen for a while", async () => {
    const clock = new ManualClock();
    const backend = { space: async () => ({ freeBytes: null, totalBytes: null }) };
    const writes = new WriteState({
      ...IDLE.writes,
      backend,
      keepFreeBytes: 0,
      writeable: true,
      clock,
      log: silentLogger(),
    });
    writes.noteConflict();
    expect(writes.reason).toBe("another node with the same UUID is alive");
    await clock.advance(CONFLICT_READ_ONLY_MS - 1);
    writes.noteConflict();
    await clock.advance(CONFLICT_READ_ONLY_MS - 1);
    expect(writes.isWriteable).toBe(false);
    await clock.advance(1);
    expect(writes.inConflict).toBe(false);
    expect(writes.isWriteable).toBe(true);
  });
});

function withSlowDisk() {
  const clock = new ManualClock();
  const log = spyLog();
  const backend = { space: slow({ freeBytes: 100 }), probe: slow() };
  return {
    backend,
    clock,
    log,
    writes: new WriteState(stub({ ...IDLE.writes, backend, clock, keepFreeBytes: 100, writeable: true, log })),
  };
}

test("each change of the state is logged once, and a full disk is no second failure", async () => {
  const { backend, log, writes } = withSlowDisk();
  const linesAfterCheck = async () => {
    await whileBlocked(backend.probe, () => writes.check());
    expect(writes.isHanging).toBe(false);
    return {
      errors: log.error.mock.calls.length,
      warnings: log.warn.mock.calls.length,
      infos: log.info.mock.calls.length,
    };
  };
  await whileBlocked(backend.space, () => writes.check());
  expect(backend.probe).not.toHaveBeenCalled();
  await writes.admit(1);
  backend.probe.mockRejectedValue(new CaskError("NO_SPACE", "full"));
  for (let i = 0; i < 2; i++) expect(await linesAfterCheck()).toEqual({ errors: 1, warnings: 0, infos: 0 });
  backend.space.mockResolvedValue({ freeBytes: 99 });
  for (let i = 0; i < 2; i++) expect(await linesAfterCheck()).toEqual({ errors: 1, warnings: 1, infos: 1 });
  backend.space.mockResolvedValue({ freeBytes: 200 });
  backend.probe.mockResolvedValue(undefined);
  expect(await linesAfterCheck()).toEqual({ errors: 1, warnings: 1, infos: 2 });
});

test("an upload must leave 64 MiB of the space that was just read", async () => {
  const { backend, writes } = withSlowDisk();
  backend.space.mockImplementation(slow({ freeBytes: 67_108_864, totalBytes: 2 ** 30 }));
  await expect(writes.admit(2e6)).rejects.toMatchObject({ code: "NO_SPACE" });
  await writes.admit(undefined);
  expect(backend.space).toHaveBeenCalledTimes(1);
});

test.each([
  ["alone", 6_000],
  ["beside others", 60_000],
])("a commit of 20 MB that hangs %s fails after %i ms", async (how, ms) => {
  const { clock, writes } = withSlowDisk();
  const failure = writes.durable(new Promise(() => undefined), 2e7).catch(() => clock.nowMs());
  for (let i = 0; i < 30; i++) {
    await clock.advance(5_000);
    if (how !== "alone") await writes.durable(Promise.resolve(), 1);
  }
  expect(await failure).toBe(ms);
});

test("a conflict ends after 30 s", async () => {
  const { clock, writes } = withSlowDisk();
  writes.noteConflict();
  await clock.advance(30_000);
  expect(writes.isWriteable).toBe(true);
});

test("an idle node finds a failed drive when it is asked, with at most one write per second", async () => {
  const { clock, disk, watch, look } = setUp();
  await look(10 * KEEP);
  await watch.testDrive();
  disk.probe = () => Promise.reject(new Error("read-only file system"));
  await watch.testDrive();
  expect(watch.isFailing).toBe(false);
  await clock.advance(1_000);
  await watch.testDrive();
  expect(watch.isFailing).toBe(true);
});

describe("a step of staging", () => {
  const never = () => new Promise<never>(() => undefined);

  test("fails once a test write hangs too, and the node learns of the failure once", async () => {
    const { clock, disk, watch } = setUp();
    await watch.look();
    const onFailure = jest.fn();
    watch.onFailure(onFailure);
    disk.probe = never;
    const outcome = watch.unlessHanging(never()).catch((error: unknown) => error);
    await clock.advance(DISK_STALL_MS + 2 * SLOW_STEP_MS);
    expect(await outcome).toMatchObject({ code: "STORAGE_FAILED" });
    await clock.advance(DISK_STALL_MS);
    expect(onFailure).toHaveBeenCalledTimes(1);
  });

  test.each([
    ["a bucket, which charges for it", { freeBytes: null }],
    ["a node that must not write", { writeable: false }],
  ])("causes no test write on %s", async (_where, options) => {
    const { clock, disk, watch } = setUp(options);
    await watch.look();
    disk.probe = jest.fn(async () => undefined);
    void watch.unlessHanging(never());
    await clock.advance(DISK_STALL_MS);
    expect(disk.probe).not.toHaveBeenCalled();
  });

  test("goes on while a slow disk may be busy with what other uploads have staged, but not for ever", async () => {
    const { clock, disk, watch } = setUp();
    await watch.look();
    disk.probe = never;
    const stuck = watch.unlessHanging(never(), 2 ** 30).catch((error: unknown) => error);
    const slowStep = clock.sleep(4 * DISK_STALL_MS).then(() => "written");
    const outcome = watch.unlessHanging(slowStep).catch((error: unknown) => error);
    await clock.advance(BACKLOG_WAIT_MAX_MS + SLOW_STEP_MS);
    expect(await outcome).toBe("written");
    expect(await stuck).toMatchObject({ code: "STORAGE_FAILED" });
  });

  test("may take long on a disk that completes other writes", async () => {
    const { clock, watch } = setUp();
    await watch.look();
    const step = watch.unlessHanging(clock.sleep(4 * DISK_STALL_MS).then(() => "written"));
    await clock.advance(4 * DISK_STALL_MS);
    expect(await step).toBe("written");
  });
});

test("a node above CASK_KEEP_FREE that is still read-only names the free space that it waits for", async () => {
  const { watch, disk } = setUp({ freeBytes: KEEP - 1 });
  await watch.look(0);
  expect(watch.reason).toContain("less than CASK_KEEP_FREE");
  disk.freeBytes = KEEP + 1;
  await watch.look(0);
  expect(watch.reason).toContain("less than the 1100000000 at which uploads resume");
});
