import { tmpdir } from "node:os";
import path from "node:path";
import type { Environment } from "../../config/config.ts";
import { readLine } from "../../config/minio/translation.ts";
import { withSettingsInFile } from "../../config/minio/variables.ts";
import { assertSafeFolders } from "../../config/node-folders.ts";
import { type ResolvedSettings, resolveSettings } from "../../config/resolve.ts";
import { SystemClock } from "../../core/async/clock.ts";
import { CaskError } from "../../core/errors.ts";
import { silentLogger } from "../../core/log.ts";
import { SystemRandom } from "../../core/random.ts";
import { previewMachine } from "./open-machine.ts";
import { planLocalNodes } from "./start-plan.ts";

/** Clients have MINIO_… variables too, and Kubernetes sets some for a service of that name. */
const NOT_OF_SERVER = /^MINIO_(PORT|SERVICE_|ENDPOINT|URL|HOST|BUCKET|USE_SSL|SECURE)/;

/** Returns the command for which the variables were most likely written. */
export function impliedCommand(env: Environment): string {
  const names = Object.keys(env).filter((name) => name.startsWith("MINIO_") && env[name]?.trim());
  return names.some((name) => !NOT_OF_SERVER.test(name)) ? "server" : "node";
}

/**
 * Returns the settings of the first node that a command would start, and changes nothing. `command`: "node", or `start`
 * or `server` with its arguments. Rejects as that command would.
 */
export async function previewStart(command: string, env: Environment): Promise<ResolvedSettings> {
  const [way, ...args] = wordsOf(command);
  if (way === "node" && args.length === 0) {
    const resolved = resolveSettings({ env, warnings: [] });
    await assertSafeFolders(resolved.config);
    return resolved;
  }
  if (way === "server")
    return previewServer(args.length > 0 ? args : wordsOf(env["MINIO_OPTS"] ?? ""), withSettingsInFile(env));
  if (way !== "start" || args.some((arg) => arg.startsWith("-"))) {
    throw new CaskError("BAD_REQUEST", `--as ${command}: expected node, 'start FOLDER…' or 'server ARGUMENTS'`);
  }
  const [first] = await planLocalNodes(args.length > 0 ? args : ["data/node0"], env);
  return resolveSettings({ env: { ...env, ...first }, warnings: [] });
}

async function previewServer(args: readonly string[], env: Environment): Promise<ResolvedSettings> {
  const random = new SystemRandom();
  const services = { clock: new SystemClock(), log: silentLogger(), random, signal: new AbortController().signal };
  if (readLine(args, env).volumes.length > 0) return previewMachine(args, env, services);
  const resolved = await previewMachine(
    [...args, path.join(tmpdir(), `example-drive-${random.hex(4)}`)],
    env,
    services,
  );
  const warning = "no drives are named, so this assumes one empty drive. Set MINIO_VOLUMES, or add --as 'server DIR'";
  return { ...resolved, warnings: [...resolved.warnings, warning] };
}

/** Splits at spaces outside of quotes. */
function wordsOf(line: string): string[] {
  const words = line.match(/(?:"[^"]*"|'[^']*'|\S)+/g) ?? [];
  return words.map((word) => word.replaceAll(/(["'])(.*?)\1/g, "$2"));
}
