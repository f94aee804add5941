import assert from "node:assert/strict";
import type { Status } from "../../../src/api/status/status.ts";
import { alone, withVariables } from "./commands.ts";
import { killEachInTurn } from "./kill-each.ts";
import type { Machine } from "./machine.ts";
import type { Trial } from "./trial.ts";

export interface Layout {
  /** Of each machine, in the order of the upgrade. */
  readonly drives: readonly number[];
  /** It may not survive the loss of a machine before the upgrade, and must afterwards. Others keep their quorums. */
  readonly isUnsafe?: true;
  /** The other machines must serve all requests while one is stopped. */
  readonly servesMeanwhile?: true;
}

/** Creates a cluster with the fleet's build, then restarts one machine at a time with that of this checkout. */
export async function upgrade(trial: Trial, { drives, isUnsafe, servesMeanwhile }: Layout): Promise<void> {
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

/** Creates a cluster with the fleet's build, stops all machines, and starts them with the build of this checkout. */
export async function upgradeTogether({ fleet, judge, note }: Trial, { drives }: Layout): Promise<void> {
  const machines = drives.map((count) => fleet.add(count));
  note("create the cluster");
  for (const machine of machines) machine.start(withVariables(machine, machines));
  await judge.expectMembers();
  await judge.fill();
  const before = await Promise.all(machines.map(quorumsOf));
  note("stop all machines");
  await Promise.all(machines.map((machine) => machine.stop()));
  note("start all machines with this build");
  for (const machine of machines) {
    machine.built = ".";
    machine.start(withVariables(machine, machines));
  }
  await judge.expectMembers();
  await judge.expectService();
  for (const machine of machines) await judge.recovery(machine);
  assert.deepEqual(await Promise.all(machines.map(quorumsOf)), before);
  await judge.expectObjects();
}

async function quorumsOf(machine: Machine) {
  const { replication, names } = await machine.api<Status>("/status/");
  return { replicas: replication.wanted, writeQuorum: replication.needed, usesMajority: names.majority };
}
