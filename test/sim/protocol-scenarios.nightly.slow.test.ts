import { runWithDrains } from "../support/sim/protocol/drains.ts";
import { runSchedule } from "../support/sim/protocol/schedules.ts";

Error.stackTraceLimit = 0; // thousands of errors are expected

test("each name is linearizable under the faults of seed 2", async () => {
  expect((await runSchedule(2)).problem).toBeNull();
});

test("drained voters can be destroyed without loss or outage (seed 2)", async () => {
  expect((await runWithDrains(2)).problem).toBeNull();
});
