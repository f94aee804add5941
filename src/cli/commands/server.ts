import { environment } from "../../config/config.ts";
import { readCommandLine, USAGE } from "../../config/minio/command-line.ts";
import { withSettingsInFile } from "../../config/minio/variables.ts";
import { CaskError, messageOf } from "../../core/errors.ts";
import { createLogger, LogRing } from "../../core/log.ts";
import { keepYoungGenerationSmall } from "../../core/memory/young-generation.ts";
import { runDrive, runServer } from "../../server/launch/run-server.ts";
import { EXIT, exitCodeOfRefusal } from "../../server/node/exit-codes.ts";
import { SUPERVISED } from "../../server/node/supervised.ts";
import { linesOfError, printLines } from "./output.ts";

/** The errors with which a server refuses to start. */
const EXIT_CODES: Partial<Record<CaskError["code"], number>> = {
  BAD_CONFIG: EXIT.badConfig,
  ROOT_IN_USE: EXIT.failed,
  UUID_IN_USE: EXIT.refused,
};

/** `cask server`. `args`: the arguments after `server`. */
export async function server(args: readonly string[]): Promise<void> {
  if (args.includes("--help") || args.includes("-h")) return void process.stdout.write(USAGE);
  try {
    if (args[0] === SUPERVISED) return await runDrive(args.slice(1), environment());
    const { values: flags } = readCommandLine(args);
    const env = withSettingsInFile(environment());
    if (flags["dry-run"]) {
      keepYoungGenerationSmall();
      const { dryRun } = await import("../../server/takeover/dry-run.ts");
      return await dryRun(args, env, (line) => printLines(process.stdout, line));
    }
    const level = flags.quiet ? "warn" : "info";
    await runServer(args, env, createLogger({ level, ring: new LogRing() }));
  } catch (error) {
    const exitCode = error instanceof CaskError ? EXIT_CODES[error.code] : undefined;
    if (exitCode === undefined) throw error;
    printLines(process.stderr, linesOfError(error, messageOf(error)));
    process.exitCode = exitCode === EXIT.badConfig ? exitCodeOfRefusal(error) : exitCode;
  }
}
