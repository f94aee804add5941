/**
 * `npm run campaign upgrade-machines -- --from CHECKOUT [--only 3+1+1]`: upgrades clusters that `cask server` of another
 * built checkout has created, one machine at a time and with unchanged commands.
 */
import assert from "node:assert/strict";
import { parseArgs } from "node:util";
import type { Status } from "../../src/serving/status/status.ts";
import { alone, withVariables } from "../support/machines/commands.ts";
import { exitOnInterrupt } from "../support/machines/fleet.ts";
import { killEachInTurn } from "../support/machines/kill-each.ts";
import { type Machine, whyNoMachines } from "../support/machines/machine.ts";
import { describeOutcome, runTrial, type Trial } from "../support/machines/trial.ts";

interface Layout {
  /** Of each machine, in the order of the upgrade. */
  readonly drives: readonly number[];
  /** It may not survive the loss of a machine before the upgrade, and must afterwards. Others keep their quorums. */
  readonly isUnsafe?: true;
  readonly servesMeanwhile?: true;
}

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

async function upgrade(trial: Trial, { drives, isUnsafe, servesMeanwhile }: Layout): Promise<void> {
  const { fleet, judge, note } = trial;
  const machines = drives.map((count) => fleet.add(count));
  const commandOf = (machine: Machine) => (machines.length === 1 ? alone(machine) : withVariables(machine, machines));
  note("create the cluster");
  for (const machine of machines) machine.start(commandOf(machine));
  await judge.expectMembers();
  await judge.fill();
  const before = await Promise.all(machines.map(quorumsOf));
  for (const machine of machines) {
    note(`upgrade ${machine.host}`);
    await judge.recovery(machine);
    await machine.stop();
    if (servesMeanwhile) await judge.expectService();
    machine.built = ".";
    machine.start(commandOf(machine));
    await judge.expectMembers();
    await judge.expectService();
  }
  for (const machine of machines) await judge.recovery(machine);
  if (isUnsafe) await killEachInTurn(trial, commandOf);
  else assert.deepEqual(await Promise.all(machines.map(quorumsOf)), before);
  await judge.expectObjects();
}

async function quorumsOf(machine: Machine) {
  const { replication, names } = await machine.api<Status>("/status/");
  return { replicas: replication.wanted, writeQuorum: replication.needed, usesMajority: names.majority };
}
