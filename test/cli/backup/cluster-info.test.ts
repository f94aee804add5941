import { fetchClusterInfo } from "../../../src/cli/backup/cluster-info.ts";
import { ManualClock } from "../../support/fakes/manual-clock.ts";
import { stub } from "../../support/fakes/stub.ts";

test("a backup or a restore refuses a node that answers like 0.9", async () => {
  const json = async () => ({ time_ms: 1, volumes: ["a"] });
  await expect(fetchClusterInfo(stub({ requests: { json } }), new ManualClock())).rejects.toMatchObject({
    code: "NOT_BUILT",
    message: expect.stringContaining("older than cask 0.11.0"),
  });
});
