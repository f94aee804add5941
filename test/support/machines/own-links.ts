import { randomInt } from "node:crypto";
import { Namespaces } from "../processes/namespaces.ts";
import type { Fleet } from "./fleet.ts";

/** Moves each machine into a network namespace before its start. The caller must remove them. */
export function giveOwnLinks({ machines }: Fleet, id = randomInt(100, 255)): Namespaces {
  const spaces = Namespaces.make(machines.length, id);
  for (const [i, machine] of machines.entries()) {
    machine.host = spaces.address(i);
    machine.prefix = spaces.prefix(i);
  }
  return spaces;
}
