import { parseArgs } from "node:util";
import { runEvents } from "../support/sim/events/run-events.ts";

/**
 * `npm run campaign events [-- --seeds 2000] [--from 1] [--seed N]`: checks that no event is lost or invented, under
 * crashes, divided networks, lost disks, failing targets and changed rules. `--seed N` prints one run.
 */

Error.stackTraceLimit = 0; // thousands of errors are expected

const { values } = parseArgs({
  options: {
    seeds: { type: "string", default: "2000" },
    from: { type: "string", default: "1" },
    seed: { type: "string" },
    "until-breach": { type: "boolean", default: false },
  },
});

const [first, count] =
  values.seed === undefined ? [Number(values.from), Number(values.seeds)] : [Number(values.seed), 1];
const counts = { changes: 0, events: 0, breaches: 0 };
for (let seed = first; seed < first + count; seed++) {
  const { problem, log, changesCount, eventsCount } = await runEvents(seed);
  counts.changes += changesCount;
  counts.events += eventsCount;
  if (values.seed !== undefined) console.log(log.join("\n"));
  if (problem === null) continue;
  counts.breaches++;
  console.log(`${values["until-breach"] ? "found after " : ""}seed ${seed}: ${problem.slice(0, 200)}`);
  if (values["until-breach"]) process.exit(1);
}
console.log(`${counts.changes} acknowledged changes, ${counts.events} events`);
console.log(`${count} seeds in ${process.uptime().toFixed(0)} s: ${counts.breaches} with a breach`);
process.exitCode = counts.breaches > 0 ? 1 : 0;
