import * as fc from "fast-check";
import { type StepResult, Worker } from "../../src/core/async/worker.ts";
import { WORKER_BACKOFF_MAX_MS, WORKER_BACKOFF_MIN_MS } from "../../src/core/limits.ts";
import { silentLogger } from "../../src/core/log.ts";
import type { Random } from "../../src/core/random.ts";
import { ManualClock, settle } from "../support/fakes/manual-clock.ts";
import { SeededRandom } from "../support/fakes/seeded-random.ts";
import { spyLog } from "../support/fakes/stub.ts";

const NO_JITTER = { next: () => 0.5, uuid: () => "", hex: () => "" };

function workerOf(step: (signal: AbortSignal) => Promise<StepResult>, intervalMs = 1_000, random: Random = NO_JITTER) {
  const clock = new ManualClock();
  const worker = new Worker({ name: "test", intervalMs, step, clock, random, log: silentLogger() });
  return { clock, worker };
}

/**
 * Returns a worker whose steps have the given results in order, the last one repeatedly, and the
 * times of its steps.
 */
function scripted(results: ReadonlyArray<StepResult | Error>, intervalMs = 1_000, random: Random = NO_JITTER) {
  const timesMs: number[] = [];
  const { clock, worker } = workerOf(
    async () => {
      const result = results[Math.min(timesMs.length, results.length - 1)] as StepResult | Error;
      timesMs.push(clock.nowMs());
      if (result instanceof Error) throw result;
      return result;
    },
    intervalMs,
    random,
  );
  return { clock, worker, timesMs };
}

test("runs its first step immediately, and waits for the interval if idle, for nothing if busy, and for afterMs if given", async () => {
  const { clock, worker, timesMs } = scripted(["busy", "busy", { afterMs: 250 }, "idle", "idle"]);
  worker.start();
  await clock.advance(2_300);
  expect(timesMs).toEqual([0, 0, 0, 250, 1_250, 2_250]);
  await worker.stop();
});

test("leastWaitMs lengthens short waits, but delays no busy worker", async () => {
  const { clock, worker, timesMs } = scripted(["busy", { afterMs: 250 }, "idle", { afterMs: 7_000 }]);
  worker.leastWaitMs = 5_000;
  worker.start();
  await clock.advance(17_500);
  expect(timesMs).toEqual([0, 0, 5_000, 10_000, 17_000]);
  await worker.stop();
});

test("runs one loop even if it is started twice", async () => {
  const { clock, worker, timesMs } = scripted(["idle"]);
  worker.start();
  worker.start();
  await clock.advance(1_000);
  expect(timesMs).toEqual([0, 1_000]);
  await worker.stop();
});

test("continues after a failing step, and doubles the wait after each failure up to a limit", async () => {
  const { clock, worker, timesMs } = scripted([new Error("broken")]);
  worker.start();
  await clock.advance(600_000);
  const waits = timesMs.slice(1).map((time, i) => time - (timesMs[i] as number));
  expect(waits.slice(0, 6)).toEqual([2_000, 4_000, 8_000, 16_000, 32_000, WORKER_BACKOFF_MAX_MS]);
  expect(Math.max(...waits)).toBe(WORKER_BACKOFF_MAX_MS);
  expect(worker.status()).toMatchObject({ state: "failing", failures: timesMs.length, lastError: "broken" });
  await worker.stop();
});

test("does not wait longer because wake-ups have failed during a short fault", async () => {
  const { clock, worker, timesMs } = scripted([...Array(11).fill(new Error("broken")), "idle"]);
  worker.start();
  for (let count = 0; count < 10; count++) {
    await clock.advance(100);
    worker.wake();
    await settle();
  }
  await clock.advance(3_000);
  expect(timesMs.slice(10)).toEqual([1_000, 4_000]);
  await worker.stop();
});

test("resets the wait after a success, and reports that it works again", async () => {
  const { clock, worker, timesMs } = scripted([new Error("1"), new Error("2"), "idle", new Error("3"), "idle"]);
  worker.start();
  await clock.advance(10_000);
  expect(timesMs.slice(0, 5)).toEqual([0, 2_000, 6_000, 7_000, 9_000]);
  expect(worker.status()).toMatchObject({ state: "waiting", failures: 3, lastError: "3" });
  await worker.stop();
});

test("waits after errors even without an interval", async () => {
  let steps = 0;
  const { clock, worker } = workerOf(async () => {
    steps++;
    if (steps > 5) await new Promise(() => undefined); // prevents an endless loop if the worker does not wait
    throw new Error("broken");
  }, 0);
  worker.start();
  await clock.advance(2 * WORKER_BACKOFF_MIN_MS - 1);
  expect(steps).toBe(1);
  await worker.stop();
});

test("treats a step that throws synchronously as a failed one", async () => {
  const { clock, worker } = workerOf(() => {
    throw new Error("at once");
  });
  worker.start();
  await clock.advance(10_000);
  expect(worker.status()).toMatchObject({ lastError: "at once" });
  expect(worker.status().steps).toBeGreaterThan(1);
  await worker.stop();
});

test("varies every wait randomly by up to a tenth", async () => {
  await fc.assert(
    fc.property(fc.integer(), async (seed) => {
      const { clock, worker, timesMs } = scripted(["idle"], 1_000, new SeededRandom(seed));
      worker.start();
      await clock.advance(8_000);
      await worker.stop();
      const waits = timesMs.slice(1).map((time, i) => time - (timesMs[i] as number));
      for (const wait of waits) {
        expect(wait).toBeGreaterThanOrEqual(900);
        expect(wait).toBeLessThanOrEqual(1_100);
      }
      expect(new Set(waits).size).toBeGreaterThan(1);
    }),
    { numRuns: 20 },
  );
});

test("aborts the current step when stopped, waits for it to end, and does not count it as failed", async () => {
  let ended = false;
  const { worker } = workerOf(
    (signal) =>
      new Promise((_, reject) => {
        signal.addEventListener("abort", () => {
          setImmediate(() => {
            ended = true;
            reject(signal.reason);
          });
        });
      }),
  );
  worker.start();
  await settle();
  expect(worker.status().state).toBe("working");
  await worker.stop();
  expect(ended).toBe(true);
  expect(worker.status()).toMatchObject({ state: "stopped", failures: 0, steps: 1 });
});

test("ends its wait immediately when stopped, and leaves no timer", async () => {
  const { clock, worker } = scripted(["idle"], 3_600_000);
  worker.start();
  await settle();
  await worker.stop();
  expect(clock.pendingTimers).toBe(0);
  expect(worker.status()).toMatchObject({ state: "stopped", steps: 1 });
});

test("runs nothing if it is stopped before it is started", async () => {
  const { clock, worker, timesMs } = scripted(["idle"]);
  await worker.stop();
  worker.start();
  await clock.advance(5_000);
  expect(timesMs).toEqual([]);
});

test("reports the wall-clock time of its last step", async () => {
  const { clock, worker } = scripted(["idle"]);
  expect(worker.status()).toMatchObject({ name: "test", state: "stopped", steps: 0, lastStepAtMs: null });
  worker.start();
  await clock.advance(1_000);
  expect(worker.status()).toMatchObject({ state: "waiting", steps: 2, lastStepAtMs: clock.wallMs() });
  await worker.stop();
});

test("runs the next step immediately when woken, or after the current step", async () => {
  const { clock, worker, timesMs } = scripted(["idle"]);
  worker.start();
  await clock.advance(100);
  worker.wake();
  await clock.advance(0);
  expect(timesMs).toEqual([0, 100]);

  let ends: () => void = () => undefined;
  let steps = 0;
  const slow = workerOf(() => {
    steps++;
    return new Promise((resolve) => {
      ends = () => resolve("idle");
    });
  });
  slow.worker.start();
  slow.worker.wake();
  ends();
  await slow.clock.advance(0);
  expect(steps).toBe(2);
  ends();
  await slow.worker.stop();
  await worker.stop();
});

test("runs no step while paused, reports that it is paused, and continues immediately when resumed", async () => {
  const { clock, worker, timesMs } = scripted(["idle"]);
  worker.start();
  await clock.advance(10);
  worker.pause();
  worker.wake();
  await clock.advance(600_000);
  expect(timesMs).toEqual([0]);
  expect(worker.status().state).toBe("paused");
  worker.resume();
  await clock.advance(0);
  expect(timesMs).toEqual([0, 600_010]);
  expect(worker.status().state).toBe("waiting");
  await worker.stop();
});

test("logs each failure, and waits 200 ms after the first and a minute at most", async () => {
  const clock = new ManualClock();
  const log = spyLog();
  const err = new Error("broken");
  const sleep = jest.spyOn(clock, "sleep");
  const worker = new Worker({
    name: "a",
    intervalMs: 0,
    step: () => Promise.reject(err),
    clock,
    log,
    random: NO_JITTER,
  });
  worker.start();
  await clock.advance(110_000);
  await worker.stop();
  expect(sleep.mock.calls.map(([ms]) => ms)).toEqual([
    200, 400, 800, 1_600, 3_200, 6_400, 12_800, 25_600, 51_200, 60_000,
  ]);
  expect(log.warn.mock.calls).toEqual(Array(10).fill([{ worker: "a", err }, "worker a failed and will retry"]));
});

test("is not reported as paused during a step, or after its stop", async () => {
  const { worker } = scripted(["idle"]);
  worker.start();
  worker.pause();
  expect(worker.status().state).toBe("working");
  await worker.stop();
  expect(worker.status().state).toBe("stopped");
});
