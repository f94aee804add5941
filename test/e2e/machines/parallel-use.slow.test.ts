import { execFile } from "node:child_process";
import { whyNoMachines } from "../../support/machines/machine.ts";

const reason = whyNoMachines();
if (reason) console.log(`parallel use: skipped, ${reason}`);

/** The clients are much faster outside Jest, so that more of their requests overlap. Resolves with the report of a failure. */
function runCampaign(args: string[]): Promise<string | null> {
  return new Promise((resolve) => {
    execFile(process.execPath, ["test/campaigns/parallel-use.ts", ...args], (error, stdout, stderr) => {
      resolve(error && stdout + stderr);
    });
  });
}

(reason ? test.skip : test)(
  "a round of parallel use on one drive, four drives and three nodes causes no violation",
  async () => expect(await runCampaign(["--operations", "1800", "--round", "600"])).toBeNull(),
  600_000,
);
