import { availableParallelism } from "node:os";
import { parseArgs } from "node:util";
import { runCampaign } from "../support/sim/campaign.ts";
import { FAULT_WEIGHTS, type FaultName } from "../support/sim/chaos.ts";
import { EXPECTED_EVENTS, expectedEventsIn } from "../support/sim/expected-events.ts";
import { isForNames } from "../support/sim/run-seed.ts";
import { SeedPool } from "../support/sim/seed-pool.ts";

/**
 * `npm run sim [-- --seeds 10000] [--from 1] [--processes 2] [--only names|blobs] [--fault NAME] [--seed N]`: simulates
 * clusters of three to five nodes with blobs or objects under many faults, one for each seed, with the production
 * code. Uses one process per core by default. With `--fault`, half of the faults in a seed for blobs are of that kind.
 * `--seed N` runs one seed and prints its history.
 */

const OPTIONS = { only: { type: "string" }, fault: { type: "string" }, processes: { type: "string" } } as const;

const { values } = parseArgs({ options: { ...OPTIONS, seed: { type: "string" } }, strict: false });
const fault = values.fault as FaultName | undefined;
if (fault && !(fault in FAULT_WEIGHTS))
  throw new Error(`--fault: expected one of ${Object.keys(FAULT_WEIGHTS).join(", ")}`);
const pool = new SeedPool();
try {
  await runCampaign({
    seedsCount: 200,
    ownOptions: OPTIONS,
    parallelCount: Number(values.processes ?? availableParallelism()),
    isChosen: (seed) => values.only === undefined || isForNames(seed) === (values.only === "names"),
    expectedEvents: values.only === undefined ? EXPECTED_EVENTS : [],
    allEventsSeedsCount: 200,
    async runSeed(seed) {
      const { breaches, history, events } = await pool.run({ seed, fault, keepsHistory: values.seed !== undefined });
      const problem = breaches.length > 0 ? breaches.slice(0, 3).join("\n") : null;
      return { problem, log: history, events: expectedEventsIn(events) };
    },
  });
} finally {
  pool.close();
}
