import { readFileSync, statSync } from "node:fs";
import { parseArgs, parseEnv } from "node:util";
import { CaskError } from "../core/errors.ts";
import { readEnvFile } from "./env-file.ts";
import { VARIABLES } from "./setting-files.ts";

type Environment = Readonly<Record<string, string | undefined>>;

const FILE_OPTIONS = { "env-file": { type: "string" }, "env-file-if-exists": { type: "string" } } as const;

/**
 * Returns the variables of a process, as its operator meant them. `options`: those of Node.js. Throws
 * BAD_CONFIG if that is unclear, because a node without its line of access keys is open to everybody.
 */
export function readEnvironment(variables: Environment, options: readonly string[]): Environment {
  const meant = {} as Record<string, string>;
  const byNode = {} as Record<string, string | undefined>;
  for (const path of filesIn(options)) {
    const bytes = readFileSync(path);
    Object.assign(meant, readEnvFile(bytes, path).env);
    Object.assign(byNode, parseEnv(bytes.toString())); // it skips some lines silently, and joins others
  }
  const ofShell = Object.entries(variables).filter(([name, value]) => byNode[name] !== value);
  const env = { ...meant, ...Object.fromEntries(ofShell) };
  for (const [name, value] of Object.entries(env)) if (value) assertUsualSpelling(name);
  return env;
}

/** Returns the files that Node.js has loaded variables from. Skips pipes, which can't be read a second time. */
function filesIn(args: readonly string[]): string[] {
  const { tokens } = parseArgs({ args, options: FILE_OPTIONS, strict: false, tokens: true });
  return tokens
    .flatMap((token) => (token.kind === "option" && token.name in FILE_OPTIONS ? (token.value ?? []) : []))
    .filter((path) => statSync(path, { throwIfNoEntry: false })?.isFile());
}

/**
 * Other programs pass on names in lower case, or with invisible characters or a dash of YAML before them. Even the CLI
 * must not ignore such a variable: it may be the password of a backup.
 */
function assertUsualSpelling(typed: string): void {
  const name = typed
    .replace(/^[^\w#;]+|\W+$/g, "")
    .replaceAll(/[.-]/g, "_")
    .toUpperCase();
  if (name === typed || !VARIABLES.includes(name)) return;
  throw new CaskError("BAD_CONFIG", `the variable ${JSON.stringify(typed)} is no setting: write exactly ${name}`);
}
