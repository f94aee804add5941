import { parseArgs } from "node:util";
import { EVENTS } from "../support/sim/capacity/events.ts";
import { runCapacity } from "../support/sim/capacity/run-capacity.ts";

/**
 * `npm run campaign capacity [-- --seeds 100] [--from 1] [--seed N]`: judges nearly full clusters through weeks of churn,
 * long absences, new drives and kills. `--seed N` prints one run.
 */

/** Fewer seeds need not have all events. */
const ALL_EVENTS_SEEDS_COUNT = 100;

Error.stackTraceLimit = 0; // thousands of errors are expected

const { values } = parseArgs({
  options: {
    seeds: { type: "string", default: "100" },
    from: { type: "string", default: "1" },
    seed: { type: "string" },
    "until-breach": { type: "boolean", default: false },
  },
});

const first = Number(values.seed ?? values.from);
const count = values.seed === undefined ? Number(values.seeds) : 1;
const totals = new Map(EVENTS.map((event) => [event, 0]));
let violationsCount = 0;
for (let seed = first; seed < first + count; seed++) {
  const { problem, log, events } = await runCapacity(seed);
  for (const [event, total] of totals) totals.set(event, total + (events.get(event) ?? 0));
  if (values.seed !== undefined) console.log(log.join("\n"));
  if (problem === null) continue;
  violationsCount++;
  if (values["until-breach"]) {
    console.log(`found after seed ${seed}: ${problem}`);
    process.exit(1);
  }
  console.log(`seed ${seed}: ${problem}`);
}
const missing = count < ALL_EVENTS_SEEDS_COUNT ? [] : EVENTS.filter((event) => totals.get(event) === 0);
if (count > 1) console.log([...totals].map(([event, total]) => `${total} ${event}`).join(", "));
if (missing.length > 0) console.log(`never happened: ${missing.join(", ")}`);
console.log(`${count} seeds in ${process.uptime().toFixed(0)} s: ${violationsCount} with a violation`);
process.exitCode = violationsCount + missing.length > 0 ? 1 : 0;
