import { existsSync } from "node:fs";
import path from "node:path";
import { parseEnv } from "node:util";
import { CaskError, messageOf } from "../../core/errors.ts";
import { readSecretFile } from "../text-file.ts";
import { cannotStartYet, mayBeUnmounted } from "../transient-refusal.ts";

type Environment = Readonly<Record<string, string | undefined>>;

/** MinIO's image sets these, and tools copy them to the next container. The files need not exist. */
const FILES_OF_IMAGE: Environment = {
  MINIO_ROOT_USER_FILE: "access_key",
  MINIO_ROOT_PASSWORD_FILE: "secret_key",
  MINIO_ACCESS_KEY_FILE: "access_key",
  MINIO_SECRET_KEY_FILE: "secret_key",
  MINIO_KMS_SECRET_KEY_FILE: "kms_master_key",
  MINIO_CONFIG_ENV_FILE: "config.env",
};

const OFF = /^(off|false|no|0|disabled?)$/i;

/** The `MINIO_*` variables. Remembers which were read, so that none is ignored silently. */
export class MinioVariables {
  /** The variables in MINIO_CONFIG_ENV_FILE that have another value by the rules of `.env` files. */
  readonly ambiguous: readonly string[];
  /** The variables in MINIO_CONFIG_ENV_FILE that have no effect. */
  readonly foreign: readonly string[];
  /** The variables in MINIO_CONFIG_ENV_FILE that are cask's, and that the environment lacks. */
  readonly settings: Environment;
  private readonly hasCommentedCredential: boolean;
  private readonly env: Environment;
  private readonly values = new Map<string, string>();
  private readonly read: string[] = [];
  private readonly secretsFolder: string;

  /** `secretsFolder`: where Docker mounts secrets. Throws BAD_CONFIG. */
  constructor(
    env: Environment,
    secretsFolder = "/run/secrets",
    parse: (text: string) => Environment = parseConfigFile,
  ) {
    this.env = env;
    this.secretsFolder = secretsFolder;
    this.add(env);
    const hasPassword = this.values.has("MINIO_ROOT_PASSWORD") || this.values.has("MINIO_SECRET_KEY");
    for (const [name, file = ""] of Object.entries(FILES_OF_IMAGE)) {
      if ((this.values.get(name) ?? file) !== file) continue;
      if (existsSync(path.join(secretsFolder, file))) this.values.set(name, file);
      // Without a password, a missing file must stop the start: the node would take the default key.
      else if (hasPassword && !existsSync(file)) this.values.delete(name);
    }
    const text = this.fileOf("MINIO_CONFIG_ENV_FILE") ?? "";
    const inFile = parse(text);
    const inDotenv = parseEnv(text.trim());
    const names = Object.keys(inFile);
    this.ambiguous = names.filter((name) => /^(MINIO|CASK)_/.test(name) && inFile[name] !== inDotenv[name]);
    const withComments = parseWholeCredentials(text);
    this.hasCommentedCredential = names.some((name) => inFile[name] !== withComments[name]);
    this.foreign = names.filter((name) => !/^(MINIO|CASK)_/.test(name));
    const settings = names.filter((name) => name.startsWith("CASK_") && !env[name]?.trim());
    this.settings = Object.fromEntries(settings.map((name) => [name, inFile[name]]));
    this.add(inFile);
  }

  /** The same variables, with MINIO_CONFIG_ENV_FILE read by the rules of `.env` files. */
  asDotenv(): MinioVariables {
    return new MinioVariables(this.env, this.secretsFolder, (text) => parseEnv(text.trim()));
  }

  /** The same variables as earlier builds read them, as far as that differs. */
  formerReadings(): MinioVariables[] {
    const readings = this.ambiguous.length > 0 ? [this.asDotenv()] : [];
    if (this.hasCommentedCredential)
      readings.push(new MinioVariables(this.env, this.secretsFolder, parseWholeCredentials));
    return readings;
  }

  /** Returns the value of the first variable that is set. */
  get(...names: readonly string[]): string | undefined {
    this.read.push(...names);
    return names.map((name) => this.values.get(name)).find((value) => value !== undefined);
  }

  /** As in MinIO, the file in `NAME_FILE` wins. Throws BAD_CONFIG if it is missing or empty. */
  secret(name: string): string | undefined {
    const plain = this.get(name);
    return this.fileOf(`${name}_FILE`)?.trim() ?? plain;
  }

  isOff(name: string): boolean {
    return OFF.test(this.get(name)?.trim() ?? "");
  }

  /** Returns the result of `translate`, and the variables that it read and that are set. */
  traced<T>(translate: () => T): { result: T; names: string[] } {
    const count = this.read.length;
    const result = translate();
    return { result, names: [...new Set(this.read.slice(count))].filter((name) => this.values.has(name)) };
  }

  unread(): string[] {
    return [...this.values.keys()].filter((name) => !this.read.includes(name)).sort();
  }

  private add(env: Environment): void {
    for (const [name, value] of Object.entries(env)) {
      if (name.startsWith("MINIO_") && value?.trim()) this.values.set(name, value);
    }
  }

  private fileOf(name: string): string | undefined {
    const file = this.get(name);
    if (file === undefined) return undefined;
    try {
      const text = readSecretFile(existsSync(file) ? file : path.resolve(this.secretsFolder, file));
      if (text.trim() === "") throw new Error(`${file} is empty`);
      return text;
    } catch (error) {
      const why = `${name}: ${messageOf(error)}. Mount the file, or remove the variable`;
      throw mayBeUnmounted(path.resolve(this.secretsFolder, file)) ? cannotStartYet(why) : cannotStart(why);
    }
  }
}

/** Adds the settings of cask in MINIO_CONFIG_ENV_FILE, which may ask for protection. Throws BAD_CONFIG. */
export function withSettingsInFile(env: Environment): Environment {
  return { ...env, ...new MinioVariables(env).settings };
}

/** The variables whose value may be any text. */
const CREDENTIAL = /_(PASSWORD|USER|ACCESS_KEY|(?<!KMS_)SECRET_KEY)$|_AUTH_TOKEN|^CASK_.*_(KEYS?|SECRET(_OLD)?)$/;

const ASSIGNMENT = /^(?:export\s+)?([^=\s]+)\s*=\s*(.*)$/s;

/** A line such as `MINIO_KMS_AUTO_ENCRYPTION: on`, which was meant to set a variable. */
const MALFORMED_ASSIGNMENT = /^[^#;]*(MINIO|CASK)_/;

/** A line for a shell that only names variables. Skipping it loses no value. */
const SHELL_COMMAND = /^(export|unset)(\s+[A-Z_][A-Z0-9_]*)+\s*(;\s*)?(#.*)?$/;

/** A quoted value may continue on further lines, unless one of them could be an assignment itself. */
const MULTILINE_VALUE = /^(["'])[^"'\n]*\n[^"'=]*\1/;

/**
 * As in MinIO, a value runs to the end of its line and loses one pair of quotes. There are no escapes. cask also reads
 * what is common in `.env` files: quoted values of several lines, and comments after values.
 */
function parseConfigFile(text: string, valueIn = withoutComment): Environment {
  const variables: Record<string, string> = {};
  const lines = text.split(/\r?\n/);
  for (const [index, untrimmed] of lines.entries()) {
    const line = untrimmed.trim();
    if (line.startsWith("#") || SHELL_COMMAND.test(line)) continue;
    const [, name, restOfLine = ""] = ASSIGNMENT.exec(line) ?? [];
    if (name) {
      const restOfFile = [restOfLine, ...lines.slice(index + 1)].join("\n");
      const value = MULTILINE_VALUE.exec(restOfFile)?.[0] ?? restOfLine;
      variables[name] = withoutQuotes(valueIn(name, value));
    } else if (MALFORMED_ASSIGNMENT.test(line)) {
      // Skipping the line could leave the default password, or switch encryption off. It may have a secret, so the
      // message omits it.
      throw cannotStart(`MINIO_CONFIG_ENV_FILE, line ${index + 1}: expected NAME=VALUE, or # for a comment`);
    }
  }
  return variables;
}

/** Like `parseConfigFile`, but a credential includes even a comment after its closing quote, as it does in MinIO. */
function parseWholeCredentials(text: string): Environment {
  return parseConfigFile(text, (name, value) => (CREDENTIAL.test(name) ? value : withoutComment(name, value)));
}

/**
 * With its comment, `MINIO_VOLUMES="/data" # disk` would name three empty drives. A credential may contain any
 * character, so only its closing quote shows that a comment follows.
 */
function withoutComment(name: string, value: string): string {
  if (CREDENTIAL.test(name)) return /^("[^"]*"|'[^']*')(\s+#|#[^"']*$)/.exec(value)?.[1] ?? value;
  const quoted = /^("[^"]*"|'[^']*')\s*#/.exec(value);
  const unquoted = /^([^"']*?)(?:^|\s+)#/.exec(value);
  return (quoted ?? unquoted)?.[1] ?? value;
}

function withoutQuotes(value: string): string {
  return value.replace(/^(["'])(.*)\1$/s, "$2");
}

export function cannotStart(why: string): CaskError {
  return new CaskError("BAD_CONFIG", `cask cannot start: ${why}`);
}
