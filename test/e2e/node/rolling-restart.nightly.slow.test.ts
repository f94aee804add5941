import { rollingRestart } from "../../support/processes/rolling-restart.ts";

test("all four nodes can be restarted one after the other under load without failed requests at the others or lost blobs", async () => {
  const report = await rollingRestart({ nodes: 4, replication: 3, requestsPerSecond: 20, rounds: [{}] });
  expect(report).toMatchObject({ failedGets: [], failedPuts: [], lost: [], restarts: 4 });
  expect(report.gets + report.puts).toBeGreaterThan(100);
}, 120_000);
