import { readFileSync } from "node:fs";

/**
 * Returns the proportional set size of processes, which divides each page among those that share it. Resident sizes
 * would count the code of Node.js once for each process.
 */
export function proportionalMib(pids: readonly number[]): number {
  return pids.reduce((sum, pid) => sum + proportionalKib(pid), 0) / 1_024;
}

function proportionalKib(pid: number): number {
  try {
    return Number(/^Pss:\s+(\d+) kB/m.exec(readFileSync(`/proc/${pid}/smaps_rollup`, "utf8"))?.[1]);
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code === "ESRCH") return 0; // the process has just ended
    throw error;
  }
}
