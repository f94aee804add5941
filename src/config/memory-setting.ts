import { formatBytes } from "../core/format.ts";
import type { Logger } from "../core/log.ts";
import { BACKUP_BYTES, machineBudget, SMALLEST_BYTES } from "../core/memory/budget.ts";
import type { Values } from "./settings.ts";

type MemorySettings = Pick<Values, "CASK_MEMORY" | "CASK_BACKUP">;

/** The memory for the nodes that run with these settings. */
export function budgetOf(config: MemorySettings): number {
  return Math.max(0, machineBudget(config.CASK_MEMORY).bytes - backupBytesOf(config));
}

export function logBudget(config: MemorySettings, log: Logger): void {
  const { bytes, source } = machineBudget(config.CASK_MEMORY);
  log.info({ budgetBytes: bytes }, `the memory budget is ${formatBytes(bytes)}, from ${source}`);
  for (const warning of budgetWarnings(config)) log.warn({}, warning);
}

export function* budgetWarnings({ CASK_MEMORY: bytes }: MemorySettings): Iterable<string> {
  if (bytes === undefined) return;
  const given = `CASK_MEMORY is ${formatBytes(bytes)}`;
  const limit = machineBudget(undefined);
  if (bytes < SMALLEST_BYTES)
    yield `${given}, but a node needs ${formatBytes(SMALLEST_BYTES)} or more, and will exceed it. Check the unit`;
  if (bytes > limit.bytes)
    yield `${given}, but ${limit.source} is ${formatBytes(limit.bytes)}. Lower or remove it, or the node may be killed`;
}

/**
 * Returns CASK_MEMORY for one of several nodes, whose share of `budgetOf` is `bytes`. Any of them may run the machine's
 * one backup process, so each sets the same memory aside for it.
 */
export function memorySettingFor(bytes: number, config: MemorySettings): string {
  return String(bytes + backupBytesOf(config));
}

/**
 * How much of the container's free memory each serving node may use beyond its share. One part is left for the other
 * nodes. Nothing is lent if the free memory may be outside of the budget, or set aside for the backup.
 */
export function borrowableFractionOf(config: MemorySettings, servingCount: number): number {
  return config.CASK_MEMORY !== undefined || config.CASK_BACKUP ? 0 : 1 / (servingCount + 1);
}

function backupBytesOf(config: MemorySettings): number {
  return config.CASK_BACKUP ? BACKUP_BYTES : 0;
}
