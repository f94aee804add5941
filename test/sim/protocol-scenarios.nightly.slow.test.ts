import { runWithDrains } from "../support/sim/protocol/drains.ts";

Error.stackTraceLimit = 0; // thousands of errors are expected

test("drained voters can be destroyed without loss or outage (seed 2)", async () => {
  expect((await runWithDrains(2)).problem).toBeNull();
});
