import { IdleTimeout, SystemClock } from "../../src/core/async/clock.ts";
import { abortable, withTimeout } from "../../src/core/async/deadlines.ts";
import { ManualClock } from "../support/fakes/manual-clock.ts";

describe("IdleTimeout", () => {
  const stalled = () => new Error("stalled");
  const make = (parent?: AbortSignal) => {
    const clock = new ManualClock();
    return { clock, timer: new IdleTimeout(clock, 100, stalled, parent) };
  };

  test("aborts with its reason after the time without progress", async () => {
    const { clock, timer } = make();
    await clock.advance(99);
    expect(timer.signal.aborted).toBe(false);
    await clock.advance(1);
    expect(timer.signal.reason).toEqual(stalled());
  });

  test("starts again after progress, with a new time limit if one is given", async () => {
    const { clock, timer } = make();
    for (let i = 0; i < 20; i++) {
      await clock.advance(90);
      timer.progress();
    }
    expect(timer.signal.aborted).toBe(false);
    timer.progress(500);
    await clock.advance(499);
    expect(timer.signal.aborted).toBe(false);
    await clock.advance(1);
    expect(timer.signal.aborted).toBe(true);
  });

  test("does not count while it is paused", async () => {
    const { clock, timer } = make();
    timer.pause();
    await clock.advance(10_000);
    expect(timer.signal.aborted).toBe(false);
    timer.progress();
    await clock.advance(100);
    expect(timer.signal.aborted).toBe(true);
  });

  test("aborts with its parent signal and that reason, even if the parent had already aborted", async () => {
    const parent = new AbortController();
    const { clock, timer } = make(parent.signal);
    parent.abort(new Error("client gone"));
    expect(timer.signal.reason).toEqual(new Error("client gone"));
    expect(clock.pendingTimers).toBe(0);
    expect(make(parent.signal).timer.signal.reason).toEqual(new Error("client gone"));
  });

  test("never aborts after it was stopped, and leaves no timer", async () => {
    const parent = new AbortController();
    const { clock, timer } = make(parent.signal);
    timer.stop();
    timer.progress();
    parent.abort();
    await clock.advance(10_000);
    expect(timer.signal.aborted).toBe(false);
    expect(clock.pendingTimers).toBe(0);
  });
});

describe("SystemClock", () => {
  const clock = new SystemClock();

  test("sleeps, and rejects with the reason of an abort", async () => {
    const before = clock.nowMs();
    await clock.sleep(20);
    expect(clock.nowMs() - before).toBeGreaterThan(15);
    const controller = new AbortController();
    const long = clock.sleep(60_000, controller.signal);
    controller.abort(new Error("enough"));
    await expect(long).rejects.toThrow("enough");
    await expect(clock.sleep(60_000, controller.signal)).rejects.toThrow("enough");
  });

  test("fires a timer once, and not after it was cancelled", async () => {
    let fired = 0;
    clock.timer(1, () => fired++);
    clock.timer(1, () => fired++)();
    await clock.sleep(20);
    expect(fired).toBe(1);
  });

  test("supports waits longer than Node's timers can hold", async () => {
    let fired = false;
    const cancel = clock.timer(2 ** 40, () => {
      fired = true;
    });
    const controller = new AbortController();
    const sleep = clock.sleep(2 ** 40, controller.signal);
    await clock.sleep(20);
    expect(fired).toBe(false);
    cancel();
    controller.abort(new Error("still asleep"));
    await expect(sleep).rejects.toThrow("still asleep");
  });

  test("returns the time since 1970 as wall-clock time", () => {
    expect(new Date(clock.wallMs()).getUTCFullYear()).toBeGreaterThan(2024);
  });
});

test("abortable settles with the work or rejects with the abort", async () => {
  const controller = new AbortController();
  expect(await abortable(Promise.resolve(1), undefined)).toBe(1);
  expect(await abortable(Promise.resolve(2), controller.signal)).toBe(2);
  await expect(abortable(Promise.reject(new Error("broken")), controller.signal)).rejects.toThrow("broken");
  const hanging = abortable(new Promise(() => undefined), controller.signal);
  controller.abort(new Error("gone"));
  await expect(hanging).rejects.toThrow("gone");
  await expect(abortable(new Promise(() => undefined), controller.signal)).rejects.toThrow("gone");
});

test("withTimeout settles with the work or rejects after the time limit, and leaves no timer", async () => {
  const clock = new ManualClock();
  const late = () => new Error("late");
  expect(await withTimeout(clock, 100, Promise.resolve(1), late)).toBe(1);
  expect(clock.pendingTimers).toBe(0);
  const hanging = expect(withTimeout(clock, 100, new Promise(() => undefined), late)).rejects.toThrow("late");
  await clock.advance(100);
  await hanging;
});

test("a time limit counts from the last progress", async () => {
  const clock = new ManualClock();
  const failure = withTimeout(
    clock,
    100,
    new Promise(() => undefined),
    () => new Error("late"),
    () => 1,
  ).catch(() => clock.nowMs());
  await clock.advance(1_000);
  expect(await failure).toBe(101);
});

test("the longest wait has 24 days, and an aborted sleep leaves no timer", async () => {
  jest.useFakeTimers({ now: 0 });
  try {
    const clock = new SystemClock();
    const caller = new AbortController();
    const sleeping = clock.sleep(5, caller.signal);
    caller.abort("gone");
    await expect(sleeping).rejects.toBe("gone");
    clock.timer(2 ** 40, () => undefined);
    jest.advanceTimersToNextTimer();
    expect(clock.wallMs()).toBe(2_147_483_647);
  } finally {
    jest.useRealTimers();
  }
});
