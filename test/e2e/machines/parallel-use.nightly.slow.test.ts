import { execFile } from "node:child_process";
import { whyNoMachines } from "../../support/machines/machine.ts";

const reason = whyNoMachines();
if (reason) console.log(`parallel use: skipped, ${reason}`);

/** These wait for real timeouts, which would add a minute to each round. */
const LEFT_TO_CAMPAIGN = "poll-after-download,rolling-restart";

/** The clients are much faster outside Jest, so that more of their requests overlap. Resolves with the report of a failure. */
function runCampaign(args: string[]): Promise<string | null> {
  return new Promise((resolve) => {
    execFile(process.execPath, ["test/campaigns/parallel-use.ts", ...args], (error, stdout, stderr) => {
      resolve(error && stdout + stderr);
    });
  });
}

(reason ? test.skip : test).each([
  { topology: "three-nodes", seed: "3" },
  { topology: "one-drive", seed: "1" },
  { topology: "four-drives", seed: "2" },
])(
  "a round of parallel use on $topology causes no violation",
  async ({ topology, seed }) => {
    const args = ["--topology", topology, "--seed", seed, "--round", "600", "--without", LEFT_TO_CAMPAIGN];
    expect(await runCampaign(args)).toBeNull();
  },
  600_000,
);
