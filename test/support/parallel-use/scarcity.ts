import { existsSync, mkdirSync, rmdirSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import type { Fleet } from "../machines/fleet.ts";
import { giveOwnLinks } from "../machines/own-links.ts";

const LINK_MBIT_PER_SECOND = 100;

/** Half a core, in microseconds of the default period. */
const CPU_QUOTA = "50000";

const CGROUPS = "/sys/fs/cgroup";

export const SCARCITIES = ["clients", "links", "cpu"] as const;

export type Scarcity = (typeof SCARCITIES)[number];

/** Limits the links and the CPU time of machines before their start. Call the result when they have stopped. Needs root. */
export function limitMachines(fleet: Fleet, slow: readonly Scarcity[]): () => void {
  const spaces = slow.includes("links") ? giveOwnLinks(fleet) : undefined;
  const groups: string[] = [];
  for (const [i, machine] of fleet.machines.entries()) {
    spaces?.limit(i, LINK_MBIT_PER_SECOND);
    if (!slow.includes("cpu")) continue;
    const group = makeCpuGroup(`cask-${process.pid}-${machine.host}`);
    groups.push(group);
    machine.prefix = ["sh", "-c", 'echo $$ > "$0" && exec "$@"', join(group, "cgroup.procs"), ...machine.prefix];
  }
  return () => {
    spaces?.remove();
    for (const group of groups) rmdirSync(group);
  };
}

function makeCpuGroup(name: string): string {
  const isVersion1 = existsSync(join(CGROUPS, "cpu", "cpu.cfs_quota_us"));
  const folder = join(CGROUPS, isVersion1 ? "cpu" : "", name);
  mkdirSync(folder);
  writeFileSync(join(folder, isVersion1 ? "cpu.cfs_quota_us" : "cpu.max"), CPU_QUOTA);
  return folder;
}
