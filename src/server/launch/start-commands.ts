import { statSync } from "node:fs";
import path from "node:path";
import type { StartCommands } from "../../api/schemas/status.ts";
import type { Environment } from "../../config/config.ts";
import { loadEnvFile } from "../../config/env-file.ts";
import { LOCAL_SECRET_PLACEHOLDER } from "../../config/local-secret.ts";
import { SETTINGS } from "../../config/settings.ts";
import { quoted, quotedPath } from "../../core/printable.ts";

/** `cask start` changes these if a port is taken. */
const ADDRESSES = ["CASK_BASE_URL", "CASK_PORT", "CASK_S3_API_PORT", "CASK_GOSSIP_PORT", "CASK_NEIGHBORS"];

const SECRETS = Object.entries(SETTINGS).flatMap(([name, setting]) => ("secret" in setting ? name : []));

export interface StartedNodes {
  /** The arguments of `cask start`. */
  readonly places: readonly string[];
  /** What `planLocalNodes` has made of them. */
  readonly planned: readonly Environment[];
  /** The variables of the shell. */
  readonly env: Environment;
  /** The path of `main.js`. */
  readonly program: string;
}

/**
 * Returns, by base URL, the shell command that starts one node of `cask start` again. A node has none unless a file of
 * settings describes it. Nor does it if the command would need a secret, because the dashboard shows it.
 */
export function startCommandsOf({ places, planned, env, program }: StartedNodes): StartCommands {
  const fromShell = Object.keys(env).filter((name) => isSetting(name) && env[name] !== undefined);
  if (fromShell.some((name) => SECRETS.includes(name))) return {};

  const commands: Record<string, string> = {};
  for (const [index, place] of places.entries()) {
    if (!statSync(place, { throwIfNoEntry: false })?.isFile()) continue;
    const settings = planned[index] as Environment;
    const inFile = loadEnvFile(place).env;
    if (!findsSharedSecret(inFile, planned[0] as Environment)) continue;
    const variables = [...new Set([...ADDRESSES, ...fromShell])].flatMap((name) => {
      const value = settings[name];
      return value === undefined || value === inFile[name] ? [] : `${name}=${quoted(value)}`;
    });
    const command = [...variables, shortPath(process.execPath), `--env-file=${quoted(place)}`, shortPath(program)];
    commands[settings["CASK_BASE_URL"] as string] = `cd ${quoted(process.cwd())} && ${command.join(" ")}`;
  }
  return commands;
}

/** The shell may also have variables for the CLI, such as CASK_TOKEN. No node needs them, and they hold secrets. */
function isSetting(name: string): boolean {
  return Object.hasOwn(SETTINGS, name) || Object.hasOwn(SETTINGS, name.replace(/_FILE$/, ""));
}

/** A node that starts alone looks for the secret of `node0` beside its own folder: see `withLocalSecret`. */
function findsSharedSecret(inFile: Environment, firstNode: Environment): boolean {
  const folder = inFile["CASK_DISK_BACKEND_ROOT"];
  if (folder === undefined || inFile["CASK_CLUSTER_SECRET"] !== LOCAL_SECRET_PLACEHOLDER) return false;
  return path.resolve(folder, "..", "node0") === path.resolve(firstNode["CASK_DISK_BACKEND_ROOT"] as string);
}

/** A path within the working directory is relative to it. A shell would look up a bare name in its PATH. */
function shortPath(file: string): string {
  const relative = path.relative(process.cwd(), file);
  return quotedPath(relative.startsWith("..") || !relative.includes(path.sep) ? file : relative);
}
