import { runSchedule, runWithMajority } from "../support/sim/protocol/schedules.ts";
import { runWithZones } from "../support/sim/protocol/zones.ts";

Error.stackTraceLimit = 0; // thousands of errors are expected

test.each([1, 2, 4, 5, 6, 7, 8, 9, 10, 11])("each name is linearizable under the faults of seed %i", async (seed) => {
  expect((await runSchedule(seed)).problem).toBeNull();
});

test("with a majority for names, no answer is stale under the faults of seed 2", async () => {
  expect((await runWithMajority(2)).problem).toBeNull();
});

test("most zones keep answering while voters change, with seed 3", async () => {
  expect((await runWithZones(3)).problem).toBeNull();
});
