import { type Environment, environment } from "../../config/config.ts";
import { establishTrust, serversIn } from "../../config/trust.ts";
import { CaskError, messageOf } from "../../core/errors.ts";
import { keepYoungGenerationSmall } from "../../core/memory/young-generation.ts";
import { withSourceLines } from "../../core/runtime/stack-traces.ts";
import { exitWhenOutputFails, linesOfError, printLines } from "./output.ts";
import { program } from "./program.ts";
import { withServerHint } from "./usual-node.ts";

const STACK_LINE = /\n(?= {4}at )/;

export async function run(argv: readonly string[]): Promise<void> {
  keepYoungGenerationSmall();
  exitWhenOutputFails();
  let hasToken = () => false;
  try {
    const env = environment();
    const cask = program(env);
    hasToken = () => Boolean(cask.opts()["token"] ?? env["CASK_TOKEN"]);
    trustAuthorities(argv, env);
    await cask.parseAsync(argv);
  } catch (error) {
    const text = error instanceof CaskError ? explained(error, hasToken()) : stackOf(error);
    const report = `cask: ${withSourceLines(String(text))}`;
    printLines(process.stderr, error instanceof CaskError ? linesOfError(error, report) : report.split(STACK_LINE));
    process.exitCode = 1;
  }
}

/**
 * The variable may come from a server's settings, and name a file that this user can't read and this command does not
 * need.
 */
function trustAuthorities(argv: readonly string[], env: Environment): void {
  const servers = [...argv, ...serversIn(env)];
  try {
    establishTrust(env["CASK_SSL_CA"]?.trim() || undefined, servers);
  } catch (error) {
    printLines(process.stderr, `cask: CASK_SSL_CA is ignored: ${messageOf(error)}`);
    establishTrust(undefined, servers);
  }
}

/** Returns the error's message with advice on CASK_URL and CASK_TOKEN, of which the server knows nothing. */
function explained(error: CaskError, hasToken: boolean): string {
  const { code, message } = error;
  if (code === "UNAUTHORIZED" && hasToken) {
    return "the secret in CASK_TOKEN or --token matches no valid access key: it may be wrong, disabled or expired";
  }
  if (code === "UNAUTHORIZED")
    return `CASK_TOKEN is not set: ${message.replace(/^send (.*), as a bearer .*/, "set it to the secret of $1")}`;
  // No access key may delete the data of an object by its hash.
  const mayNeedToken = code === "FORBIDDEN" && !message.startsWith("sha1:");
  return mayNeedToken && !hasToken ? `${message}; CASK_TOKEN is not set` : withServerHint(error);
}

function stackOf(error: unknown): string | undefined {
  return error instanceof Error ? error.stack : messageOf(error);
}
