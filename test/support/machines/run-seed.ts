import { execFile } from "node:child_process";
import { resolve } from "node:path";
import { promisify } from "node:util";
import { Operator } from "./operator.ts";
import { describeAction, type Plan, planOf } from "./plan.ts";
import { byDrainAndRemove, byRetireCommand } from "./retirement.ts";
import { type Outcome, runTrial, type Trial } from "./trial.ts";

/** Runs the operator actions of a seed, up to the first one that causes a violation. */
export function runSeed(seed: number, built = "."): Promise<Outcome> {
  return runPlan(planOf(seed), { built, seed });
}

/** `seed` chooses the requests of the clients. */
export async function runPlan(given: Plan, { built = ".", seed = 1 } = {}): Promise<Outcome> {
  const isCurrent = await hasRetireCommand(built);
  const plan = { ...given, ...(!isCurrent && { form: "variables" as const }) };
  const work = async ({ fleet, judge, note }: Trial) => {
    const operator = new Operator(fleet, judge, plan, isCurrent ? byRetireCommand(judge) : byDrainAndRemove(judge));
    note(`commands with ${plan.form}, and ${plan.setsQuorums ? "explicit" : "default"} quorums`);
    for (const [i, action] of plan.actions.entries()) {
      note(describeAction(action));
      await operator.perform(action);
      await judge.expectMembers();
      await (i === 0 ? judge.fill() : judge.expectObjects());
      if (judge.violations.length > 0) return;
    }
    note("check the final cluster");
    for (const machine of fleet.machines) await judge.recovery(machine);
    await judge.expectService();
  };
  return runTrial(work, { built, seed });
}

/** Builds without `cask retire` lack the distributed command line, too. */
async function hasRetireCommand(built: string): Promise<boolean> {
  const { stdout } = await promisify(execFile)(process.execPath, [resolve(built, "dist/cli/cask.js"), "--help"]);
  return /^\s+retire\b/m.test(stdout);
}
