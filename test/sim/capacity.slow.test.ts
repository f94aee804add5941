import { runCapacity } from "../support/sim/capacity/run-capacity.ts";

Error.stackTraceLimit = 0; // thousands of errors are expected

// `npm run campaign capacity` runs more, and requires all events.
test("nearly full clusters keep their data, resume uploads and come to rest", async () => {
  const happened: string[] = [];
  for (const seed of [1, 2, 35]) {
    const { problem, events } = await runCapacity(seed);
    expect({ seed, problem }).toEqual({ seed, problem: null });
    happened.push(...events.keys());
  }
  const needed = ["upload refused", "uploads resumed", "deletion with a full drive", "trimmed to CASK_REPLICATION"];
  expect(happened).toEqual(expect.arrayContaining(needed));
}, 240_000);
