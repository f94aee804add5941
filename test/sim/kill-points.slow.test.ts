import { KILL_POINTS, killAt } from "../support/sim/kill-points.ts";

const AFTER_EACH_STEP = KILL_POINTS.filter((point) => point.startsWith("after "));

// `npm run campaign kill-points` tries each point twenty times.
test.each(AFTER_EACH_STEP)("repair completes after a node was killed %s", async (point) => {
  const result = await killAt(point, 1);
  expect(result.breaches).toEqual([]);
  expect(result.killed).toBe(true);
});
