import { runHomes } from "../support/sim/homes/run-homes.ts";

Error.stackTraceLimit = 0; // thousands of errors are expected

// `npm run campaign homes` runs more seeds and larger clusters, and requires all events.
test.each([1, 9])(
  "no node denies a stored blob, and a miss takes six requests: seed %i",
  async (seed) => expect((await runHomes(seed)).problem).toBeNull(),
  240_000,
);
