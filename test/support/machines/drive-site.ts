import { until } from "../processes/processes.ts";
import { Fleet } from "./fleet.ts";
import { type Machine, ROOT, whyNoMachines } from "./machine.ts";

export const reason = whyNoMachines();
if (reason) console.log(`drives: all tests skipped, ${reason}`);

export let fleet: Fleet;

/** Gives each test an empty `fleet`. */
export function useFleet(): void {
  beforeEach(() => {
    fleet = new Fleet();
  });
  afterEach(() => fleet.remove());
}

export const soon = (what: string, holds: () => Promise<boolean>) => until(what, holds, 60_000);
export const request = (machine: Machine, path: string, init: RequestInit = {}) =>
  fetch(machine.url() + path, {
    headers: { authorization: `Bearer ${ROOT.secret}`, connection: "close" },
    signal: AbortSignal.timeout(8_000),
    ...init,
  });
export const upload = async (machine: Machine) =>
  (await request(machine, "/files/docs/a", { method: "PUT", body: "a" })).ok;

export async function recovered(machine: Machine, nodeCount: number): Promise<void> {
  await soon(`${nodeCount} nodes have recovered`, async () => {
    const { members, recovering } = await machine.status();
    return members.length === nodeCount - 1 && recovering?.length === 0;
  });
}
