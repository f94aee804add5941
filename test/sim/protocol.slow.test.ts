import { firstOrAll } from "../support/long-run.ts";
import { HistorySchedule } from "../support/sim/protocol/history.ts";
import { runSchedule, runWithMajority } from "../support/sim/protocol/schedules.ts";
import { runWithZones } from "../support/sim/protocol/zones.ts";

Error.stackTraceLimit = 0; // thousands of errors are expected

// `npm run campaign protocol` runs more.
test.each(firstOrAll(1, [3, 4, 5, 6, 7, 8, 9, 10, 11]))(
  "each name is linearizable under the faults of seed %i",
  async (seed) => {
    expect((await runSchedule(seed)).problem).toBeNull();
  },
);

test.each(firstOrAll(1, [1, 2]))(
  "with a majority for names, no answer is stale under the faults of seed %i",
  async (seed) => {
    expect((await runWithMajority(seed)).problem).toBeNull();
  },
);

test.each(firstOrAll(1, [1, 3]))("most zones keep answering while voters change, with seed %i", async (seed) => {
  expect((await runWithZones(seed)).problem).toBeNull();
});

test("locks hold, and nodes agree on all versions, under the faults of six seeds", async () => {
  let locked = 0;
  let refused = 0;
  for (const seed of [1, 2, 3, 4, 5, 11]) {
    const { problem, locks } = await runSchedule(seed, HistorySchedule);
    expect({ seed, problem }).toEqual({ seed, problem: null });
    locked = locked + locks.lockedCount;
    refused = refused + locks.refusedCount;
  }
  expect(locked).toBeGreaterThan(5);
  expect(refused).toBeGreaterThan(0);
}, 60_000);
