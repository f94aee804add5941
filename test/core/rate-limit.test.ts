import { RateLimit } from "../../src/core/async/rate-limit.ts";
import { ManualClock } from "../support/fakes/manual-clock.ts";
import { stub } from "../support/fakes/stub.ts";

test("keeps to the rate and to the order of the requests", async () => {
  const clock = new ManualClock();
  const limit = new RateLimit(1_000, clock);
  const passed: number[] = [];
  for (let i = 0; i < 30; i++) void limit.take(100).then(() => passed.push(i));
  await clock.advance(1_000);
  expect(passed.length).toBeGreaterThanOrEqual(10);
  expect(passed.length).toBeLessThanOrEqual(12); // plus the burst of a tenth of a second
  await clock.advance(2_000);
  expect(passed).toEqual([...Array(30).keys()]);
});

test("a changed rate applies to what is taken later", async () => {
  const clock = new ManualClock();
  let bytesPerSecond = 1_000;
  const limit = new RateLimit(() => bytesPerSecond, clock);
  await limit.take(100);
  bytesPerSecond = 10_000;
  let passed = 0;
  for (let i = 0; i < 20; i++) void limit.take(1_000).then(() => passed++);
  await clock.advance(1_000);
  expect(passed).toBeGreaterThanOrEqual(10);
});

test("allows only a short burst after a pause", async () => {
  const clock = new ManualClock();
  const limit = new RateLimit(1_000, clock);
  await limit.take(100);
  await clock.advance(60_000);
  let passed = 0;
  for (let i = 0; i < 30; i++) void limit.take(100).then(() => passed++);
  await clock.advance(0);
  expect(passed).toBeLessThanOrEqual(2);
});

test("lets an amount larger than one second's worth pass, and delays the following ones accordingly", async () => {
  const clock = new ManualClock();
  const limit = new RateLimit(1_000, clock);
  let second = false;
  await limit.take(5_000);
  void limit.take(1).then(() => {
    second = true;
  });
  await clock.advance(4_800);
  expect(second).toBe(false);
  await clock.advance(200);
  expect(second).toBe(true);
});

test("stops waiting when the signal aborts", async () => {
  const clock = new ManualClock();
  const limit = new RateLimit(1, clock);
  await limit.take(100);
  const controller = new AbortController();
  const waiting = limit.take(1, controller.signal);
  controller.abort(new Error("stopped"));
  await expect(waiting).rejects.toThrow("stopped");
});

test("waits even for one millisecond, and grants nothing after an abort", async () => {
  const sleep = jest.fn();
  const limit = new RateLimit(1_000, stub({ nowMs: () => 0, sleep }));
  await expect(limit.take(1, AbortSignal.abort("stopped"))).rejects.toBe("stopped");
  for (const bytes of [100, 1, 1]) await limit.take(bytes);
  expect(sleep.mock.calls).toEqual([[1, undefined]]);
});
