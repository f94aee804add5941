import { runWithDrains } from "../support/sim/protocol/drains.ts";
import { runSchedule } from "../support/sim/protocol/schedules.ts";
import { runStaged, STAGED } from "../support/sim/protocol/staged.ts";

Error.stackTraceLimit = 0; // thousands of errors are expected

test.each(Object.keys(STAGED) as (keyof typeof STAGED)[])("%s", async (name) => {
  expect(await runStaged(name)).toBeNull();
});

test("drained voters can be destroyed without loss or outage (seed 1)", async () => {
  expect((await runWithDrains(1)).problem).toBeNull();
});

test("a node accepts uploads again after its disk was full", async () => {
  const { problem, log } = await runSchedule(208_200_004);
  expect(log.join()).toContain("NO_SPACE");
  expect(problem).toBeNull();
});
