import { runSeed } from "../support/sim/run-seed.ts";

Error.stackTraceLimit = 0; // thousands of errors are expected

// 1 and 2 are for named files, 4 is for blobs. sim.slow.test.ts runs more seeds.
test.each([1, 2, 4])(
  "with all faults of seed %i, a cluster loses nothing, returns no wrong byte, and completes its repair",
  async (seed) => {
    expect((await runSeed({ seed })).breaches).toEqual([]);
  },
  180_000,
);
