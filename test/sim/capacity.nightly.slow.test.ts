import { runCapacity } from "../support/sim/capacity/run-capacity.ts";

Error.stackTraceLimit = 0; // thousands of errors are expected

test.each([13, 14, 29])(
  "nearly full clusters keep their data, resume uploads and come to rest: seed %i",
  async (seed) => expect((await runCapacity(seed)).problem).toBeNull(),
  240_000,
);
