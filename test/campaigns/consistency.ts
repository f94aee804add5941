import { parseArgs } from "node:util";
import { runScenario, SCENARIOS, type ScenarioName } from "../support/sim/consistency/scenarios.ts";

/**
 * `npm run campaign consistency [-- --seeds 10] [--from 1] [SCENARIO…]`: checks in the simulator whether each name is
 * linearizable, as in S3. Prints the first contradiction of each scenario, and exits with code 1 if there is one.
 */

Error.stackTraceLimit = 0; // thousands of errors are expected

const options = { seeds: { type: "string", default: "10" }, from: { type: "string", default: "1" } } as const;
const { values, positionals } = parseArgs({ options, allowPositionals: true });
const all = Object.keys(SCENARIOS);
const other = positionals.find((name) => !all.includes(name));
if (other !== undefined) throw new Error(`${other} is no scenario: use ${all.join(", ")}`);

for (const name of (positionals.length > 0 ? positionals : all) as ScenarioName[]) {
  const failed: { seed: number; breach: string }[] = [];
  for (let seed = Number(values.from); seed < Number(values.from) + Number(values.seeds); seed++) {
    const [breach] = (await runScenario(name, seed)).oracle.breaches;
    if (breach !== undefined) failed.push({ seed, breach });
  }
  console.log(`${name}: ${failed.length} of ${values.seeds} seeds with breaches`);
  if (failed[0]) console.log(`  seed ${failed[0].seed}: ${failed[0].breach}`);
  if (failed[0]) process.exitCode = 1;
}
