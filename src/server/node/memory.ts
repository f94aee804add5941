import { setFlagsFromString } from "node:v8";
import type { Config } from "../../config/config.ts";
import { budgetOf } from "../../config/memory-setting.ts";
import { processVariables } from "../../config/process-variables.ts";
import { formatBytes } from "../../core/format.ts";
import type { Logger } from "../../core/log.ts";
import { memorySizes, neededBytes, reserveForIndex, setBudget } from "../../core/memory/budget.ts";
import { runFrugally } from "../../core/memory/frugal-runtime.ts";
import { keepTickShape } from "../../core/memory/tick-shape.ts";
import { letYoungGenerationGrow, letYoungGenerationGrowTo } from "../../core/memory/young-generation.ts";
import { readInThread } from "../../core/threads/read-thread.ts";
import type { BlobCache } from "../../dht/storage/blob-cache.ts";

/** The need is an estimate, so a smaller shortage causes no warning. */
const TOLERANCE_BYTES = 2 ** 20;

/** The warning is repeated when the need has grown by this factor. */
const WARN_AGAIN_FACTOR = 1.1;

/**
 * Fits Node.js to the budget, in a process that runs nothing but a node. Once a flag of V8 has changed, Node.js
 * compiles its own modules from source, which doubles the start of a thread. So with ample memory, the flags wait for
 * `fitHeap`.
 */
export function fitProcess(config: Config): void {
  setBudget(budgetOf(config));
  keepTickShape();
  const { hasReadThread, threadSemiSpaceMib, isAmple } = memorySizes();
  if (hasReadThread) readInThread();
  // This flag overrides the limit that `Thread` sets. Its new value applies only to the threads that start from now on.
  if (hasFlag("--max-semi-space-size")) setFlagsFromString(`--max-semi-space-size=${threadSemiSpaceMib}`);
  if (isAmple) return;
  setHeapGrowth();
  runFrugally();
}

/** Must be called once the node serves. */
export function fitHeap(): void {
  // If many requests wait at one collection, V8 concludes that their objects live long, and allocates those of all
  // later requests in the old generation. From there they keep whole requests alive until a full collection.
  setFlagsFromString("--no-allocation-site-pretenuring");
  setHeapGrowth();
  if (hasFlag("--max-semi-space-size")) letYoungGenerationGrow();
  else letYoungGenerationGrowTo(memorySizes().semiSpaceBytes);
}

/**
 * Lets the heap, the buffer pools and the blob cache give way to the index of replicas, which can't shrink. `cache` is
 * undefined if the operator has chosen its size.
 */
export function giveWayToIndex(replicaCount: number, cache: Pick<BlobCache, "shrinkTo"> | undefined): void {
  const wasAmple = memorySizes().isAmple;
  if (!reserveForIndex(replicaCount) || memorySizes().isAmple) return;
  cache?.shrinkTo(memorySizes().blobCacheBytes);
  setHeapGrowth();
  if (wasAmple) runFrugally();
}

/** V8 counts buffers as growth, and by default would collect after about each 8 MiB of them. */
function setHeapGrowth(): void {
  if (hasFlag("--heap-growing-percent")) return;
  setFlagsFromString(`--heap-growing-percent=${memorySizes().heapGrowthPercent}`);
}

function hasFlag(name: string): boolean {
  return [...process.execArgv, processVariables()["NODE_OPTIONS"] ?? ""].some((flags) => flags.includes(name));
}

/** Returns a function that warns if the budget is too small for so many replicas. */
export function budgetCheck(
  log: Logger,
  { sizes = memorySizes(), isOneOfSeveralDrives = false },
): (replicaCount: number) => void {
  const { budgetBytes } = sizes;
  let warnAboveBytes = budgetBytes + TOLERANCE_BYTES;
  return (replicaCount) => {
    const needed = neededBytes(replicaCount, isOneOfSeveralDrives);
    if (needed <= warnAboveBytes) return;
    warnAboveBytes = WARN_AGAIN_FACTOR * needed;
    log.warn(
      { budgetBytes, neededBytes: needed },
      `with ${replicaCount} replicas, this node needs at least ${formatBytes(needed)} of memory, but its share of the ` +
        `budget is ${formatBytes(budgetBytes)}. It may be killed under load: raise the memory limit or CASK_MEMORY to the size ` +
        "that docs/performance.md recommends",
    );
  };
}
