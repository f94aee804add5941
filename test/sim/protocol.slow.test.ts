import { HistorySchedule } from "../support/sim/protocol/history.ts";
import { runSchedule, runWithMajority } from "../support/sim/protocol/schedules.ts";
import { runWithZones } from "../support/sim/protocol/zones.ts";

Error.stackTraceLimit = 0; // thousands of errors are expected

// `npm run campaign protocol` runs more.
test("each name is linearizable under the faults of seed 3", async () => {
  expect((await runSchedule(3)).problem).toBeNull();
});

test("with a majority for names, no answer is stale under the faults of seed 1", async () => {
  expect((await runWithMajority(1)).problem).toBeNull();
});

test("most zones keep answering while voters change, with seed 1", async () => {
  expect((await runWithZones(1)).problem).toBeNull();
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
