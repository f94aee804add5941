import { runCleanUp } from "../support/sim/clean-up/run-clean-up.ts";

Error.stackTraceLimit = 0; // thousands of errors are expected

test.each([1, 2, 5, 6, 16])(
  "a clean-up deletes no protected blob, whatever its lists lack: seed %i",
  async (seed) => expect((await runCleanUp(seed)).problem).toBeNull(),
  240_000,
);
