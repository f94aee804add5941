import { processVariables } from "../../../config/process-variables.ts";
import { SystemClock } from "../../../core/async/clock.ts";
import { exitOnSignals, exitWhenOutputFails } from "../output.ts";
import { mc } from "./mc.ts";

export async function main(args: readonly string[]): Promise<void> {
  exitWhenOutputFails();
  exitOnSignals();
  const { stdout, stderr } = process;
  process.exitCode = await mc(args, {
    env: processVariables(),
    clock: new SystemClock(),
    stdin: () => process.stdin,
    stdout,
    stderr,
  });
}
