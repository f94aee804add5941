import { environment } from "../config/config.ts";
import { USAGE } from "../config/minio/command-line.ts";
import { planMachine } from "../config/minio/several-folders.ts";
import { readStart, serverSettings } from "../config/minio/translation.ts";
import { SystemClock } from "../core/async/clock.ts";
import { hasCode, messageOf } from "../core/errors.ts";
import { createLogger, LogRing } from "../core/log.ts";
import { EXIT, runNode } from "../node/run-node.ts";
import { freePort, SUPERVISED, Supervisor } from "./supervisor.ts";

/** `cask server`. `words`: those after `server`. */
export async function server(words: readonly string[]): Promise<void> {
  if (words.includes("--help") || words.includes("-h")) process.stdout.write(USAGE);
  else if (words[0] === SUPERVISED) await runNode(() => serverSettings(words.slice(1), environment()), true);
  else await runFolders(words).catch(reportBadConfig);
}

async function runFolders(words: readonly string[]): Promise<void> {
  const start = readStart(words, environment());
  if (start.folders.length === 1) return runNode(() => serverSettings(words, start.env));
  const log = createLogger({ level: start.flags.quiet ? "warn" : "info", ring: new LogRing() });
  process.exitCode = await new Supervisor(await planMachine(start, freePort), { clock: new SystemClock(), log }).run();
}

function reportBadConfig(error: unknown): void {
  if (!hasCode(error, "BAD_CONFIG")) throw error;
  process.stderr.write(`${messageOf(error)}\n`);
  process.exitCode = EXIT.badConfig;
}
