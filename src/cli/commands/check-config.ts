import type { Environment } from "../../config/config.ts";
import { type Assignment, type EnvFile, loadEnvFile, SECRET, SETTING, typedValueOf } from "../../config/env-file.ts";
import { budgetWarnings } from "../../config/memory-setting.ts";
import type { ResolvedSettings } from "../../config/resolve.ts";
import { CaskError } from "../../core/errors.ts";
import { impliedCommand, previewStart } from "../../server/launch/preview.ts";
import { type Terminal, table } from "./terminal.ts";

const NO_KEYS = "no access keys: everybody who reaches the node may read and write (CASK_ACCESS_KEYS)";
const GUESSED_SERVER = "this checks the settings for `cask server`. For a plain node, add --as node";
const QUOTED =
  '"docker run --env-file" keeps the quotes in the value. For that command, remove them. Compose and systemd read them correctly';

const EXPORTED = "systemd and Docker don't read a line with export. For them, remove that word";

/** The manual lets a shell read the file, for commands that need the credentials of the backup. */
const ENDS_A_WORD = /[\s;&|<>()]/;

/** Node.js and the libraries of a node read these. */
const RUNTIME_VARIABLES = /^(NODE_|UV_|PG|TZ$)/;

const PLAIN_FORM = /^(export )?[ \t]*\w+[ \t]*=[ \t]*('[^']*'|"[^"\\$`]*"|[^'"\\$`#\u00a0]*)[ \t]*$/;

/** systemd reads on until such a quote is closed. */
const OPEN_QUOTE = /^['"]/;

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
  if (file) assertPlainForm(options.file as string, file);
  const fileWarnings = file ? lineWarnings(file) : [];
  // Print these now, because the preview below throws if a setting is invalid.
  for (const warning of fileWarnings) terminal.note(`warning: ${warning}`);
  const given = file?.env ?? shell;
  const command = options.as ?? impliedCommand(given);
  // Without --as, the command is a guess. Say so before the preview, because a wrong guess may be why it throws.
  const isServerGuessed = command === "server" && !options.as && !given["MINIO_VOLUMES"];
  const guessWarnings = isServerGuessed ? [GUESSED_SERVER] : [];
  for (const warning of guessWarnings) terminal.note(`warning: ${warning}`);
  // A server looks for certificates in the home folder.
  const resolved = await previewStart(command, { HOME: shell["HOME"], ...given });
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

function lineWarnings({ assignments }: EnvFile): string[] {
  return assignments.flatMap((assignment, i) => {
    const { lineNumber, name, text, value } = assignment;
    const warnings: string[] = [];
    if (!SETTING.test(name)) {
      if (!RUNTIME_VARIABLES.test(name)) warnings.push("is not a setting of cask; those begin with CASK_ or MINIO_");
    } else {
      if (text.startsWith("export")) warnings.push(EXPORTED);
      // The options of CASK_BACKUP need quotes for a shell, and a node refuses to start if Docker has kept them.
      if (typedValueOf(assignment) !== value && name !== "CASK_BACKUP") warnings.push(QUOTED);
      const isForCommands = SECRET.test(name) || name === "CASK_BACKUP";
      if (isForCommands && typedValueOf(assignment) === value && ENDS_A_WORD.test(value))
        warnings.push(`a shell that reads this file would get another ${name}. Put 'single quotes' around the value`);
      if (assignments.slice(0, i).some((each) => each.name === name)) warnings.push(`${name} replaces an earlier line`);
    }
    return warnings.map((warning) => `line ${lineNumber}: ${warning}`);
  });
}

/**
 * Under systemd or Docker, a node never sees the file, and so can't notice that they have skipped a line or changed its
 * value. They agree only on the form that the manual prescribes.
 */
export function assertPlainForm(path: string, { assignments, bytes }: EnvFile & { readonly bytes: Buffer }): void {
  const lines = bytes.toString().split(/\r?\n/);
  const isPlain = ({ lineNumber, name, text, value }: Assignment) => {
    const isSeenAlike = lines[lineNumber - 1] === text.split("\n")[0] && !lines[lineNumber - 2]?.endsWith("\\");
    return SETTING.test(name) ? isSeenAlike && PLAIN_FORM.test(text) : !OPEN_QUOTE.test(value);
  };
  const others = assignments.filter((assignment) => !isPlain(assignment));
  if (others.length === 0) return;
  throw new CaskError(
    "BAD_CONFIG",
    `systemd or Docker would misread line ${others.map(({ lineNumber }) => lineNumber).join(", ")} of ${path}. ` +
      "Save it as UTF-8 without a byte order mark, and write NAME=VALUE without invisible characters. " +
      "Put comments on lines of their own, and values with #, $ or \\ in 'single quotes'",
  );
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
