/**
 * `npm run campaign upgrade-machines -- --from CHECKOUT [--only 3+1+1]`: upgrades clusters that `cask server` of another
 * built checkout has created, one machine at a time and with unchanged commands.
 */
import { parseArgs } from "node:util";
import { exitOnInterrupt } from "../support/machines/fleet.ts";
import { whyNoMachines } from "../support/machines/machine.ts";
import { describeOutcome, runTrial } from "../support/machines/trial.ts";
import { type Layout, upgrade } from "../support/machines/upgrade.ts";

const LAYOUTS: readonly Layout[] = [
  { drives: [1] },
  { drives: [3] },
  { drives: [1, 1, 1] },
  { drives: [2, 2, 2], servesMeanwhile: true },
  { drives: [3, 1, 1], isUnsafe: true },
  { drives: [1, 1, 3], isUnsafe: true },
];

const { values } = parseArgs({ options: { from: { type: "string" }, only: { type: "string" } } });
if (!values.from) throw new Error("name the built checkout that creates the clusters: --from CHECKOUT");
const nameOf = ({ drives }: Layout) => drives.join("+");
const chosen = LAYOUTS.filter((layout) => values.only === undefined || values.only === nameOf(layout));
if (chosen.length === 0) throw new Error(`--only: expected one of ${LAYOUTS.map(nameOf).join(", ")}`);
const reason = whyNoMachines();
if (reason) throw new Error(reason);

exitOnInterrupt();
for (const layout of chosen) {
  const outcome = await runTrial((trial) => upgrade(trial, layout), { built: values.from });
  console.log(`${nameOf(layout)}: ${describeOutcome(outcome)}`);
  if (outcome.failure) process.exitCode = 1;
}
