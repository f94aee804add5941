import type { NodeRun } from "../node-run.ts";
import type { Host } from "../sim-cluster.ts";

/** Keeps a background worker from running, except through `runPass`. */
export function pauseWorker({ run }: Host, name: string): void {
  (run as NodeRun).worker(name).pause();
}

/** Runs the steps of a paused worker until it has nothing left to do. */
export async function runPass({ run }: Host, name: string): Promise<void> {
  const { step } = (run as NodeRun).worker(name)["options"];
  const { signal } = new AbortController();
  let result = await step(signal);
  while (result !== "idle") result = await step(signal);
}
