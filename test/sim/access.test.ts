import { runAccess } from "../support/sim/access/run-access.ts";

Error.stackTraceLimit = 0; // thousands of errors are expected

// `npm run campaign access` runs more, and requires all events.
test("nobody reads or deletes what was never granted to them, under the faults of three seeds", async () => {
  const all: string[] = [];
  for (const seed of [1, 3, 6]) {
    const { problem, events } = await runAccess(seed);
    expect({ seed, problem }).toEqual({ seed, problem: null });
    all.push(...events);
  }
  expect(all).toEqual(expect.arrayContaining(["read with password", "bucket deleted", "rollback", "restore"]));
}, 60_000);
