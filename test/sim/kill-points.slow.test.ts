import { KILL_POINTS, killAt } from "../support/sim/kill-points.ts";

/** Once for each point. `npm run campaign kill-points` repeats each of them twenty times. */
test.each(KILL_POINTS)(
  "repair completes after a node was killed %s",
  async (point) => {
    const result = await killAt(point, 1);
    expect(result.breaches).toEqual([]);
    expect(result.killed).toBe(true);
  },
  30_000,
);
