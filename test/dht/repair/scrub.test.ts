import { RateLimit } from "../../../src/core/async/rate-limit.ts";
import type { StepResult } from "../../../src/core/async/worker.ts";
import { CaskError } from "../../../src/core/errors.ts";
import type { Key } from "../../../src/core/key.ts";
import { LOCAL_READ_TIMEOUT_MS } from "../../../src/core/limits.ts";
import { silentLogger } from "../../../src/core/log.ts";
import { ForegroundLoad } from "../../../src/dht/repair/foreground-load.ts";
import {
  parseScrubCheckpoint,
  REST_STEP_MS,
  SCRUB_SAVE_EVERY_MS,
  Scrub,
  type ScrubCheckpoint,
  type ScrubOptions,
} from "../../../src/dht/repair/scrub.ts";
import { DISK_SCHEDULE, S3_SCHEDULE } from "../../../src/dht/repair/scrub-schedule.ts";
import { LocalPeer } from "../../../src/dht/replica/local-peer.ts";
import { Inventory } from "../../../src/dht/storage/inventory.ts";
import { inMemory } from "../../../src/dht/storage/memory.ts";
import { HEALTHY_WRITES } from "../../support/fakes/healthy-writes.ts";
import { ManualClock } from "../../support/fakes/manual-clock.ts";
import { SeededRandom } from "../../support/fakes/seeded-random.ts";
import { spyLog } from "../../support/fakes/stub.ts";
import { IDLE, unwired } from "../../support/fakes/unwired.ts";
import { FaultyBackend } from "../../support/storage/faulty-backend.ts";
import { bytesOf, storeBlob } from "../../support/storage/store-blob.ts";

const never = new AbortController().signal;
const SIZE_BYTES = 1_000;

async function setUp(count = 10) {
  const clock = new ManualClock();
  const backend = new FaultyBackend(new SeededRandom(1));
  const inventory = new Inventory({ ...unwired().inventory, inner: backend });
  const quarantined: Key[] = [];
  const verified: Key[] = [];
  const disk: { place: ScrubCheckpoint | null } = { place: null };
  for (let i = 0; i < count; i++) await storeBlob(inventory, bytesOf(SIZE_BYTES, i + 1));
  await inventory.load();
  const own: LocalPeer = new LocalPeer({
    ...IDLE.localPeer,
    uuid: "self",
    backend: inventory,
    isIncomplete: () => false,
    writes: HEALTHY_WRITES,
    onQuarantined: (key) => void quarantined.push(key),
    clock,
    log: silentLogger(),
  });
  const scrub = (options: Partial<ScrubOptions> = {}) =>
    new Scrub({
      backend: inventory,
      audit: async () => undefined,
      own,
      count: () => inventory.count,
      rate: { take: async () => undefined },
      foreground: new ForegroundLoad(clock),
      bytesPerSecond: () => 20e6,
      intervalMs: 0,
      mayRest: () => false,
      schedule: DISK_SCHEDULE,
      random: new SeededRandom(1),
      load: async () => disk.place,
      save: async (place: ScrubCheckpoint) => {
        disk.place = place;
      },
      onVerified: (key: Key) => void verified.push(key),
      clock,
      log: silentLogger(),
      ...options,
    } as ScrubOptions);
  const keys: Key[] = [];
  for await (const key of inventory.keys()) keys.push(key);
  return { clock, backend, inventory, quarantined, verified, disk, scrub, keys };
}

/** Runs steps until the pass has ended, and returns the result of the last one. */
async function pass(scrub: Scrub): Promise<StepResult> {
  const { passes } = scrub.status();
  for (let i = 0; i < 1_000; i++) {
    const result = await scrub.step(never);
    if (scrub.status().passes > passes) return result;
  }
  throw new Error("the pass does not end");
}

test("reads every replica once, in the order of the keys, and starts the next pass after a pause", async () => {
  const { scrub, backend, keys, verified, clock } = await setUp();
  const made = scrub();
  expect(await pass(made)).toEqual({ afterMs: expect.any(Number) });
  expect(backend.read).toEqual(keys);
  expect(verified).toEqual(keys);
  await clock.advance(1_000);
  await pass(made);
  expect(backend.read).toEqual([...keys, ...keys]);
  expect(made.status()).toMatchObject({ passes: 2, visited: 0, corrupt: 0, unreadable: 0, bytes: 20 * SIZE_BYTES });
  expect(made.status().storedBytes).toBe(10 * SIZE_BYTES);
});

test("continues after a restart behind the last key, and reports the same progress", async () => {
  const { scrub, backend, keys, disk } = await setUp();
  const before = scrub();
  await before.step(never);
  await before.step(never);
  await before.save();
  expect(parseScrubCheckpoint(JSON.parse(JSON.stringify(disk.place)))).toEqual(disk.place);
  const after = scrub();
  await after.step(never);
  expect(after.status()).toMatchObject({ passes: 0, visited: 6 });
  await pass(after);
  expect(backend.read).toEqual(keys);
});

test("stores its position every few seconds, and continues if the disk cannot store it", async () => {
  const { scrub, disk, clock, backend, keys } = await setUp();
  const made = scrub();
  await made.step(never);
  expect(disk.place).toBeNull();
  await clock.advance(SCRUB_SAVE_EVERY_MS + 1);
  await made.step(never);
  expect(disk.place).toMatchObject({ visited: 4 });
  const full = scrub({ load: async () => null, save: () => Promise.reject(new Error("no space")) });
  backend.read.length = 0;
  for (let i = 0; i < 5; i++) {
    await clock.advance(SCRUB_SAVE_EVERY_MS + 1);
    await full.step(never).catch(() => undefined); // the worker waits a little and calls it again
  }
  expect(backend.read).toEqual(keys);
});

describe("a pass continues after", () => {
  test.each(["unopenable", "unreadable"] as const)(
    "an %s replica, which is reported and tried again",
    async (fault) => {
      const { scrub, backend, keys, verified, quarantined } = await setUp();
      const bad = keys[3] as Key;
      backend.faults.set(bad, fault);
      const made = scrub();
      await pass(made);
      expect(verified).toEqual(keys.filter((key) => key !== bad));
      expect(made.status()).toMatchObject({ unreadable: 1, lastUnreadable: expect.stringContaining(bad), corrupt: 0 });
      expect(quarantined).toEqual([]);
      backend.faults.clear();
      await pass(made);
      await pass(made);
      expect(made.status()).toMatchObject({ unreadable: 0 });
    },
  );

  test("a replica whose read hangs until the timeout", async () => {
    const { scrub, backend, keys, verified, clock } = await setUp();
    backend.faults.set(keys[3] as Key, "hanging");
    const made = scrub();
    const ended = pass(made);
    await clock.advance(LOCAL_READ_TIMEOUT_MS);
    await ended;
    expect(verified).toHaveLength(keys.length - 1);
    expect(made.status()).toMatchObject({ unreadable: 1 });
  });

  test("an error at the end of the listing, and the next one starts at the first key", async () => {
    const { scrub, backend, keys } = await setUp();
    backend.listingFails = true;
    const made = scrub();
    await pass(made);
    await pass(made);
    expect(backend.read).toEqual([...keys, ...keys]);
    expect(made.status().lastUnreadable).toContain("folder 7f");
  });
});

test("counts corrupt replicas, moves them to quarantine, and does not read them again", async () => {
  const { scrub, backend, keys, quarantined, verified } = await setUp();
  const bad = [keys[0], keys[9]] as Key[];
  for (const key of bad) backend.rot(key);
  const made = scrub();
  await pass(made);
  expect(made.status().corrupt).toBe(2);
  expect(quarantined).toEqual(bad);
  expect(verified.length).toBe(8);
  await pass(made);
  expect(made.status()).toMatchObject({ corrupt: 2, unreadable: 0 });
});

test("never reads an upload in progress", async () => {
  const { scrub, inventory, backend, keys } = await setUp();
  const stage = await inventory.stage();
  await stage.write(Buffer.from("half of "));
  await pass(scrub());
  expect(backend.read).toEqual(keys);
  await stage.write(Buffer.from("it"));
  await stage.abort();
});

test("reads a limited number of bytes per second", async () => {
  const { scrub, clock, verified } = await setUp();
  const made = scrub({ rate: new RateLimit(SIZE_BYTES, clock) });
  const ended = pass(made);
  await clock.advance(4_900);
  expect(verified.length).toBeGreaterThanOrEqual(4);
  expect(verified.length).toBeLessThanOrEqual(6);
  await clock.advance(6_000);
  await ended;
  expect(verified).toHaveLength(10);
});

test("pauses after each replica for CASK_AAE_INTERVAL", async () => {
  const { scrub, backend, keys } = await setUp();
  const made = scrub({ intervalMs: 7_000 });
  expect(await made.step(never)).toEqual({ afterMs: 7_000 });
  expect(backend.read).toEqual(keys.slice(0, 1));
});

test("estimates its end from its progress since the process started", async () => {
  const { scrub, clock, disk, keys } = await setUp();
  disk.place = { next: keys[4] as Key, passBegunMs: 0, visited: 4, passes: 7 };
  const made = scrub();
  expect(made.status().secondsLeft).toBeNull();
  await made.step(never);
  await clock.advance(2_000);
  // 2 replicas in 2 s, 4 are left
  expect(made.status()).toMatchObject({ passes: 7, visited: 6, of: 10, secondsLeft: 4 });
});

test.each([
  { options: { bytesPerSecond: () => 100 }, passesPerDay: 86_400 / (100 + 300) },
  { options: { intervalMs: 20_000 }, passesPerDay: 86_400 / (200 + 20) },
])("without a rest, estimates what it reads in $passesPerDay passes a day", async ({ options, passesPerDay }) => {
  const { scrub } = await setUp();
  const restless = scrub(options);
  await restless.step(never);
  expect(restless.status().restlessBytesPerDay).toBe(Math.round(passesPerDay * 10 * SIZE_BYTES));
  const resting = scrub({ mayRest: () => true });
  await pass(resting);
  expect(resting.status().restlessBytesPerDay).toBeNull();
});

test("stops immediately on abort", async () => {
  const { scrub, clock } = await setUp();
  const controller = new AbortController();
  const made = scrub({ rate: new RateLimit(1, clock) });
  const step = expect(made.step(controller.signal)).rejects.toThrow("stopped");
  await clock.advance(1);
  controller.abort(new Error("stopped"));
  await step;
});

test.each([{}, { next: 7 }, { next: null, passBegunMs: -1, visited: 0, passes: 0 }])(
  "rejects a damaged position file: %j",
  (value) => {
    expect(() => parseScrubCheckpoint(value)).toThrow(expect.objectContaining({ code: "BAD_ROOT" }));
  },
);

test("continues where it was if the list of keys breaks off", async () => {
  const { scrub, backend, keys } = await setUp();
  const made = scrub();
  await made.step(never);
  const listed = backend.keys.bind(backend);
  let breaks = true;
  backend.keys = async function* (from?: Key, to?: Key) {
    if (breaks) {
      breaks = false;
      throw new CaskError("STORAGE_FAILED", "the store does not answer");
    }
    yield* listed(from, to);
  };
  const again = scrub();
  await expect(again.step(never)).rejects.toMatchObject({ code: "STORAGE_FAILED" });
  backend.read.length = 0;
  await pass(again);
  expect(backend.read).toEqual(keys);
  expect(again.status().passes).toBe(1);
});

async function restAfterTwo(): Promise<number | undefined> {
  const { scrub, clock } = await setUp();
  const made = scrub();
  await pass(made);
  await clock.advance(50_000);
  const result = await pass(made);
  return typeof result === "object" ? result.afterMs : undefined;
}

test("pauses after a pass for three times its duration, between ten seconds and an hour, if it may not rest", async () => {
  const rest = async (passMs: number, intervalMs = 0) => {
    const { scrub, clock } = await setUp();
    const made = scrub({ intervalMs });
    await made.step(never);
    await clock.advance(passMs);
    for (;;) {
      const result = await made.step(never);
      if (typeof result === "object" && made.status().passes === 1) return result.afterMs;
    }
  };
  expect(await rest(1_000)).toBe(10_000);
  expect(await restAfterTwo()).toBe(10_000); // the pause after the first pass is not part of the second
  expect(await rest(60_000)).toBe(180_000);
  expect(await rest(36_000_000)).toBe(3_600_000);
  expect(await rest(60_000, 500)).toBe(10_000);
});

test("estimates the rest of a pass from what it has read since the start", async () => {
  const { scrub, clock, disk, keys } = await setUp();
  await clock.advance(5_000);
  disk.place = { next: keys[4] as Key, passBegunMs: 0, visited: 4, passes: 0 };
  const made = scrub({ intervalMs: 1 });
  expect(made.status()).toMatchObject({ passes: 0, visited: 0, storedBytes: null });
  expect([await made.step(never), made.status().secondsLeft]).toEqual([{ afterMs: 1 }, null]);
  await clock.advance(500);
  expect(made.status()).toMatchObject({ visited: 5, secondsLeft: 2.5, storedBytes: 10 * SIZE_BYTES });
  await pass(made);
  await clock.advance(500);
  expect(made.status().secondsLeft).toBeNull();
});

test("counts the next pass from its own beginning, and never reports a negative time", async () => {
  const { scrub, clock, disk } = await setUp(4);
  let count = 4;
  const made = scrub({ count: () => count });
  await clock.advance(20_000);
  await pass(made);
  await made.step(never);
  await clock.advance(1_000);
  expect(made.status().secondsLeft).toBe(1);
  expect(disk.place?.visited).toBe(0);
  count = 0;
  expect(made.status()).toMatchObject({ secondsLeft: 0, storedBytes: 0 });
});

test("logs unreadable replicas and folders, and pauses for an interval above ten seconds", async () => {
  const { scrub, backend, keys } = await setUp(1);
  const log = spyLog();
  backend.faults.set(keys[0]!, "unopenable");
  backend.listingFails = true;
  expect(await pass(scrub({ log, intervalMs: 20_000 }))).toEqual({ afterMs: 20_000 });
  expect(log.error.mock.calls.map(([, text]) => text)).toEqual([
    `can't read the replica of ${keys[0]}; the scrub continues`,
    "scrub: the folder 7f can't be read",
  ]);
});

test("counts a large replica that has changed since the last pass as corrupt", async () => {
  const { scrub, backend, inventory, quarantined, verified } = await setUp(0);
  await storeBlob(inventory, bytesOf(300_000, 1));
  const made = scrub();
  await pass(made);
  await backend.rot(verified[0] as Key);
  await pass(made);
  expect(made.status()).toMatchObject({ corrupt: 1, unreadable: 0 });
  expect(quarantined).toEqual(verified);
});

test("pauses while other nodes transfer replicas, which does not delay repair", async () => {
  const { clock, scrub, verified } = await setUp();
  const foreground = new ForegroundLoad(clock);
  const running = scrub({ foreground });
  foreground.noteTransfer();
  await foreground.yieldTo(never);
  const step = running.step(never);
  await new Promise(setImmediate);
  expect(verified).toHaveLength(0);
  await clock.advance(25);
  await step;
  await running.step(never);
  expect(verified).toHaveLength(4);
});

describe("the rest", () => {
  const HOUR_MS = 3_600_000;
  const DAY_MS = 24 * HOUR_MS;

  async function setUpResting(count?: number) {
    const { scrub, ...others } = await setUp(count);
    return { ...others, scrub: (options: Partial<ScrubOptions> = {}) => scrub({ mayRest: () => true, ...options }) };
  }

  /** Completes a pass that has read `passBytes` in `passMs`, and restarts the scrub. */
  async function afterPass(passBytes: number, passMs: number, options: Partial<ScrubOptions> = {}) {
    const { scrub, clock, disk, keys, verified } = await setUpResting();
    disk.place = {
      next: keys[9] as Key,
      passBegunMs: clock.wallMs(),
      visited: 9,
      passes: 0,
      passBytes: passBytes - SIZE_BYTES,
    };
    await clock.advance(passMs);
    await pass(scrub(options));
    disk.place = parseScrubCheckpoint(JSON.parse(JSON.stringify(disk.place)));
    const restarted = scrub(options);
    const hoursUntilNextRead = async () => {
      const begunMs = clock.nowMs();
      for (await restarted.step(never); verified.length === 1; await restarted.step(never)) {
        await clock.advance(HOUR_MS);
      }
      return Math.round((clock.nowMs() - begunMs) / HOUR_MS);
    };
    return { restarted, disk, clock, hoursUntilNextRead };
  }

  test.each([
    { gigabytes: 0.04, passHours: 0, restHours: 24 },
    { gigabytes: 10, passHours: 100, restHours: 0 },
    { gigabytes: 20, passHours: 1, restHours: 23 },
    { gigabytes: 100, passHours: 2, restHours: 90 },
    { gigabytes: 1_000, passHours: 14, restHours: 706 },
    { gigabytes: 60_000, passHours: 833, restHours: 0 },
  ])(
    "lasts $restHours hours after $gigabytes GB, also across a restart",
    async ({ gigabytes, passHours, restHours }) => {
      const { hoursUntilNextRead } = await afterPass(gigabytes * 1e9, passHours * HOUR_MS);
      expect(await hoursUntilNextRead()).toBe(restHours);
    },
  );

  test("on S3 lasts until 30 days after the beginning of the pass", async () => {
    const { hoursUntilNextRead } = await afterPass(1e7, 2 * HOUR_MS, { schedule: S3_SCHEDULE });
    expect(await hoursUntilNextRead()).toBe(30 * 24 - 2);
  });

  test("ends when an operator asks for a pass, and begins again after it", async () => {
    const { restarted, hoursUntilNextRead } = await afterPass(1e12, HOUR_MS);
    restarted.skipRest();
    expect(await hoursUntilNextRead()).toBe(0);
    await pass(restarted);
    expect(restarted.status().nextPassSeconds).toBe(DAY_MS / 1_000);
  });

  test("ends at its next step if the disk fails, but not again for the same replicas", async () => {
    const { scrub, backend, keys } = await setUpResting();
    const resting = scrub();
    await pass(resting);
    for (const key of keys) backend.faults.set(key, "unopenable");
    expect(await resting.step(never)).toBe("busy");
    expect(resting.status().unreadable).toBe(1);
    await pass(resting);
    for (let i = 0; i < 20; i++) expect(await resting.step(never)).toEqual({ afterMs: REST_STEP_MS });
    expect(resting.status()).toMatchObject({ passes: 2, unreadable: 10 });
  });

  test.each([SIZE_BYTES, 2_000_000])("ends if a spot check finds wrong bytes among %i", async (sizeBytes) => {
    const { scrub, backend, inventory, quarantined } = await setUpResting(0);
    const { key } = await storeBlob(inventory, bytesOf(sizeBytes, 1));
    const resting = scrub();
    await pass(resting);
    expect(await resting.step(never)).toEqual({ afterMs: REST_STEP_MS });
    const open = backend.get.bind(backend);
    backend.get = async (wanted) => {
      const blob = await open(wanted);
      return blob && inMemory(Buffer.alloc(sizeBytes), blob.generation);
    };
    expect(await resting.step(never)).toBe("busy");
    expect(quarantined).toEqual([key]);
  });

  test("ends for damage that others find on a disk, but only once for each replica", async () => {
    const { scrub, keys } = await setUpResting();
    const resting = scrub();
    await resting.step(never);
    expect(resting.noteDamage(keys[0]!)).toBe(false); // a pass is running
    await pass(resting);
    expect(resting.noteDamage(keys[0]!)).toBe(true);
    await pass(resting);
    expect(resting.noteDamage(keys[0]!)).toBe(false);
    expect(await resting.step(never)).toEqual({ afterMs: REST_STEP_MS });
    expect(resting.noteDamage(keys[1]!)).toBe(true);

    const onS3 = scrub({ schedule: S3_SCHEDULE });
    await onS3.step(never);
    expect(onS3.noteDamage(keys[2]!)).toBe(false);
  });

  test("ends once for a corrupt replica that can't be quarantined, which is reported", async () => {
    const { scrub, backend, keys, clock } = await setUpResting(3);
    const resting = scrub();
    await pass(resting);
    await backend.rot(keys[0]!);
    jest.spyOn(backend, "quarantine").mockRejectedValue(new Error("EROFS"));
    for (let i = 0; i < 200; i++) {
      await resting.step(never);
      await clock.advance(REST_STEP_MS);
    }
    expect(resting.status()).toMatchObject({
      passes: 2,
      unreadable: 1,
      lastUnreadable: expect.stringContaining("can't be moved to quarantine"),
    });
  });

  test("tells when the last complete pass began and when the next is due, also after a restart", async () => {
    const { restarted, clock } = await afterPass(1e7, 2 * HOUR_MS);
    await restarted.step(never);
    expect(restarted.status()).toMatchObject({ lastPassAgeSeconds: 2 * 3_600, dueSeconds: 22 * 3_600 });
    await clock.advance(23 * HOUR_MS);
    expect(restarted.status()).toMatchObject({ lastPassAgeSeconds: 25 * 3_600, dueSeconds: -3_600 });
    await restarted.step(never);
    await clock.advance(HOUR_MS);
    expect(restarted.status()).toMatchObject({ lastPassAgeSeconds: 26 * 3_600, dueSeconds: -3_600 });
    await pass(restarted);
    expect(restarted.status()).toMatchObject({ lastPassAgeSeconds: 3_600, dueSeconds: 23 * 3_600 });
  });

  test("on S3 goes on during an outage", async () => {
    const { scrub, backend, clock } = await setUpResting();
    const resting = scrub({ schedule: S3_SCHEDULE });
    await pass(resting);
    const stat = jest.spyOn(backend, "stat").mockRejectedValue(new Error("503"));
    await clock.advance(S3_SCHEDULE.spotCheckEveryMs);
    expect(await resting.step(never)).toEqual({ afterMs: REST_STEP_MS });
    expect(stat).toHaveBeenCalledTimes(1);
  });

  test.each([DISK_SCHEDULE, S3_SCHEDULE])(
    "looks for all missing replicas if a spot check misses one: %j",
    async (schedule) => {
      const { scrub, backend, inventory, keys, clock } = await setUpResting();
      const resting = scrub({ schedule, audit: (signal) => inventory.load(signal) });
      await pass(resting);
      for (const key of keys) await backend.delete(key, (await backend.stat(key))!.generation);
      await clock.advance(schedule.spotCheckEveryMs);
      await resting.step(never);
      expect(inventory.vanishedCount).toBe(10);
    },
  );

  test("tries a bad sector again at growing intervals", async () => {
    const { scrub, backend, keys, clock } = await setUpResting();
    backend.faults.set(keys[0]!, "unopenable");
    const log = spyLog();
    const resting = scrub({ log });
    await pass(resting);
    log.error.mockClear();
    for (let ms = 0; ms < HOUR_MS; ms += REST_STEP_MS) {
      await resting.step(never);
      await clock.advance(REST_STEP_MS);
    }
    expect(log.error).toHaveBeenCalledTimes(9);
  });

  test("keeps the estimate of the stored bytes current without reading, also across a crash", async () => {
    const { scrub, inventory, verified } = await setUpResting(0);
    const resting = scrub({ schedule: S3_SCHEDULE });
    await pass(resting);
    await storeBlob(inventory, bytesOf(1_000, 1));
    await resting.step(never);
    await storeBlob(inventory, bytesOf(5_000, 2));
    expect(resting.status().storedBytes).toBe(6_000);
    await resting.step(never);
    const restarted = scrub({ schedule: S3_SCHEDULE });
    await restarted.step(never);
    expect(restarted.status().storedBytes).toBe(6_000);
    expect(verified).toEqual([]);
  });

  test("is left out if the operator has configured the scrub", async () => {
    const { hoursUntilNextRead } = await afterPass(1e12, HOUR_MS, { mayRest: () => false });
    expect(await hoursUntilNextRead()).toBe(0);
  });

  test("reads only the replicas again that the pass could not read", async () => {
    const { scrub, clock, disk, backend, keys, verified } = await setUpResting();
    disk.place = { next: null, passBegunMs: clock.wallMs(), visited: 0, passes: 0, passBytes: 1e12 };
    backend.faults.set(keys[0]!, "unopenable");
    const resting = scrub();
    await pass(resting);
    backend.faults.clear();
    for (let day = 0; day < 2; day++) await resting.step(never);
    expect(verified.slice(9)).toEqual([keys[0]]);
  });

  test.each(["during", "after"])(
    "reports and retries an unreadable replica despite a restart %s the pass",
    async (when) => {
      const { scrub, clock, disk, backend, keys, verified } = await setUpResting();
      disk.place = { next: null, passBegunMs: clock.wallMs(), visited: 0, passes: 0, passBytes: 1e12 };
      backend.faults.set(keys[0]!, "unopenable");
      const first = scrub();
      await (when === "during" ? first.step(never) : pass(first));
      await first.save();
      disk.place = parseScrubCheckpoint(JSON.parse(JSON.stringify(disk.place)));
      const restarted = scrub();
      await pass(restarted);
      expect(restarted.status()).toMatchObject({ unreadable: 1, lastUnreadable: expect.stringContaining(keys[0]!) });
      backend.faults.clear();
      await clock.advance(DAY_MS);
      await restarted.step(never);
      expect(restarted.status().unreadable).toBe(0);
      expect(verified.slice(9)).toEqual([keys[0]]);
    },
  );

  test.each(["during", "after"])("is left out if a restart %s the pass forgets unreadable replicas", async (when) => {
    const { scrub, clock, disk, backend, keys } = await setUpResting(1_100);
    disk.place = { next: null, passBegunMs: clock.wallMs(), visited: 0, passes: 0, passBytes: 1e12 };
    for (const key of keys.slice(0, 1_050)) backend.faults.set(key, "unopenable");
    const first = scrub();
    while (first.status().visited < 1_060) await first.step(never);
    await (when === "during" ? first.save() : pass(first));
    expect(disk.place?.unreadable).toHaveLength(1_000);
    const restarted = scrub();
    await restarted.step(never); // loads the checkpoint
    if (when === "during") await pass(restarted);
    expect(await restarted.step(never)).toBe("busy");
    await pass(restarted);
    expect(restarted.status()).toMatchObject({ passes: 2, unreadable: 1_050 });
  });

  test("ends if it was planned by a clock that was far ahead", async () => {
    const { hoursUntilNextRead, disk, clock } = await afterPass(1e12, HOUR_MS);
    disk.place = { ...disk.place!, rest: { untilMs: clock.wallMs() + 365 * DAY_MS, replicaBytes: 1 } };
    expect(await hoursUntilNextRead()).toBe(0);
  });

  test("ends if the clock has gone back to before it began", async () => {
    const { hoursUntilNextRead, disk, clock } = await afterPass(1e7, HOUR_MS);
    const aheadMs = clock.wallMs() + 20 * DAY_MS;
    disk.place = { ...disk.place!, passBegunMs: aheadMs, rest: { untilMs: aheadMs + DAY_MS, replicaBytes: 1 } };
    expect(await hoursUntilNextRead()).toBe(0);
  });

  test("lasts a day if the clock was set back during the pass", async () => {
    const { scrub, disk, clock, keys } = await setUpResting();
    disk.place = { next: keys[9] as Key, passBegunMs: clock.wallMs() + 20 * DAY_MS, visited: 9, passes: 0 };
    const resting = scrub();
    await pass(resting);
    expect(resting.status().nextPassSeconds).toBe(DAY_MS / 1_000);
  });

  test("knows no size of replicas that were stored just before a crash, until it stores another", async () => {
    const { scrub, inventory } = await setUpResting(0);
    await pass(scrub());
    await storeBlob(inventory, bytesOf(1_000, 1));
    const restarted = scrub();
    await restarted.step(never);
    expect(restarted.status().storedBytes).toBeNull();
    await storeBlob(inventory, bytesOf(1_000, 2));
    expect(restarted.status().storedBytes).toBe(2_000);
  });

  test("keeps a daily audit, and the estimate of the stored bytes", async () => {
    const audit = jest.fn(async () => undefined);
    const { restarted, clock } = await afterPass(1e12, HOUR_MS, { audit });
    audit.mockClear();
    for (let hour = 0; hour <= 48; hour++) {
      await restarted.step(never);
      await clock.advance(HOUR_MS);
    }
    expect(audit).toHaveBeenCalledTimes(2);
    expect(restarted.status().storedBytes).toBe(1e12);
  });
});

test("does not save a replica as unreadable once the next pass has read it", async () => {
  const { scrub, backend, keys, disk } = await setUp();
  backend.faults.set(keys[0]!, "unopenable");
  const running = scrub();
  await pass(running);
  expect(disk.place?.unreadable).toEqual([keys[0]]);
  backend.faults.clear();
  await running.step(never);
  await running.save();
  expect(disk.place?.unreadable).toBeUndefined();
});

describe("the sample of an audit", () => {
  test("is read from S3 too, where one unreadable replica fails it", async () => {
    const { scrub, backend, keys } = await setUp(16);
    const made = scrub({ schedule: S3_SCHEDULE });
    await made.verifySample(never);
    expect(new Set(backend.read)).toEqual(new Set(keys));
    backend.faults.set(keys[0]!, "unopenable");
    await expect(made.verifySample(never)).rejects.toThrow("lists replicas that it does not deliver");
    backend.faults.clear();
    await expect(made.verifySample(never)).resolves.toBeUndefined();
  });

  test.each([
    { count: 1, badCount: 1 },
    { count: 3, badCount: 2 },
    { count: 16, badCount: 1 },
    { count: 16, badCount: 8 },
  ])("passes with $badCount of $count unreadable, and reads those only in the first", async ({ count, badCount }) => {
    const { scrub, backend, keys } = await setUp(count);
    for (const key of keys.slice(0, badCount)) backend.faults.set(key, "unreadable");
    const made = scrub();
    await made.verifySample(never);
    expect(new Set(backend.read)).toEqual(new Set(keys));
    expect(made.status().unreadable).toBe(badCount);
    backend.read.length = 0;
    await made.verifySample(never);
    expect(backend.read.sort()).toEqual(keys.slice(badCount));
  });

  test.each([
    { count: 3, badCount: 3 },
    { count: 16, badCount: 9 },
    { count: 40, badCount: 40 },
  ])("fails with $badCount of $count unreadable, until the disk works again", async ({ count, badCount }) => {
    const { scrub, backend, keys } = await setUp(count);
    for (const key of keys.slice(0, badCount)) backend.faults.set(key, "unreadable");
    const made = scrub();
    await expect(made.verifySample(never)).rejects.toThrow("Wipe no other drive");
    await pass(made);
    await expect(made.verifySample(never)).rejects.toThrow("Wipe no other drive");
    backend.faults.clear();
    await expect(made.verifySample(never)).resolves.toBeUndefined();
  });
});
