import { Events } from "../support/sim/past/events.ts";
import { runPast } from "../support/sim/past/run-past.ts";

Error.stackTraceLimit = 0; // thousands of errors are expected

// `npm run campaign past` runs more, and requires all events.
test("the past is right or unknown, and locks hold, under the faults of seven seeds", async () => {
  const all = new Events();
  for (let seed = 1; seed <= 7; seed++) {
    const { problem, events } = await runPast(seed);
    expect({ seed, problem }).toEqual({ seed, problem: null });
    all.add(events);
  }
  const needed = ["known answer", "rollback changed a file", "undo changed a file", "lock refused a deletion"];
  expect([...all.counts.keys()]).toEqual(expect.arrayContaining(needed));
}, 60_000);

test("a rollback leaves a file alone if a wrong clock would keep its undo from knowing the present", async () => {
  expect((await runPast(2_209)).problem).toBeNull();
}, 60_000);
