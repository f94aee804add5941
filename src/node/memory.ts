import { setDefaultHighWaterMark } from "node:stream";
import { setFlagsFromString } from "node:v8";
import type { Config } from "../config/config.ts";
import { processVariables } from "../config/process-variables.ts";
import { SystemClock } from "../core/async/clock.ts";
import { formatBytes } from "../core/format.ts";
import { KIB } from "../core/limits.ts";
import type { Logger } from "../core/log.ts";
import { machineBudget, memorySizes, neededBytes, setBudget } from "../core/memory/budget.ts";
import { limitBufferGarbage, processHeap } from "../core/memory/buffer-garbage.ts";
import { keepYoungGenerationSmall } from "../core/memory/young-generation.ts";
import { readInThread } from "../core/threads/read-thread.ts";

/** With this mark, an upload that waits for memory holds one chunk of its body instead of two. */
const SMALL_HIGH_WATER_MARK_BYTES = 16 * KIB;

/** The warning is repeated when the need has grown by this factor. */
const WARN_AGAIN_FACTOR = 1.1;

/** The memory for the nodes that run with these settings. */
export function budgetOf(config: Config): number {
  return machineBudget(config.CASK_MEMORY);
}

/** Fits Node.js to the budget, in a process that runs nothing but a node. */
export function fitProcess(config: Config): void {
  setBudget(budgetOf(config));
  const { hasReadThread, heapGrowthPercent, garbageBytes, isAmple } = memorySizes();
  if (hasReadThread) readInThread();
  // V8 counts buffers as growth, and by default would collect after about each 8 MiB of them.
  if (!hasFlag("--heap-growing-percent")) setFlagsFromString(`--heap-growing-percent=${heapGrowthPercent}`);
  if (isAmple) return;
  keepYoungGenerationSmall();
  setFlagsFromString("--max-semi-space-size=1"); // applies only to the threads that start from now on
  setFlagsFromString("--no-maglev"); // this compiler only shortens the warm-up, and leaves up to 60 MiB behind
  setFlagsFromString("--no-parallel-scavenge"); // waking threads takes longer than collecting a small generation
  setDefaultHighWaterMark(false, SMALL_HIGH_WATER_MARK_BYTES);
  limitBufferGarbage(processHeap(), garbageBytes, new SystemClock());
}

/** A running process can only stop the growth of its young generation. A limit for it needs a flag at the start. */
export function mayYoungGenerationGrow(): boolean {
  return memorySizes().isAmple || hasFlag("--max-semi-space-size");
}

function hasFlag(name: string): boolean {
  return [...process.execArgv, processVariables()["NODE_OPTIONS"] ?? ""].some((flags) => flags.includes(name));
}

/** Returns a function that warns if the budget is too small for so many replicas. */
export function budgetCheck(log: Logger, sizes = memorySizes()): (replicaCount: number) => void {
  const { budgetBytes } = sizes;
  let warnAboveBytes = budgetBytes;
  return (replicaCount) => {
    const needed = neededBytes(replicaCount);
    if (needed <= warnAboveBytes) return;
    warnAboveBytes = WARN_AGAIN_FACTOR * needed;
    log.warn(
      { budgetBytes, neededBytes: needed },
      `with ${replicaCount} replicas, this node needs ${formatBytes(needed)} of memory, but its share of the budget is ` +
        `${formatBytes(budgetBytes)}. It may be killed under load: raise the memory limit or CASK_MEMORY (see docs/performance.md)`,
    );
  };
}
