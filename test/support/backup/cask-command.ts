import assert from "node:assert/strict";
import { spawn } from "node:child_process";
import { once } from "node:events";
import { text } from "node:stream/consumers";
import { SECRET } from "../processes/processes.ts";

/** `maxRSS` would include the memory of the parent. */
const PRINT_MEMORY = `data:text/javascript,${encodeURIComponent(`import { existsSync, readFileSync } from "node:fs";
  const status = "/proc/self/status";
  process.on("exit", () => existsSync(status) && console.error(/VmHWM.*/.exec(readFileSync(status, "utf8"))[0]));`)}`;

/** Further variables for the commands that are started from now on. */
export const commandVariables: Record<string, string> = {};

export interface CommandEnd {
  /** Null if it was killed. */
  readonly code: number | null;
  readonly result: Record<string, unknown>;
  readonly notes: string;
  /** Seconds and memory. */
  readonly cost: string;
}

/** Starts the command `cask` as an operator. */
export function startCask(url: string, ...args: string[]): { kill(): void; readonly ended: Promise<CommandEnd> } {
  const env = { CASK_URL: url, CASK_CLUSTER_SECRET: SECRET, ...commandVariables };
  const begunMs = performance.now();
  const child = spawn(process.execPath, ["--import", PRINT_MEMORY, "dist/cli/cask.js", "--json", ...args], { env });
  const ended = Promise.all([once(child, "exit"), text(child.stdout), text(child.stderr)]).then(
    ([[code], out, notes]) => {
      const mebibytes = Math.round(Number(/VmHWM:\s*(\d+)/.exec(notes)?.[1]) / 1_024);
      const cost = `${((performance.now() - begunMs) / 1_000).toFixed(1)} s, ${mebibytes} MiB`;
      return { code, result: JSON.parse(out || "{}"), notes: notes.replace(/VmHWM.*\n/, ""), cost };
    },
  );
  return { kill: () => child.kill("SIGKILL"), ended };
}

/** Rejects unless the command succeeds. */
export async function runCask(url: string, ...args: string[]): Promise<CommandEnd> {
  const end = await startCask(url, ...args).ended;
  assert.equal(end.code, 0, `cask ${args.join(" ")}: ${end.notes}`);
  return end;
}
