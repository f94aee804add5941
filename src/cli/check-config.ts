import { type Environment, loadConfig } from "../config/config.ts";
import { loadEnvFile } from "../config/env-file.ts";
import { CaskError } from "../core/errors.ts";
import { type Terminal, table } from "./terminal.ts";

const NO_KEYS = "no access keys: everybody who reaches the node may read and write (CASK_ACCESS_KEYS)";
const QUOTED =
  '"docker run --env-file" keeps the quotes in the value. For that command, remove them. Compose and systemd read them correctly';

/** Checks the settings in a file, or else those of `shell`. A file must be valid for all programs that read it. */
export async function checkConfig(terminal: Terminal, path: string | undefined, shell: Environment): Promise<void> {
  const ofShell = { env: shell, verbatim: shell, warnings: [], foreignLines: [], quotedLines: [] };
  const file = path === undefined ? ofShell : loadEnvFile(path);
  const foreign = file.foreignLines.map((number) => `line ${number}: is not a setting of cask; those begin with CASK_`);
  const ofLines = [...file.warnings, ...foreign, ...file.quotedLines.map((number) => `line ${number}: ${QUOTED}`)];
  for (const warning of ofLines) terminal.note(`warning: ${warning}`); // also if a setting is invalid
  const { config, warnings: others } = loadConfig(file.env);
  const keysCount = config.CASK_ACCESS_KEYS.length;
  if (file.warnings.length > 0 && loadConfig(file.verbatim).config.CASK_ACCESS_KEYS.length === 0 && keysCount > 0) {
    throw new CaskError("BAD_CONFIG", "with systemd, the node would have no access keys: correct the lines above");
  }
  for (const warning of others) terminal.note(`warning: ${warning}`);
  const warnings = [...ofLines, ...others];
  const set = config.shown.filter(({ value }) => !value.endsWith("(default)"));
  const rows = set.map(({ name, value }) => [name, value]);
  const valid = rows.length === 0 ? "valid: all settings have their defaults" : `${table(rows)}\nvalid`;
  const result = { valid: true, warnings, access_keys: keysCount, settings: Object.fromEntries(rows) };
  await terminal.result(result, keysCount === 0 ? `${valid}\n${NO_KEYS}` : valid);
}
