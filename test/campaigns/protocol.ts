import { parseArgs } from "node:util";
import { runCampaign } from "../support/sim/campaign.ts";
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

const FLAG = { type: "boolean", default: false } as const;
const OPTIONS = { majority: FLAG, zones: FLAG, drains: FLAG, history: FLAG } as const;
const REFUSED_DELETIONS = "deletions that a lock refused";

const { values } = parseArgs({ options: { ...OPTIONS, seed: { type: "string" } }, strict: false });

function chosenRun() {
  if (values.drains) return runWithDrains;
  if (values.zones) return runWithZones;
  return values.majority ? runWithMajority : runSchedule;
}

async function runStagedSchedules(): Promise<void> {
  for (const name of Object.keys(STAGED) as (keyof typeof STAGED)[]) {
    const problem = await runStaged(name);
    if (problem === null) continue;
    console.log(`found after "${name}": ${problem}`);
    process.exit(1);
  }
}

const run = chosenRun();
if (run === runSchedule && !values.history && values.seed === undefined) await runStagedSchedules();

await runCampaign({
  seedsCount: 300,
  ownOptions: OPTIONS,
  expectedEvents: values.history ? [REFUSED_DELETIONS] : [],
  allEventsSeedsCount: 2,
  async runSeed(seed) {
    const result = await run(seed, values.history ? HistorySchedule : Schedule);
    const events = new Map([
      ["requests under faults", result.sentCount],
      ["answers under faults", result.answeredCount],
      ["resumed downloads of a backlog", result.backlogs.resumedCount],
      ["starts with a half-applied backlog", result.backlogs.restartedCount],
      ["leases recalled from slow nodes", result.recalledLeaseCount],
      ["locked versions", result.locks.lockedCount],
      [REFUSED_DELETIONS, result.locks.refusedCount],
    ]);
    return { problem: result.problem, log: result.log, events };
  },
});
