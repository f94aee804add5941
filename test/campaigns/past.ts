import { parseArgs } from "node:util";
import { Events } from "../support/sim/past/events.ts";
import { runPast } from "../support/sim/past/run-past.ts";

/**
 * `npm run campaign past [-- --seeds 300] [--from 1] [--seed N]`: compares `as_of`, rollbacks and locks with what
 * happened by the true time, under wrong clocks, new disks, old copies, purges and restores. `--seed N` prints one run.
 */

/** Fewer seeds need not have all events. */
const ALL_EVENTS_SEEDS_COUNT = 100;

Error.stackTraceLimit = 0; // thousands of errors are expected

const { values } = parseArgs({
  options: {
    seeds: { type: "string", default: "300" },
    from: { type: "string", default: "1" },
    seed: { type: "string" },
    "until-breach": { type: "boolean", default: false },
  },
});

const [first, count] =
  values.seed === undefined ? [Number(values.from), Number(values.seeds)] : [Number(values.seed), 1];
const all = new Events();
let breachesCount = 0;
for (let seed = first; seed < first + count; seed++) {
  const { problem, log, events } = await runPast(seed);
  all.add(events);
  if (values.seed !== undefined) console.log(log.join("\n"));
  if (problem === null) continue;
  breachesCount++;
  if (values["until-breach"]) {
    console.log(`found after seed ${seed}: ${problem.split("\n")[0]}`);
    process.exit(1);
  }
  console.log(`seed ${seed}: ${problem}`);
}
const missing = count < ALL_EVENTS_SEEDS_COUNT ? [] : all.missing;
if (count > 1) console.log([...all.counts].map(([event, times]) => `${times} ${event}`).join(", "));
if (missing.length > 0) console.log(`never happened: ${missing.join(", ")}`);
console.log(`${count} seeds in ${process.uptime().toFixed(0)} s: ${breachesCount} with a breach`);
process.exitCode = breachesCount + missing.length > 0 ? 1 : 0;
