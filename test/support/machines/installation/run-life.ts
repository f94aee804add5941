/** Runs the life of one installation in a process that has its own network, mounts and process ids. */
import { spawn, spawnSync } from "node:child_process";
import { once } from "node:events";
import { chmodSync, mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join, resolve } from "node:path";
import { text } from "node:stream/consumers";
import { buildRelease } from "../../processes/old-release.ts";
import type { Outcome } from "../trial.ts";
import type { Life } from "./plan.ts";

/** When the process ends, the kernel ends all servers, and takes the addresses and drives away. */
const ISOLATED = ["--net", "--mount", "--pid", "--fork", "--kill-child", "--mount-proc"];

const LIFE_MAX_MS = 45 * 60_000;

export interface LifeOptions {
  /** The built checkout whose code and manual are tested. */
  readonly built?: string;
  /** A built checkout of the release from which a life with an upgrade begins. By default it is built from Git. */
  readonly previous?: string | undefined;
  readonly showsSteps?: boolean;
}

/** What `live.ts` gets as its argument. */
export interface Assignment {
  readonly life: Life;
  readonly folder: string;
  readonly built: string;
  readonly previous: string;
}

/** Returns in one line why an installation can't run here, or null. */
export function whyNoSite(): string | null {
  if (process.platform !== "linux" || process.getuid?.() !== 0) return "an installation needs Linux and root";
  const probe = "mount -t tmpfs probe /run && ip netns add probe && command -v openssl setpriv useradd";
  const { status } = spawnSync("unshare", [...ISOLATED, "sh", "-c", probe]);
  return status === 0 ? null : "an installation needs namespaces, ip, openssl, setpriv and useradd";
}

/** After a violation, the logs and the typed commands stay on disk. */
export async function runLife(life: Life, { built = ".", previous, showsSteps }: LifeOptions = {}): Promise<Outcome> {
  const folder = mkdtempSync(join(tmpdir(), "cask-life-"));
  chmodSync(folder, 0o755);
  const first = life.steps.includes("upgrade") ? (previous ?? buildPrevious(folder)) : built;
  const assignment: Assignment = { life, folder, built: resolve(built), previous: resolve(first) };
  const program = resolve("test/support/machines/installation/live.ts");
  const variables = life.steps.includes("weeks") ? movableClock(folder) : [];
  // libfaketime names its shared memory by process ids, which are not unique across namespaces.
  const withOwnMemory = ["sh", "-ec", 'mount -t tmpfs shm /dev/shm; exec env "$@"', "sh", ...variables];
  const begunMs = performance.now();
  const child = spawn(
    "unshare",
    [...ISOLATED, ...withOwnMemory, process.execPath, program, JSON.stringify(assignment)],
    {
      env: { PATH: process.env["PATH"] },
      stdio: ["ignore", showsSteps ? "inherit" : "ignore", "pipe"],
      timeout: LIFE_MAX_MS,
      killSignal: "SIGKILL",
    },
  );
  const kill = () => child.kill("SIGKILL");
  process.on("exit", kill);
  const [[code], errors] = await Promise.all([once(child, "exit"), text(child.stderr)]);
  process.off("exit", kill);
  const summary = `${life.steps.length} procedures in ${Math.round((performance.now() - begunMs) / 1_000)} s`;
  if (code === 0) {
    rmSync(folder, { recursive: true, force: true });
    return { summary, failure: null };
  }
  const typed = readFileSync(join(folder, "commands.log"), { encoding: "utf8", flag: "a+" }).split("\n").slice(-25);
  return { summary, failure: [...typed, errors, JSON.stringify(life), `logs and commands: ${folder}`].join("\n") };
}

function buildPrevious(folder: string): string {
  const built = join(folder, "previous");
  mkdirSync(built);
  buildRelease("0.11.0", built);
  return built;
}

/** Returns the variables with which all programs take their time of day from one file. Their timers stay real. */
function movableClock(folder: string): string[] {
  const { stdout } = spawnSync("faketime", ["-m", "-f", "+0", "printenv", "LD_PRELOAD"], { encoding: "utf8" });
  if (!stdout) throw new Error("letting weeks pass needs faketime");
  const file = join(folder, "time");
  writeFileSync(file, "+0\n");
  return [
    `LD_PRELOAD=${stdout.trim()}`,
    `FAKETIME_TIMESTAMP_FILE=${file}`,
    "FAKETIME_CACHE_DURATION=1",
    "FAKETIME_DONT_FAKE_MONOTONIC=1",
  ];
}
