/**
 * `npm run campaign operators -- --seeds N [--first S] [--parallel P] [--built CHECKOUT] [--list] [--manual]`: adds,
 * replaces and retires drives and machines of real clusters, and checks every acknowledged write. `--built` tests another
 * built checkout, and `--list` only prints the actions. With `--manual`, a seed takes one installation through the
 * procedures of the manual instead, or through those that `--steps A,B` names. `--from CHECKOUT` is the release that it begins with.
 */
import { parseArgs } from "node:util";
import { exitOnInterrupt } from "../support/machines/fleet.ts";
import { type Life, parseSteps, planLife } from "../support/machines/installation/plan.ts";
import { runLife, whyNoSite } from "../support/machines/installation/run-life.ts";
import { whyNoMachines } from "../support/machines/machine.ts";
import { describeAction, planOf } from "../support/machines/plan.ts";
import { runSeed } from "../support/machines/run-seed.ts";
import { describeOutcome } from "../support/machines/trial.ts";

const { values } = parseArgs({
  options: {
    seeds: { type: "string", default: "30" },
    first: { type: "string", default: "1" },
    parallel: { type: "string", default: "1" },
    built: { type: "string", default: "." },
    list: { type: "boolean" },
    manual: { type: "boolean" },
    steps: { type: "string" },
    from: { type: "string" },
  },
});
const seeds = Array.from({ length: numberIn("seeds") }, (_, i) => numberIn("first") + i);
if (values.list) seeds.forEach(printPlan);
else await runAll();

function numberIn(option: "seeds" | "first" | "parallel"): number {
  if (/^[1-9]\d*$/.test(values[option])) return Number(values[option]);
  throw new Error(`--${option}: expected a positive integer`);
}

function lifeOf(seed: number): Life {
  const life = planLife(seed);
  return values.steps === undefined ? life : { ...life, steps: parseSteps(values.steps) };
}

function printPlan(seed: number): void {
  if (values.manual) {
    console.log(`seed ${seed}: ${JSON.stringify(lifeOf(seed))}`);
    return;
  }
  const { form, setsQuorums, actions } = planOf(seed);
  console.log(
    `seed ${seed} (${form}${setsQuorums ? ", explicit quorums" : ""}): ${actions.map(describeAction).join("; ")}`,
  );
}

async function runAll(): Promise<void> {
  const reason = values.manual ? whyNoSite() : whyNoMachines();
  if (reason) throw new Error(reason);
  exitOnInterrupt();
  const queue = seeds.values();
  const failed: number[] = [];
  const work = async () => {
    for (const seed of queue) {
      const outcome = values.manual
        ? await runLife(lifeOf(seed), { built: values.built, previous: values.from, showsSteps: true })
        : await runSeed(seed, values.built);
      console.log(`seed ${seed}: ${describeOutcome(outcome)}`);
      if (outcome.failure) failed.push(seed);
    }
  };
  await Promise.all(Array.from({ length: numberIn("parallel") }, work));
  console.log(
    `${seeds.length - failed.length} of ${seeds.length} seeds passed; failed: ${failed.join(", ") || "none"}`,
  );
  process.exitCode = failed.length > 0 ? 1 : 0;
}
