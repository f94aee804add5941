import path from "node:path";
import { customCleanEnv, EnvMissingError } from "envalid";
import { CaskError } from "../core/errors.ts";
import { sizesFor } from "../core/memory/budget.ts";
import { readEnvironment } from "./environment.ts";
import { unsupportedLogin } from "./index-login.ts";
import { quotedSecrets, quotedSettings } from "./kept-quotes.ts";
import { formerLocalSecrets } from "./local-secret.ts";
import { budgetOf } from "./memory-setting.ts";
import { processVariables } from "./process-variables.ts";
import { conflicts, isScrubConfigured, misreadSettings, unusedS3Settings, warningsFor } from "./rules.ts";
import { readSettingFiles } from "./setting-files.ts";
import { SETTINGS, type Values } from "./settings.ts";
import { defaultStateFolder } from "./state-folder.ts";
import { mayBeUnmounted, TransientRefusal } from "./transient-refusal.ts";
import { unknownNames } from "./unknown-names.ts";
import type { Setting } from "./validators.ts";

/** The valid settings of a node by name: in milliseconds, bytes, and bytes per second. */
export type Config = Readonly<ReturnType<typeof complete>>;

export interface LoadedConfig {
  readonly config: Config;
  readonly warnings: readonly string[];
}

export type Environment = Readonly<Record<string, string | undefined>>;

/** The variables for a node, and what its operator should know about their origin. */
export interface GivenSettings {
  readonly env: Environment;
  /** For each translated setting, the variables that the operator has set. */
  readonly origins?: Environment;
  /** Whether they are those of `cask server`, which inspects its drives itself. */
  readonly isServer?: boolean;
  readonly warnings: readonly string[];
}

interface ShownSetting {
  readonly name: string;
  readonly meaning: string;
  readonly value: string;
  /** What cask has made of a duration or a schedule that the operator has set. */
  readonly inWords?: string | undefined;
}

const ROWS: Readonly<Record<string, Setting>> = SETTINGS;

/** Each sync occupies a thread, so libuv's four are too few for concurrent uploads. Sixteen slow downloads down. */
export const DISK_THREADS_COUNT = 8;

/**
 * Must be called before the first asynchronous file access, when libuv reads the variable. `moreCount` threads are
 * added for the other drives of the machine, which keep them if they hang.
 */
export function setDiskThreads({ CASK_MAX_PROCS: threads }: Pick<Config, "CASK_MAX_PROCS">, moreCount = 0): void {
  const variables = processVariables();
  const ownCount = threads || Number(variables["UV_THREADPOOL_SIZE"]) || DISK_THREADS_COUNT;
  variables["UV_THREADPOOL_SIZE"] = String(ownCount + moreCount);
}

/** Throws BAD_CONFIG if a file of `node --env-file` has ambiguous lines. */
export function environment(): Environment {
  return readEnvironment(processVariables(), process.execArgv);
}

/** Throws BAD_CONFIG with a list of all invalid variables, their values, and what is expected. */
export function loadConfig(variables: Environment, origins: Environment = {}): LoadedConfig {
  const { env, problems } = readSettingFiles(variables);
  // An alias: `env` keeps the name that the operator used.
  const given = { ...env, CASK_SSL_CERT: env["CASK_SSL_CERT"] || env["CASK_SSL_CERTIFICATE"] };
  const config = customCleanEnv(given, SETTINGS, (values) => complete(values, env, variables), {
    reporter: ({ errors, env: values }) => {
      const others = Object.entries(errors).filter(([name]) => !problems.has(name));
      const together = [
        ...conflicts(values as Partial<Values>),
        ...unusedS3Settings((values as Partial<Values>).CASK_BACKEND, env),
        ...unknownNames(env),
        ...misreadSettings(env),
        ...quotedSettings(env),
        ...unsupportedLogin((values as Partial<Values>).CASK_INDEX, env),
      ];
      report(
        [...problems.values(), ...invalid(others, env), ...together].map((problem) => withOrigins(problem, origins)),
        variables,
      );
    },
  });
  return { config, warnings: [...warningsFor(config, env), ...quotedSecrets(variables)] };
}

function withOrigins(problem: string, origins: Environment): string {
  return problem.replaceAll(/\bCASK_\w+/g, (name) => (origins[name] ? `${origins[name]} (${name})` : name));
}

/** A refused URL may hold a secret, which can itself contain slashes and at signs. */
function withoutCredentials(problem: string): string {
  return problem.replaceAll(/:\/\/(?!USER:PASSWORD@)\S+@/g, "://***@");
}

const NAMES_A_FILE = /^CASK_(\w+_FILE|SSL_(CERT|CERTIFICATE|KEY|CA))$/;

function report(problems: readonly string[], variables: Environment): void {
  if (problems.length === 0) return;
  const list = [...problems].sort().map((problem) => `  ${withoutCredentials(problem)}`);
  const message = `cask cannot start, because its settings are invalid:\n${list.join("\n")}`;
  const files = Object.entries(variables).flatMap(([name, value]) => (NAMES_A_FILE.test(name) && value?.trim()) || []);
  throw files.some(mayBeUnmounted) ? new TransientRefusal(message) : new CaskError("BAD_CONFIG", message);
}

function invalid(errors: ReadonlyArray<readonly [string, Error]>, env: Environment): string[] {
  // For envalid, an empty variable is not set. An empty secret is more likely a mistake.
  const empty = ["CASK_CLUSTER_SECRET", "CASK_CLUSTER_SECRET_OLD"].filter((name) => env[name]?.trim() === "");
  const others = errors.filter(([name]) => !empty.includes(name));
  return [
    ...empty.map((name) => `${name}: is empty; set at least 8 characters, or do not set it`),
    ...others.map(([name, error]) => `${name}: ${adviceOn(error, ROWS[name]?.secret ? undefined : env[name])}`),
  ];
}

function adviceOn(error: Error, value: string | undefined): string {
  if (error instanceof EnvMissingError) return `is missing. ${error.message}`;
  return value === undefined || error.message.includes(value) ? error.message : `${error.message}, not "${value}"`;
}

/** Adds the defaults that depend on other settings. `env` is `variables` with the contents of their files. */
function complete(values: Values, env: Environment, variables: Environment) {
  const root = path.resolve(values.CASK_DISK_BACKEND_ROOT);
  const ownState = values.CASK_BACKEND === "disk" ? root : defaultStateFolder(values.CASK_PORT);
  const scheme = values.CASK_SSL_CERT ? "https" : "http";
  const { CASK_ACCESS_KEYS: keys, CASK_ADMIN_KEY: admin } = values;
  // Cockatiel promises that an upload needs no more than CASK_WRITE_QUORUM nodes, even if that is one.
  const usualNamesQuorum = values.CASK_COCKATIEL_PORT ? "write-quorum" : "majority";
  return {
    ...values,
    CASK_ACCESS_KEYS: admin && !keys.some(({ name }) => name === admin.name) ? [admin, ...keys] : keys,
    CASK_BASE_URL: values.CASK_BASE_URL ?? `${scheme}://localhost:${values.CASK_PORT}`,
    CASK_CACHE_BYTES: values.CASK_CACHE_BYTES ?? sizesFor(budgetOf(values)).blobCacheBytes,
    CASK_DISK_BACKEND_ROOT: root,
    CASK_NAMES_QUORUM: values.CASK_NAMES_QUORUM ?? usualNamesQuorum,
    CASK_STATE_DIR: values.CASK_STATE_DIR ? path.resolve(values.CASK_STATE_DIR) : ownState,
    formerSecrets: formerLocalSecrets(variables),
    isScrubConfigured: isScrubConfigured(values),
    /** The settings as people get to see them. Secrets appear as "set". */
    shown: Object.entries(ROWS).map(([name, { shown, secret, inWords, desc: meaning }]): ShownSetting => {
      const value = env[name]?.trim() ? env[name] : undefined;
      if (value === undefined) return { name, meaning, value: `${shown} (default)` };
      return { name, meaning, value: secret ? "set" : value, inWords: inWords?.(value) };
    }),
  };
}
