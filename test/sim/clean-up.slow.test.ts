import { runCleanUp } from "../support/sim/clean-up/run-clean-up.ts";

Error.stackTraceLimit = 0; // thousands of errors are expected

// `npm run campaign clean-up` runs more, and requires all events.
test("a clean-up deletes no protected blob, whatever its lists lack", async () => {
  const happened: string[] = [];
  for (const seed of [3, 4]) {
    const { problem, events } = await runCleanUp(seed);
    expect({ seed, problem }).toEqual({ seed, problem: null });
    happened.push(...events.keys());
  }
  const needed = [
    "blob collected",
    "blob kept as recent",
    "blob kept as read",
    "wrong list",
    "stale list",
    "collected blob uploaded again",
    "clean-up refused",
  ];
  expect(happened).toEqual(expect.arrayContaining(needed));
}, 240_000);
