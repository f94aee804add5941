import { loadClusterModules } from "./node.ts";
import { runNode } from "./run-node.ts";
import { SUPERVISED } from "./supervised.ts";

/** Runs the node that the environment describes. `args`: the arguments after `main.js`. */
export function runPlainNode(args: readonly string[]): Promise<void> {
  if (args[0] !== SUPERVISED) return runNode();
  return runNode({ isSupervised: true, startCommands: JSON.parse(args[1] ?? "{}") });
}

/** The build calls this for the compile cache (`core/runtime/bundles.ts`), because a plain node gossips by default. */
export async function preload(): Promise<void> {
  await loadClusterModules();
}
