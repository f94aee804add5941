import { runLagging } from "../support/sim/lagging/run-lagging.ts";

test("a cluster without a fault answers as a single node does", async () => {
  const { problem, events } = await runLagging(1);
  expect(problem).toBeNull();
  expect(events.has("download during a batch delete")).toBe(true);
}, 240_000);
