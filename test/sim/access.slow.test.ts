import { runAccess } from "../support/sim/access/run-access.ts";

Error.stackTraceLimit = 0; // thousands of errors are expected

const SEEDS = [1, 2, 3, 6];
/** Any change of timing gives a seed another history. These run only while one of `REQUIRED_EVENTS` has not occurred. */
const SPARE_SEEDS = [4, 5, 7, 8, 9];
const REQUIRED_EVENTS = ["read with password", "bucket deleted", "rollback", "restore"];

// `npm run campaign access` runs more, and requires all events.
test("nobody reads or deletes what was never granted to them, under the faults of several seeds", async () => {
  let missing = REQUIRED_EVENTS;
  for (const seed of [...SEEDS, ...SPARE_SEEDS]) {
    if (SPARE_SEEDS.includes(seed) && missing.length === 0) break;
    const { problem, events } = await runAccess(seed);
    expect({ seed, problem }).toEqual({ seed, problem: null });
    missing = missing.filter((event) => !events.includes(event));
  }
  expect(missing).toEqual([]);
}, 60_000);
