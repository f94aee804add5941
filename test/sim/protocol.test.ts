import { HistorySchedule } from "../support/sim/protocol/history.ts";
import { runSchedule } from "../support/sim/protocol/schedules.ts";
import { runStaged, STAGED } from "../support/sim/protocol/staged.ts";

Error.stackTraceLimit = 0; // thousands of errors are expected

test.each(Object.keys(STAGED) as (keyof typeof STAGED)[])("%s", async (name) => {
  expect(await runStaged(name)).toBeNull();
});

// `npm run campaign protocol` runs more.
test.each([1, 2, 3, 4, 5, 6, 7, 8, 9, 10, 11])(
  "each name is linearizable under the faults of seed %i",
  async (seed) => {
    expect((await runSchedule(seed)).problem).toBeNull();
  },
);

test.each([1, 2, 3, 4, 8])("locks hold, and nodes agree on all versions, under the faults of seed %i", async (seed) => {
  expect((await runSchedule(seed, HistorySchedule)).problem).toBeNull();
});
