/**
 * `npm run campaign under-load -- [--runs 1] -- COMMAND…`: runs tests beside two busy loops, and keeps freezing one of
 * their processes for two seconds. It stops at the first run that fails.
 */
import { execFileSync, spawn } from "node:child_process";
import { randomInt } from "node:crypto";
import { once } from "node:events";
import { setTimeout as sleep } from "node:timers/promises";
import { parseArgs } from "node:util";

const BUSY_LOOPS_COUNT = 2;
const FROZEN_MS = 2_000;
const BETWEEN_FREEZES_MS = 3_000;

const { values, positionals } = parseArgs({
  options: { runs: { type: "string", default: "1" } },
  allowPositionals: true,
});
const [program, ...args] = positionals;
if (program === undefined) throw new Error("name the command, as in: npm run campaign under-load -- -- npm test");

/** Leaves out those that a test has stopped, because thawing them would end its fault. */
function runningDescendantsOf(rootPid: number): number[] {
  const lines = execFileSync("ps", ["-A", "-o", "pid=,ppid=,state="], { encoding: "utf8" }).trim().split("\n");
  const processes = lines.map((line) => {
    const [pid, parentPid, state = ""] = line.trim().split(/\s+/);
    return { pid: Number(pid), parentPid: Number(parentPid), isRunning: !/^[TtZ]/.test(state) };
  });
  const below = (pid: number): typeof processes =>
    processes.filter(({ parentPid }) => parentPid === pid).flatMap((child) => [child, ...below(child.pid)]);
  const descendants = below(rootPid);
  // A shell or npm only waits for its child.
  const leaves = descendants.filter(({ pid }) => !descendants.some(({ parentPid }) => parentPid === pid));
  const parentsOfLeaves = descendants.filter(({ pid }) => leaves.some(({ parentPid }) => parentPid === pid));
  return [...leaves, ...parentsOfLeaves].filter(({ isRunning }) => isRunning).map(({ pid }) => pid);
}

function signal(pid: number, name: NodeJS.Signals): void {
  try {
    process.kill(pid, name);
  } catch (_hasEnded) {
    // Most processes of tests are short-lived.
  }
}

async function runOnce(command: string): Promise<{ exitCode: number; freezeCount: number }> {
  const child = spawn(command, args, { stdio: "inherit" });
  const exited = once(child, "exit");
  let freezeCount = 0;
  while (child.exitCode === null && child.signalCode === null) {
    const candidates = runningDescendantsOf(child.pid as number);
    const pid = candidates[randomInt(Math.max(1, candidates.length))];
    if (pid !== undefined) {
      signal(pid, "SIGSTOP");
      await sleep(FROZEN_MS);
      signal(pid, "SIGCONT");
      freezeCount++;
    }
    await Promise.race([exited, sleep(BETWEEN_FREEZES_MS)]);
  }
  return { exitCode: child.exitCode ?? 1, freezeCount };
}

// Ctrl-C also reaches the command. This process waits for its end, so that it leaves nothing frozen.
process.on("SIGINT", () => undefined);
// A loop ends by itself if this process is killed.
const LOOP = `while (process.ppid === ${process.pid}) for (let i = 0; i < 1e8; i++);`;
const loops = Array.from({ length: BUSY_LOOPS_COUNT }, () =>
  spawn(process.execPath, ["-e", LOOP], { stdio: "ignore" }),
);
try {
  for (let run = 1; run <= Number(values.runs) && !process.exitCode; run++) {
    const begunMs = performance.now();
    const { exitCode, freezeCount } = await runOnce(program);
    const seconds = Math.round((performance.now() - begunMs) / 1_000);
    console.log(`run ${run} ${exitCode === 0 ? "passed" : "FAILED"} in ${seconds} s, with ${freezeCount} freezes`);
    process.exitCode = exitCode;
  }
} finally {
  for (const loop of loops) loop.kill();
}
