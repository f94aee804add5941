import type { Config, Environment } from "../config/config.ts";
import { type EnvFile, loadEnvFile } from "../config/env-file.ts";
import { budgetWarnings } from "../config/memory-setting.ts";
import type { ResolvedSettings } from "../config/resolve.ts";
import { CaskError } from "../core/errors.ts";
import { impliedCommand, previewStart } from "../launch/preview.ts";
import { type Terminal, table } from "./terminal.ts";

const NO_KEYS = "no access keys: everybody who reaches the node may read and write (CASK_ACCESS_KEYS)";
const GUESSED_SERVER = "this checks the settings for `cask server`. For a plain node, add --as node";
const QUOTED =
  '"docker run --env-file" keeps the quotes in the value. For that command, remove them. Compose and systemd read them correctly';

export interface CheckOptions {
  readonly file?: string | undefined;
  /** The command to check the settings for: "node", or `start` or `server` with its arguments. */
  readonly as?: string;
  /** Also list the settings that have the default of docs/settings.md. */
  readonly all?: boolean;
}

interface Row {
  readonly name: string;
  readonly value: string;
  readonly source: string;
  readonly inWords: string | undefined;
}

/** Checks the settings in a file, or else those of `shell`. A file must be valid for all programs that read it. */
export async function checkConfig(terminal: Terminal, options: CheckOptions, shell: Environment): Promise<void> {
  const file = options.file === undefined ? undefined : loadEnvFile(options.file);
  const fileWarnings = file ? lineWarnings(file) : [];
  // Print these now, because the preview below throws if a setting is invalid.
  for (const warning of fileWarnings) terminal.note(`warning: ${warning}`);
  const given = file?.env ?? shell;
  const command = options.as ?? impliedCommand(given);
  // A server looks for certificates in the home folder.
  const preview = (env: Environment) => previewStart(command, { HOME: shell["HOME"], ...env });
  // Without --as, the command is a guess. Say so before the preview, because a wrong guess may be why it throws.
  const isServerGuessed = command === "server" && !options.as && !given["MINIO_VOLUMES"];
  const guessWarnings = isServerGuessed ? [GUESSED_SERVER] : [];
  for (const warning of guessWarnings) terminal.note(`warning: ${warning}`);
  const resolved = await preview(given);
  if (file?.warnings.length) {
    // systemd reads some lines differently: for example, a comment after a value becomes a part of the value.
    const underSystemd = await preview(file.verbatim);
    if (isProtected(resolved.config) && !isProtected(underSystemd.config)) {
      throw new CaskError("BAD_CONFIG", "with systemd, the node would have no access keys: correct the lines above");
    }
  }
  const settingWarnings = [...resolved.warnings, ...budgetWarnings(resolved.config)];
  for (const warning of settingWarnings) terminal.note(`warning: ${warning}`);

  const commandName = command.trim().split(/\s/)[0] as string;
  const all = rowsOf(resolved, given, { operator: file ? "file" : "environment", command: `cask ${commandName}` });
  const rows = all.filter(({ source }) => options.all || source !== "default");
  const keysCount = resolved.config.CASK_ACCESS_KEYS.length;
  const result = {
    valid: true,
    checked_as: commandName,
    warnings: [...fileWarnings, ...guessWarnings, ...settingWarnings],
    access_keys: keysCount,
    settings: Object.fromEntries(rows.map(({ name, value }) => [name, value])),
    sources: Object.fromEntries(rows.map(({ name, source }) => [name, source])),
  };
  const lines = report(rows, commandName);
  if (keysCount === 0) lines.push(NO_KEYS);
  await terminal.result(result, lines);
}

function lineWarnings({ warnings, foreignLines, quotedLines }: EnvFile): string[] {
  return [
    ...warnings,
    ...foreignLines.map((number) => `line ${number}: is not a setting of cask; those begin with CASK_ or MINIO_`),
    ...quotedLines.map((number) => `line ${number}: ${QUOTED}`),
  ];
}

function isProtected({ CASK_ACCESS_KEYS: keys }: Config): boolean {
  return keys.length > 0;
}

/**
 * Returns each setting with its value and source. The source is `labels.operator` for a value that the operator has
 * set, and `labels.command` for one that the command has added, unless `origins` names a more exact source.
 */
function rowsOf(
  { config, env, origins = {} }: ResolvedSettings,
  given: Environment,
  labels: Record<"operator" | "command", string>,
): Row[] {
  const sourceOf = (name: string) => {
    if (given[`${name}_FILE`]?.trim()) return `${name}_FILE`;
    if (!env[name]?.trim()) return "default";
    return given[name] === env[name] ? labels.operator : origins[name] || labels.command;
  };
  return config.shown.map(({ name, value, inWords }) => ({
    name,
    value: value.replace(/ \(default\)$/, ""),
    source: sourceOf(name),
    inWords,
  }));
}

function report(rows: readonly Row[], commandName: string): string[] {
  if (rows.length === 0) return ["valid: all settings have their defaults"];
  const settings = table(rows.map(({ name, value, source, inWords = "" }) => [name, value, `(${source})`, inWords]));
  return [...settings, commandName === "node" ? "valid" : `valid for \`cask ${commandName}\``];
}
