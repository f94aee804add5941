import { KILL_POINTS, killAt } from "../support/sim/kill-points.ts";

test.each(KILL_POINTS.filter((point) => !point.startsWith("after ")))(
  "repair completes after a node was killed %s",
  async (point) => expect(await killAt(point, 1)).toMatchObject({ breaches: [], killed: true }),
);
