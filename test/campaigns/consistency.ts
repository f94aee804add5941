import { parseArgs } from "node:util";
import { countEvents, runCampaign } from "../support/sim/campaign.ts";
import { runScenario, SCENARIOS, type ScenarioName } from "../support/sim/consistency/scenarios.ts";

/**
 * `npm run campaign consistency [-- --seeds 10] [--from 1] [--seed N] [--only SCENARIOS]`: checks in the simulator whether
 * each object key is linearizable, as in S3. `--seed N` prints one run. `--only` takes several names with commas.
 */

const OPTIONS = { only: { type: "string" } } as const;

const { only } = parseArgs({ options: OPTIONS, strict: false }).values;
const all = Object.keys(SCENARIOS);
const names = typeof only === "string" ? only.split(",") : all;
const unknown = names.find((name) => !all.includes(name));
if (unknown !== undefined) throw new Error(`${unknown} is not a scenario: use ${all.join(", ")}`);

await runCampaign({
  seedsCount: 10,
  ownOptions: OPTIONS,
  async runSeed(seed) {
    const log: string[] = [];
    const problems: string[] = [];
    for (const name of names as ScenarioName[]) {
      const { oracle, history } = await runScenario(name, seed);
      log.push(`=== ${name}`, history.join("\n"));
      if (oracle.breaches.length > 0) problems.push(`${name}: ${oracle.breaches[0]}`);
    }
    return { problem: problems.length > 0 ? problems.join("\n") : null, log, events: countEvents(names) };
  },
});
