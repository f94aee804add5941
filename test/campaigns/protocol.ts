import { parseArgs } from "node:util";
import { runWithDrains } from "../support/sim/protocol/drains.ts";
import { HistorySchedule } from "../support/sim/protocol/history.ts";
import { runSchedule, runWithMajority, Schedule } from "../support/sim/protocol/schedules.ts";
import { runStaged, STAGED } from "../support/sim/protocol/staged.ts";
import { runWithZones } from "../support/sim/protocol/zones.ts";

/**
 * `npm run campaign protocol [-- --seeds 3000] [--from 1] [--seed N]`: runs the protocol for names alone, without
 * bytes, in staged and in random schedules, and checks that each name is linearizable. `--seed N` prints one
 * schedule. `--history`: the clients use versions, locks and lifecycle rules instead. `--majority`: larger clusters
 * with CASK_NAMES_QUORUM=majority. `--zones`: the same with up to 24 nodes, whose zones fail and whose voters change.
 * `--drains`: voters drain, and are then destroyed.
 */

Error.stackTraceLimit = 0; // thousands of errors are expected

const { values } = parseArgs({
  options: {
    seeds: { type: "string", default: "300" },
    from: { type: "string", default: "1" },
    seed: { type: "string" },
    majority: { type: "boolean", default: false },
    zones: { type: "boolean", default: false },
    drains: { type: "boolean", default: false },
    history: { type: "boolean", default: false },
    "until-breach": { type: "boolean", default: false },
  },
});

const run =
  (values.drains && runWithDrains) ||
  (values.zones && runWithZones) ||
  (values.majority ? runWithMajority : runSchedule);
const Kind = values.history ? HistorySchedule : Schedule;

function report(where: string, problem: string | null): void {
  if (problem === null) return;
  console.log(values["until-breach"] ? `found after ${where}: ${problem.split("\n")[0]}` : `${where}: ${problem}`);
  process.exitCode = 1;
  if (values["until-breach"]) process.exit();
}

if (values.seed === undefined) {
  const staged = values.history || run !== runSchedule ? [] : (Object.keys(STAGED) as (keyof typeof STAGED)[]);
  for (const name of staged) report(`"${name}"`, await runStaged(name));
  let sent = 0;
  let answered = 0;
  let locked = 0;
  let refused = 0;
  let resumed = 0;
  let restarted = 0;
  let recalled = 0;
  for (let seed = Number(values.from); seed < Number(values.from) + Number(values.seeds); seed++) {
    const { problem, sentCount, answeredCount, locks, backlogs, recalledLeaseCount } = await run(seed, Kind);
    report(`seed ${seed}`, problem);
    sent = sent + sentCount;
    answered = answered + answeredCount;
    locked = locked + locks.lockedCount;
    refused = refused + locks.refusedCount;
    resumed = resumed + backlogs.resumedCount;
    restarted = restarted + backlogs.restartedCount;
    recalled = recalled + recalledLeaseCount;
  }
  console.log(`${values.seeds} seeds: ${answered} of ${sent} requests were answered under faults`);
  console.log(`${resumed} downloads of a backlog were resumed, and ${restarted} nodes started with a half-applied one`);
  console.log(`${recalled} leases were recalled from slow nodes`);
  if (values.history) console.log(`${locked} versions were locked, and their locks refused ${refused} deletions`);
  if (values.history && refused === 0) report("all seeds", "no lock has refused a deletion, so they prove nothing");
} else {
  const { problem, log } = await run(Number(values.seed), Kind);
  console.log(log.join("\n"));
  report(`seed ${values.seed}`, problem);
}
