import { loadClusterModules } from "./node.ts";
import { runNode } from "./run-node.ts";
import { SUPERVISED } from "./supervised.ts";

/** Runs the node that the environment describes. `args`: the arguments after `main.js`. */
export function runPlainNode(args: readonly string[]): Promise<void> {
  return runNode({ isSupervised: args[0] === SUPERVISED });
}

/** The build calls this for the compile cache (`core/bundles.ts`), because a plain node gossips by default. */
export async function preload(): Promise<void> {
  await loadClusterModules();
}
