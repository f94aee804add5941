import { runSeed } from "../support/sim/run-seed.ts";

Error.stackTraceLimit = 0; // thousands of errors are expected

// sim.slow.test.ts runs more seeds.
test("with all faults of one seed, a cluster loses nothing, returns no wrong byte, and completes its repair", async () => {
  expect((await runSeed({ seed: 2 })).breaches).toEqual([]);
}, 180_000);
