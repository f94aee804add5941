import { BackgroundRates } from "../../../src/core/async/background-rates.ts";
import { RateLimit } from "../../../src/core/async/rate-limit.ts";
import { keyOfBytes } from "../../../src/core/key.ts";
import { createLogger, LogRing } from "../../../src/core/log.ts";
import { AntiEntropy } from "../../../src/dht/repair/anti-entropy.ts";
import { ForegroundLoad } from "../../../src/dht/repair/foreground-load.ts";
import type { RepairOutcome } from "../../../src/dht/repair/repair.ts";
import { Repair } from "../../../src/dht/repair/repair.ts";
import { RepairQueue } from "../../../src/dht/repair/repair-queue.ts";
import { ReplicaGaps } from "../../../src/dht/repair/replica-gaps.ts";
import { LocalPeer } from "../../../src/dht/replica/local-peer.ts";
import { WriteState } from "../../../src/dht/replica/write-state.ts";
import { Inventory } from "../../../src/dht/storage/inventory.ts";
import { FakePeer } from "../../support/fakes/fake-peer.ts";
import { ManualClock } from "../../support/fakes/manual-clock.ts";
import { NO_EPOCHS } from "../../support/fakes/no-epochs.ts";
import { SeededRandom } from "../../support/fakes/seeded-random.ts";
import { slow, whileBlocked } from "../../support/fakes/slow.ts";
import { spyLog, streamOf, stub } from "../../support/fakes/stub.ts";
import { IDLE, unwired } from "../../support/fakes/unwired.ts";
import { viewOf } from "../../support/fakes/views.ts";
import { FaultyBackend } from "../../support/storage/faulty-backend.ts";
import { storeBlob } from "../../support/storage/store-blob.ts";

const BYTES = Buffer.from("a blob of this node");
const KEY = keyOfBytes(BYTES);
const made: AntiEntropy[] = [];
afterEach(async () => {
  await Promise.all(made.splice(0).map((service) => Promise.all(service.workers.map((worker) => worker.stop()))));
});

async function setUp() {
  const clock = new ManualClock();
  const random = new SeededRandom(1);
  const ring = new LogRing();
  const log = createLogger({ level: "info", ring, output: { write: () => true } });
  const inner = new FaultyBackend(random);
  const backend = new Inventory({ ...unwired().inventory, inner });
  await storeBlob(backend, BYTES);
  const other = new FakePeer("b");
  const outcomes: RepairOutcome[] = [];
  const queue: RepairQueue = new RepairQueue({ onAdd: () => service.repairWorker.wake() });
  const writes = new WriteState({ ...IDLE.writes, backend, keepFreeBytes: 0, writeable: true, clock, log });
  const localPeer = new LocalPeer({
    ...IDLE.localPeer,
    uuid: "self",
    backend,
    isIncomplete: () => false,
    writes,
    onQuarantined: (key) => void queue.add(key, 1),
    clock,
    log,
  });
  const service = new AntiEntropy({
    epochs: NO_EPOCHS,
    backend,
    segments: null,
    localPeer,
    queue,
    gaps: new ReplicaGaps(clock),
    foreground: new ForegroundLoad(clock),
    pendingResignation: async () => null,
    isInUse: async () => false,
    fetchBans: async () => undefined,
    identity: {
      incomplete: false,
      drainingSinceMs: null,
      markComplete: async () => undefined,
      markDrained: async () => undefined,
      markDraining: async () => undefined,
    },
    cluster: {
      view: () => viewOf({ peers: [localPeer, other], replication: 2, segments: [] }),
      noteSpread: () => undefined,
      noteFullyReplicated: async () => undefined,
    },
    settings: {
      CASK_BACKEND: "disk",
      CASK_RECONCILE_INTERVAL: 60_000,
      CASK_AAE_INTERVAL: 0,
      CASK_TRIM_GRACE: 1_000,
      CASK_TRIM_DRY_RUN: false,
    },
    rates: new BackgroundRates({ CASK_REPAIR_RATE: 1e9, CASK_SCRUB_RATE: 1e9 }, clock),
    scrubPlace: { load: async () => null, save: async () => undefined },
    counters: { rebalanced: (outcome) => void outcomes.push(outcome), deleted: () => undefined },
    clock,
    random,
    log,
  });
  made.push(service);
  const start = () => {
    for (const worker of service.workers) worker.start();
  };
  return { clock, ring, inner, backend, other, outcomes, queue, localPeer, service, start };
}

test("counts a corrupt replica that the scrub found as quarantined, and fetches an intact one", async () => {
  const { service, start, localPeer, inner, other, clock } = await setUp();
  other.blobs.set(KEY, BYTES);
  inner.rot(KEY);
  start();
  await clock.advance(10);
  await clock.advance(10);
  expect(service.status()).toMatchObject({ quarantined: 1, quarantined_since_start: 1, scrub: { corrupt: 1 } });
  expect((await localPeer.has([KEY]))[0]?.state).toBe("present");
});

test("retries a failed repair after increasing delays, and not forever", async () => {
  const { service, start, queue, other, clock, outcomes, ring } = await setUp();
  other.onPut = "failing";
  start();
  queue.add(KEY, 1);
  await clock.advance(10);
  expect(outcomes.map(({ result }) => result)).toEqual(["failed"]);
  expect(service.status().repair).toMatchObject({ waiting: 0, retries: 1 });
  await clock.advance(4_000);
  expect(outcomes).toHaveLength(1);
  await clock.advance(600_000);
  expect(outcomes).toHaveLength(6);
  expect(service.status().repair).toMatchObject({ waiting: 0, retries: 0 });
  expect(ring.lines.some(({ message }) => message.includes("could not be repaired"))).toBe(true);
});

test("resets the number of retries after a success", async () => {
  const { service, start, queue, other, clock, outcomes } = await setUp();
  other.onPut = "failing";
  start();
  queue.add(KEY, 1);
  await clock.advance(20_000);
  other.onPut = "good";
  await clock.advance(120_000);
  expect(outcomes.at(-1)).toMatchObject({ result: "repaired", sentBytes: BYTES.length });
  expect([service.status().repair, other.blobs.has(KEY)]).toMatchObject([
    { retries: 0, sent_bytes: BYTES.length },
    true,
  ]);
});

test("checks the keys of a Go owner at the pace of the scrub, because it has no digests", async () => {
  const { start, other, clock } = await setUp();
  other.isGo = true;
  start();
  await clock.advance(100);
  expect(other.blobs.get(KEY)?.equals(BYTES)).toBe(true);
});

test("runs no paused worker, while the others continue", async () => {
  const { service, start, queue, other, clock, outcomes } = await setUp();
  workerOf(service, "repair")?.pause();
  start();
  queue.add(KEY, 1);
  await clock.advance(120_000);
  expect([outcomes, other.blobs.size, service.status().scrub.passes > 0]).toEqual([[], 0, true]);
  workerOf(service, "repair")?.resume();
  await clock.advance(100);
  expect(other.blobs.size).toBe(1);
});

test("reports the size of the quarantine as unknown if it cannot be read, and the reason with the worker", async () => {
  const { service, start, localPeer, inner, clock } = await setUp();
  inner.quarantinedCount = () => Promise.reject(new Error("EIO"));
  start();
  await clock.advance(10);
  expect(service.status().quarantined).toBeNull();
  expect(workerOf(service, "inventory")?.status()).toMatchObject({ state: "failing", lastError: "EIO" });
  expect((await localPeer.has([KEY]))[0]?.state).toBe("present");
});

function workerOf({ workers }: AntiEntropy, name: string) {
  return workers.find((worker) => worker.name === name);
}

describe("with parts that do nothing", () => {
  afterEach(() => jest.restoreAllMocks());

  function workersOf(...names: string[]) {
    const clock = new ManualClock();
    const queue: RepairQueue = new RepairQueue({ onAdd: () => service.repairWorker.wake() });
    const log = spyLog();
    const scrubPlace = { load: slow(null), save: slow() };
    const compact = slow(null);
    const own = Object.assign(new FakePeer("a"), { quarantinedCount: 1, resolveTrims: slow() });
    const view = viewOf({ peers: [own, new FakePeer("b"), Object.assign(new FakePeer("go"), { isGo: true })] });
    const cluster = {
      view: () => view,
      noteSpread: () => undefined,
      noteFullyReplicated: jest.fn(),
    };
    const backend = {
      ready: true,
      count: 9,
      added: { count: 0, bytes: 0 },
      uncertainCount: 0,
      keys: () => streamOf(KEY),
      load: slow(),
      quarantinedCount: slow(5),
    };
    const identity = { incomplete: true, drainingSinceMs: null, markComplete: slow() };
    const rates = new BackgroundRates({ CASK_REPAIR_RATE: 1e9, CASK_SCRUB_RATE: 1e9 }, clock);
    const service = new AntiEntropy(
      stub({
        epochs: NO_EPOCHS,
        rates,
        backend,
        localPeer: own,
        queue,
        cluster,
        identity,
        clock,
        random: { next: () => 0.5 },
        foreground: new ForegroundLoad(clock),
        log,
        settings: { CASK_RECONCILE_INTERVAL: 1e6 },
        counters: { rebalanced: jest.fn() },
        scrubPlace,
        compact,
      }),
    );
    made.push(service);
    const runFor = (ms: number) => {
      for (const name of names) workerOf(service, name)?.start();
      return clock.advance(ms);
    };
    return { log, scrubPlace, compact, clock, queue, own, cluster, backend, identity, rates, service, runFor };
  }

  test("the quarantine is counted every 5 s, and the disk is listed while a key is uncertain", async () => {
    const { runFor, backend, own, service } = workersOf("inventory");
    await runFor(4_999);
    expect(backend.quarantinedCount).toHaveBeenCalledTimes(1);
    expect(backend.load).not.toHaveBeenCalled();
    backend.uncertainCount = 1;
    backend.load.mockImplementationOnce(slow(() => backend.quarantinedCount.mockResolvedValue(7)));
    await runFor(1);
    expect(backend.load).toHaveBeenCalledWith(expect.any(AbortSignal));
    own.quarantinedCount++;
    expect(service.status()).toMatchObject({
      inventory: { keys: 9 },
      scrub: { of: 9 },
      repair: { done: 0 },
      quarantined: 8,
    });
    backend.quarantinedCount.mockRejectedValue(new Error("EIO"));
    await runFor(5_000);
    expect(service.status().quarantined).toBeNull();
  });

  test("uncertain trims are settled every second", async () => {
    const { runFor, own } = workersOf("trim");
    await runFor(1_000);
    expect(own.resolveTrims).toHaveBeenCalledTimes(2);
  });

  test("compaction continues while it finds work, and queues corrupt replicas", async () => {
    const { runFor, compact, queue } = workersOf("compaction");
    const add = jest.spyOn(queue, "add");
    compact.mockResolvedValueOnce({ segment: 1, corrupt: [KEY] }).mockResolvedValue({ segment: null, corrupt: [] });
    await runFor(0);
    expect(compact).toHaveBeenCalledTimes(2);
    expect(add.mock.calls).toEqual([[KEY, 1]]);
  });

  test("a change of the cluster starts a comparison, which ends a rebuild", async () => {
    const { runFor, identity, service, clock, log } = workersOf("reconcile");
    identity.markComplete.mockImplementation(() => clock.sleep(1));
    await runFor(0);
    expect(log.info).not.toHaveBeenCalled();
    await runFor(1);
    expect(log.info).toHaveBeenCalledTimes(1);
    identity.incomplete = false;
    const wiring = unwired();
    wiring.connect(stub({ antiEntropy: service, epochs: { noteViewChange: jest.fn() } }));
    wiring.cluster.onViewChange();
    await runFor(0);
    expect(service.status().reconcile.passes).toBe(2);
    expect(identity.markComplete).toHaveBeenCalledTimes(1);
  });

  test("new rates apply at once, a Go node that is no owner is not asked, and a failed save is logged", async () => {
    const { runFor, service, own, backend, scrubPlace, log, queue, rates } = workersOf("scrub", "repair");
    const take = jest.spyOn(RateLimit.prototype, "take");
    own.blobs.set(KEY, BYTES);
    Object.assign(own, { getForScrub: () => own.get(KEY) });
    rates.renew({ CASK_REPAIR_RATE: 1e6, CASK_SCRUB_RATE: 2e6 });
    await runFor(0);
    expect(take).toHaveBeenCalledTimes(1);
    expect(backend.load).toHaveBeenCalledWith(expect.any(AbortSignal));
    queue.add(KEY, 1);
    await runFor(0);
    expect(take.mock.contexts).toMatchObject([{ bytesPerSecond: 2e6 }, { bytesPerSecond: 1e6 }]);
    scrubPlace.save.mockRejectedValue(new Error("full"));
    await whileBlocked(scrubPlace.save, () => service.save());
    expect(log.warn).toHaveBeenCalledTimes(1);
  });

  test("a repair waits 5 to 60 s, and starts at 5 s again after a success, a refusal or its last attempt", async () => {
    const { runFor, queue, clock } = workersOf("repair");
    const repair = jest.spyOn(Repair.prototype, "repair");
    const retry = jest.spyOn(queue, "retry");
    for (const result of ["failed", "whole", "failed", "refused", ...Array(7).fill("failed")]) {
      repair.mockResolvedValue([stub({ key: KEY, result: result === "whole" ? result : "failed" })]);
      retry.mockReturnValue(result !== "refused");
      queue.add(KEY, 1);
      await runFor(0);
    }
    expect(retry.mock.calls.map(([, , atMs]) => (atMs - clock.nowMs()) / 1_000)).toEqual([
      5, 5, 10, 5, 10, 20, 40, 60, 5,
    ]);
  });
});
