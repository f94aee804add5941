/** How far the whole container is from being killed. A node may exceed its own share for as long as there is room here. */

import { readFileSync } from "node:fs";
import { CaskError } from "../errors.ts";
import { KIB } from "../limits.ts";
import { PROGRAM_BYTES } from "./budget.ts";

/** Both versions of control groups: how a process finds its own, where it is mounted, and its field for anonymous memory. */
const HIERARCHIES = [
  { membership: /^\d+:memory:(.*)$/m, mount: "/sys/fs/cgroup/memory", anonymous: /^total_rss (\d+)$/m },
  { membership: /^0::(.*)$/m, mount: "/sys/fs/cgroup", anonymous: /^anon (\d+)$/m },
];

/**
 * Returns how many more bytes the container or its machine can allocate for a short time. The result keeps room for only
 * half of the program's code, because Linux can read the rest from the disk again.
 *
 * It is infinite except on Linux. `process.availableMemory()` would count the page cache as used, which fills any limit.
 */
export function containerRoomBytes(limitBytes = process.constrainedMemory(), read = textOrEmpty): number {
  const availableKib = /^MemAvailable: +(\d+)/m.exec(read("/proc/meminfo"))?.[1] ?? Number.POSITIVE_INFINITY;
  return Math.min(Number(availableKib) * KIB, freeInGroup(limitBytes, read)) - PROGRAM_BYTES / 2;
}

function freeInGroup(limitBytes: number, read: (path: string) => string): number {
  const groups = limitBytes > 0 ? read("/proc/self/cgroup") : "";
  for (const { membership, mount, anonymous } of HIERARCHIES) {
    const group = membership.exec(groups)?.[1];
    if (group === undefined) continue;
    // A container often has its own group mounted as the root.
    const stat = read(`${mount}${group}/memory.stat`) || read(`${mount}/memory.stat`);
    const usedBytes = anonymous.exec(stat)?.[1];
    if (usedBytes !== undefined) return limitBytes - Number(usedBytes);
  }
  return Number.POSITIVE_INFINITY;
}

/** Throws OVERLOADED if allocating so many bytes for `what` would probably get the container killed. */
export function assertRoomFor(what: string, bytes: number): void {
  if (bytes > containerRoomBytes()) throw noRoomFor(what);
}

export function noRoomFor(what: string): CaskError {
  return new CaskError(
    "OVERLOADED",
    `this server has too little free memory for ${what}: try again, or raise its memory limit`,
  );
}

function textOrEmpty(path: string): string {
  try {
    return readFileSync(path, "latin1");
  } catch (_absent) {
    return "";
  }
}
