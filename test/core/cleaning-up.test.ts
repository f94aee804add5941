import { getEventListeners } from "node:events";
import { IdleTimeout, SystemClock } from "../../src/core/async/clock.ts";
import { abortable, eachWithTimeout, withTimeout } from "../../src/core/async/deadlines.ts";
import { hedge } from "../../src/core/async/hedge.ts";
import { SharedRun } from "../../src/core/async/shared-run.ts";
import { groupsOf } from "../../src/core/groups.ts";
import { readFully } from "../../src/core/threads/read-thread.ts";
import { listOf } from "../conformance/steps.ts";
import { ManualClock } from "../support/fakes/manual-clock.ts";
import { slow, whileBlocked } from "../support/fakes/slow.ts";
import { stub } from "../support/fakes/stub.ts";

const late = () => new Error("late");

test.each<[string, (signal: AbortSignal, clock: ManualClock) => unknown]>([
  ["work that succeeds", (signal) => abortable(Promise.resolve(), signal)],
  [
    "work that fails",
    (signal, clock) => abortable(withTimeout(clock, 5, Promise.reject(late()), late), signal).catch(String),
  ],
  ["a timeout that is stopped", (signal, clock) => new IdleTimeout(clock, 5, late, signal).stop()],
  ["a timeout that fires", (signal, clock) => new IdleTimeout(clock, 5, late, signal) && clock.advance(5)],
  ["a sleep", (signal) => new SystemClock().sleep(0, signal)],
  [
    "a hedged request",
    (signal, clock) =>
      hedge({ candidates: [1], attempt: async () => 1, delayMs: 1, timeoutMs: 2, discard: jest.fn(), clock, signal }),
  ],
])("%s leaves no timer, and no listener on a signal that lives on", async (_name, work) => {
  const { signal } = new AbortController();
  const clock = new ManualClock();
  await work(signal, clock);
  expect(getEventListeners(signal, "abort")).toEqual([]);
  expect(clock.pendingTimers).toBe(0);
});

test("a reader with timeouts closes its source, unless that hangs", async () => {
  const next = jest
    .fn()
    .mockResolvedValueOnce({ value: 1 })
    .mockResolvedValueOnce({ done: true })
    .mockRejectedValue(late());
  const close = slow({});
  const source = { [Symbol.asyncIterator]: () => ({ next, return: close }) };
  const read = () => listOf(eachWithTimeout(source, (step) => step));
  expect(await whileBlocked(close, read)).toEqual([1]);
  await expect(read()).rejects.toThrow("late");
  expect(close).toHaveBeenCalledTimes(1);
});

test("callers during a run share the next one, also if the first fails", async () => {
  let runs = 0;
  const work = slow(() => (++runs === 1 ? Promise.reject(late()) : runs));
  const shared = new SharedRun(work);
  const results = await whileBlocked(
    work,
    () => Promise.all([shared.run().catch(() => "failed"), shared.run(), shared.run()]),
    () => expect(work).toHaveBeenCalledTimes(1),
  );
  expect(results).toEqual(["failed", 2, 2]);
  expect(await shared.run()).toBe(3);
});

test("groups are filled exactly to their limits, and a larger item is alone", () => {
  expect(groupsOf([2, 3, 1, 1, 1, 1, 9, 4, 1], Number, { maxBytes: 5, maxCount: 3 })).toEqual([
    [2, 3],
    [1, 1, 1],
    [1],
    [9],
    [4, 1],
  ]);
});

test("a short read is continued where it ended", async () => {
  const read = jest.fn(async (..._args: unknown[]) => ({ bytesRead: 2 }));
  await readFully(stub({ read }), Buffer.alloc(4), 10);
  expect(read.mock.calls.map((args) => args.slice(1).join())).toEqual(["0,4,10", "2,2,12"]);
});
