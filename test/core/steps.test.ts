import { Pacer, STEP_ITEMS_MAX } from "../../src/core/async/steps.ts";

const STOPPED_CLOCK = { nowMs: () => 0 };

function countItemsOfStep(pacer: Pacer): number {
  let count = 0;
  while (!pacer.mustPause()) count++;
  return count;
}

test("each step handles a few items, however slow they are", async () => {
  let nowMs = 0;
  const pacer = new Pacer({ nowMs: () => (nowMs += 1_000) });
  expect(countItemsOfStep(pacer)).toBe(3);
  expect(pacer.mustPause()).toBe(true);
  await pacer.pause();
  expect(countItemsOfStep(pacer)).toBe(3);
  expect(pacer.itemCount).toBe(9);
});

test("a step ends although the clock stands still", async () => {
  const pacer = new Pacer(STOPPED_CLOCK);
  expect(countItemsOfStep(pacer)).toBe(STEP_ITEMS_MAX);
  await pacer.pause();
  expect(countItemsOfStep(pacer)).toBe(STEP_ITEMS_MAX);
});

test("a pause lets other work run, which can cancel the paused work", async () => {
  const controller = new AbortController();
  setImmediate(() => controller.abort(new Error("the client has left")));
  await expect(new Pacer(STOPPED_CLOCK, controller.signal).pause()).rejects.toThrow("the client has left");
});
