import { added, countIn, percentileMs, STEP_SECONDS, sumOf, Traffic } from "../../../src/api/serving/traffic.ts";
import { ManualClock } from "../../support/fakes/manual-clock.ts";

const STEP_MS = 1_000 * STEP_SECONDS;

function setUp() {
  const clock = new ManualClock(1_000 * STEP_MS);
  return { clock, traffic: new Traffic(clock) };
}

test("counts the requests of each step, and forgets them after an hour", async () => {
  const { clock, traffic } = setUp();
  traffic.note(0.001);
  traffic.note(5);
  expect(countIn(added(traffic.lastHour().steps))).toBe(0); // the step is not complete
  await clock.advance(STEP_MS);
  traffic.note(0.001);
  await clock.advance(STEP_MS);
  expect(traffic.lastHour().steps.slice(-3).map(countIn)).toEqual([0, 2, 1]);
  await clock.advance(3_600_000 - STEP_MS);
  expect(traffic.lastHour().steps.map(countIn).filter(Boolean)).toEqual([]);
});

test("estimates percentiles within a factor of two", async () => {
  const { clock, traffic } = setUp();
  for (let ms = 1; ms <= 100; ms++) traffic.note(ms / 1_000);
  await clock.advance(STEP_MS);
  const step = traffic.lastHour().steps.at(-1) as number[];
  for (const [share, ms] of [
    [0.5, 50],
    [0.95, 95],
  ] as const) {
    expect(percentileMs(step, share)).toBeGreaterThan(ms / 2);
    expect(percentileMs(step, share)).toBeLessThan(ms * 2);
  }
  expect(percentileMs([], 0.5)).toBeNull();
});

test("adds the requests of nodes whose last steps differ", () => {
  const sum = sumOf([
    { end: 1_000, steps: [[1], [2], [0, 3]] },
    { end: 999, steps: [[10], [20]] },
  ]);
  expect(sum.end).toBe(1_000);
  expect(sum.steps.slice(-4)).toEqual([[], [11], [22], [0, 3]]);
});

test("durations are counted in 18 classes from 0.25 ms, and a step starts empty after an hour", async () => {
  const { clock, traffic } = setUp();
  traffic.note(0);
  await clock.advance(20_000);
  for (const seconds of [0, 0.00025, 0.00026, 0.002, 1_000]) traffic.note(seconds);
  await clock.advance(3_580_000);
  traffic.note(0.0005);
  expect(traffic.lastHour()).toEqual({
    end: 1_180,
    steps: [[2, 1, 0, 1, ...Array(13).fill(0), 1], ...Array(178).fill([])],
  });
  await clock.advance(20_000);
  expect(traffic.lastHour().steps).toEqual([...Array(178).fill([]), [0, 1]]);
});

test("a percentile is interpolated within its class", () => {
  expect([0.5, 0.75, 1].map((share) => percentileMs([2, 0, 2], share))).toEqual([0.25, 2 ** -0.5, 1]);
});

test("no nodes have an empty hour", () => {
  expect(sumOf([])).toEqual({ end: 0, steps: Array(179).fill([]) });
});
