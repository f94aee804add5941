import { alone, withUrls } from "../machines/commands.ts";
import type { Fleet } from "../machines/fleet.ts";
import { lastingProblem, unless, whyWait } from "../machines/judge.ts";
import type { Machine } from "../machines/machine.ts";
import { MASTER_KEY } from "./shared-object.ts";

const START_TIMEOUT_MS = 120_000;

/** The number of drives of each machine. */
const DRIVE_COUNTS = { "one-drive": [1], "four-drives": [4], "three-nodes": [1, 1, 1] } as const;

export type Topology = keyof typeof DRIVE_COUNTS;

export const TOPOLOGIES = Object.keys(DRIVE_COUNTS) as Topology[];

export function addMachines(fleet: Fleet, topology: Topology, hasMasterKey: boolean): void {
  for (const driveCount of DRIVE_COUNTS[topology]) {
    // This replaces the fleet's settings, whose short timers and missing cache are not what users run.
    fleet.add(driveCount).env = hasMasterKey ? { CASK_ENCRYPTION_KEYS: MASTER_KEY.toString("base64") } : {};
  }
}

/** Starts those that are not running. Resolves once the cluster has formed, after which no request has a reason to get 503. */
export async function startMachines({ machines }: Fleet): Promise<void> {
  for (const machine of machines) {
    if (!machine.isRunning) machine.start(machines.length > 1 ? withUrls(machines) : alone(machine));
  }
  const nodeCount = machines.flatMap(({ drives }) => drives).length;
  for (const machine of machines) {
    const problem = await lastingProblem(() => whyNotReady(machine, nodeCount), START_TIMEOUT_MS);
    if (problem) throw new Error(`${machine.host} did not become ready: ${problem}`);
  }
}

export async function stopMachines({ machines }: Fleet): Promise<void> {
  await Promise.all(machines.map((machine) => machine.stop()));
}

async function whyNotReady(machine: Machine, nodeCount: number): Promise<string | null> {
  for (const drive of machine.drives) {
    const { members } = await machine.api<{ members: { state: string }[] }>("/status/", { drive });
    const liveCount = 1 + members.filter(({ state }) => state === "alive").length;
    if (liveCount < nodeCount) return `drive ${drive} knows ${liveCount} of ${nodeCount} nodes`;
  }
  return unless(200, "the readiness probe", await machine.probe("/minio/health/ready")) ?? (await whyWait(machine));
}
