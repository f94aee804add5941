import { parseArgs } from "node:util";
import { EXPECTED_EVENTS, runAccess } from "../support/sim/access/run-access.ts";

/**
 * `npm run campaign access [-- --seeds 1000] [--from 1] [--seed N]`: checks that nobody reads or deletes what was never
 * granted to them, under new disks, old copies, restores, rollbacks and reused names. `--seed N` prints one run.
 */

Error.stackTraceLimit = 0; // thousands of errors are expected

const { values } = parseArgs({
  options: {
    seeds: { type: "string", default: "1000" },
    from: { type: "string", default: "1" },
    seed: { type: "string" },
    "until-breach": { type: "boolean", default: false },
  },
});

const [first, count] = values.seed ? [Number(values.seed), 1] : [Number(values.from), Number(values.seeds)];
const counts = new Map(EXPECTED_EVENTS.map((event) => [event, 0]));
let violations = 0;
for (let seed = first; seed < first + count; seed++) {
  const { problem, log, events } = await runAccess(seed);
  for (const event of events) counts.set(event, (counts.get(event) ?? 0) + 1);
  if (values.seed) console.log(log.join("\n"));
  if (problem === null) continue;
  violations++;
  console.log(`found after seed ${seed}: ${problem}`);
  if (values["until-breach"]) process.exit(1);
}
console.log([...counts].map(([event, times]) => `${times} ${event}`).join(", "));
console.log(`${count} seeds in ${process.uptime().toFixed(0)} s: ${violations} with a violation`);
process.exitCode = violations > 0 || (count >= 100 && [...counts.values()].includes(0)) ? 1 : 0;
