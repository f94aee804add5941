import type { Command, Machine } from "./machine.ts";
import type { Trial } from "./trial.ts";

/** Expects a go-ahead for each machine, and full service with all objects while it is down. */
export async function killEachInTurn(
  { fleet, judge, note }: Trial,
  commandOf: (machine: Machine) => Command,
  victims = fleet.machines,
): Promise<void> {
  for (const machine of victims) {
    note(`kill ${machine.host}, and start it again`);
    await judge.goAhead(machine);
    await machine.kill();
    await judge.expectService();
    machine.start(commandOf(machine));
    await judge.expectMembers();
  }
}
