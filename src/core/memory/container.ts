/**
 * How far the whole container is from being killed. A node may exceed its own share for as long as there is room here.
 */

import { CaskError } from "../errors.ts";
import { KIB } from "../limits.ts";
import { PROGRAM_BYTES } from "./budget.ts";
import { cgroupLimits, textOrEmpty } from "./cgroups.ts";

/**
 * Returns how many more bytes the container or its machine can allocate for a short time. The result keeps room for
 * only half of the program's code, because Linux can read the rest from the disk again.
 *
 * It is infinite except on Linux. `process.availableMemory()` would count the page cache as used, which fills any
 * limit.
 */
export function containerRoomBytes(read = textOrEmpty): number {
  const availableKib = /^MemAvailable: +(\d+)/m.exec(read("/proc/meminfo"))?.[1] ?? Number.POSITIVE_INFINITY;
  const freeInGroups = cgroupLimits(read).map(({ limitBytes, usedBytes }) => limitBytes - usedBytes);
  return Math.min(Number(availableKib) * KIB, ...freeInGroups) - PROGRAM_BYTES / 2;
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
