import { processVariables } from "../../config/process-variables.ts";
import { machineBudget, sizesFor } from "../../core/memory/budget.ts";

/** Limits the arenas of malloc, because glibc would otherwise keep freed memory for each thread. */
export const FEW_ARENAS = { MALLOC_ARENA_MAX: "2" };

/** After glibc has freed one large block, as scrypt has, it would otherwise keep up to 64 MiB of free memory. */
export const FRUGAL_MALLOC = { ...FEW_ARENAS, MALLOC_MMAP_THRESHOLD_: "524288", MALLOC_TRIM_THRESHOLD_: "1048576" };

/** In a small container, V8 itself chooses a semi-space of 1 MiB, which is too small for the requests in flight. */
const NODE_FLAGS = "--max-semi-space-size=4 --v8-pool-size=1";

/** A path of an open file, as `<(command)` in a shell gives. Node.js passes no such file on. */
const INHERITED_FILE = /\/(dev|proc\/\w+)\/fd\//;

type Variables = Record<string, string | undefined>;

export interface ProcessStart extends Pick<NodeJS.Process, "argv" | "execArgv"> {
  readonly env: Variables;
  readonly hasChannel: boolean;
}

/** Returns null if the process has enough memory, if the operator has tuned Node.js, or if it would lose something. */
export function variablesForRestart(
  { argv, execArgv, env, hasChannel }: ProcessStart,
  limitBytes: number,
): Variables | null {
  const options = env["NODE_OPTIONS"] ?? "";
  const isTuned = execArgv.length > 0 || /semi.space.size/.test(options);
  if (sizesFor(limitBytes).isAmple || isTuned || hasChannel) return null;
  if ([...argv, ...Object.values(env)].some((text = "") => INHERITED_FILE.test(text))) return null;
  return { ...FRUGAL_MALLOC, ...env, NODE_OPTIONS: `${NODE_FLAGS} ${options}`.trim() };
}

/**
 * V8 and malloc read some options only at their start. So with little memory, this executes the same command line again
 * with them, under the same process id. It must be called before anything is opened or read.
 */
export function restartIfMemoryIsSmall(): void {
  if (process.platform !== "linux" || process.permission) return;
  const { argv, execArgv } = process;
  const start = { argv, execArgv, env: processVariables(), hasChannel: process.channel !== undefined };
  const variables = variablesForRestart(start, machineBudget(undefined).bytes);
  if (variables) process.execve?.(process.execPath, [process.argv0, ...argv.slice(1)], variables);
}
