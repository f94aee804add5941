import { existsSync, globSync, statSync } from "node:fs";
import path from "node:path";
import { ANONYMOUS, SECRET_MIN_CHARS } from "../../core/access-key.ts";
import { CaskError, messageOf, systemCode } from "../../core/errors.ts";
import { MIB } from "../../core/limits.ts";
import { allInterfaces } from "../../core/system/addresses.ts";
import { certificatesInFolder } from "../authorities.ts";
import type { Environment, GivenSettings } from "../config.ts";
import { isInQuotes, quotesProblem } from "../kept-quotes.ts";
import type { SETTINGS } from "../settings.ts";
import { START_DEFAULTS } from "../start-defaults.ts";
import { cannotStartYet } from "../transient-refusal.ts";
import { type Address, type Flags, readAddress, readCommandLine } from "./command-line.ts";
import { bucketsIn, dataFolderIn, diskOf, foldersIn, knowsMembers } from "./folder.ts";
import { cannotStart, MinioVariables } from "./variables.ts";
import { webhooksIn } from "./webhooks.ts";

type Name = keyof typeof SETTINGS;

const DEFAULTS = START_DEFAULTS.server;

/** What `cask server` was started with. */
export type ServerCommand = ReturnType<typeof readLine>;
export type LocalCommand = ReturnType<typeof readStart>;

/** What the settings of one node are made from. */
interface TranslationInput {
  readonly env: Environment;
  readonly minio: MinioVariables;
  readonly flags: Flags;
  readonly folder: string;
  readonly s3: Address;
  readonly pages: Address;
  readonly warn: (text: string) => void;
}

/**
 * Derives cask's settings from MinIO's flags and variables. A setting that the operator has set wins over its row, and
 * a row that returns undefined leaves the default.
 */
const TABLE: { readonly [name in Name]?: (start: TranslationInput) => string | undefined } = {
  CASK_ADMIN_KEY: adminKey,
  CASK_DISK_BACKEND_ROOT: ({ folder }) => dataFolderIn(folder),
  CASK_S3_API_PORT: ({ s3 }) => s3.port,
  CASK_S3_API_HOST: ({ env, s3 }) => env["CASK_HOST"] || (s3.host ?? allInterfaces()),
  CASK_PORT: ({ pages }) => pages.port,
  CASK_HOST: consoleHost,
  CASK_CONSOLE_URL: consoleUrl,
  CASK_SSL_CERT: (start) => (isSet(start.env, "CASK_SSL_CERTIFICATE") ? undefined : tlsFile(start, "public.crt")),
  CASK_SSL_KEY: (start) => tlsFile(start, "private.key"),
  CASK_SSL_CERTS_DIR: (start) => (isSet(start.env, "CASK_SSL_KEY") ? undefined : tlsFile(start, ".")),
  CASK_SSL_CA: authoritiesFolder,
  CASK_ALLOWED_HOSTS: allowedHosts,
  CASK_S3_API_ORIGINS: ({ minio }) => minio.get("MINIO_API_CORS_ALLOW_ORIGIN") ?? DEFAULTS.CASK_S3_API_ORIGINS,
  CASK_S3_API_REGION: ({ minio }) => minio.get("MINIO_SITE_REGION", "MINIO_REGION", "MINIO_REGION_NAME"),
  CASK_PUBLIC_METRICS: publicMetrics,
  CASK_BUCKETS: declaredBuckets,
  CASK_INITIAL_BUCKETS: initialBuckets,
  CASK_INITIAL_PUBLIC_FOLDERS: initialPublicFolders,
  CASK_OPENID_URL: ({ minio }) => openId(minio, "CONFIG_URL"),
  CASK_OPENID_AUDIENCE: ({ minio }) => openId(minio, "CLIENT_ID"),
  CASK_OPENID_ACCEPT_AZP: acceptsAuthorizedParty,
  CASK_OPENID_CLAIM: ({ minio }) => openId(minio, "CLAIM_NAME"),
  CASK_ENCRYPTION_KEYS: ({ minio }) => minio.secret("MINIO_KMS_SECRET_KEY"),
  CASK_ENCRYPT_ALL: encryptsAll,
  CASK_WEBHOOKS: ({ minio }) => webhooksIn(minio),
  CASK_LOG_LEVEL: ({ flags }) => (flags.quiet ? "warn" : undefined),
  CASK_MINIO_COMPAT: () => DEFAULTS.CASK_MINIO_COMPAT,
  CASK_HISTORY_GIVES_WAY: () => DEFAULTS.CASK_HISTORY_GIVES_WAY,
  CASK_KEEP_FREE: keepFree,
  CASK_GOSSIP_PORT: gossipPort,
};

/** Variables that promise what cask does not do. They stop the start unless they are `off`. */
const UNSUPPORTED_VARIABLES: readonly { readonly names: RegExp; readonly why: string }[] = [
  {
    names: /^MINIO_(SSE_|KMS_(?!(SECRET_KEY(_FILE)?|AUTO_ENCRYPTION)$))/,
    why: "cask uses no KMS: set MINIO_KMS_SECRET_KEY",
  },
  {
    names: /^MINIO_IDENTITY_OPENID_ROLE_POLICY/,
    why: "some issuers give everybody a token for any audience: use CASK_OPENID_RULES",
  },
  {
    names: /^MINIO_IDENTITY_OPENID_/,
    why: "cask has one issuer, and reads only its CONFIG_URL, CLIENT_ID and CLAIM_NAME",
  },
  {
    names: /^MINIO_(IDENTITY|POLICY|ACCESS_MANAGEMENT)_/,
    why: "cask does not delegate authorization to another service",
  },
  { names: /^MINIO_AUDIT_/, why: "cask writes its audit log only to a file: set CASK_AUDIT_LOG" },
  { names: /^MINIO_WORM$/, why: "use object lock instead" },
  { names: /^MINIO_CERT_PASSWD$/, why: "cask needs a private key without a password" },
  { names: /^MINIO_CONFIG$/, why: "cask does not read this file" },
  { names: /^MINIO_DISTRIBUTED_/, why: "name the machines in the command line: cask server http://host{1...4}/data" },
];

/** These are translated, or concern only the login to MinIO's console. */
const ACCEPTED_OIDC_VARIABLES =
  /^MINIO_IDENTITY_OPENID_(ENABLE|CONFIG_URL|CLIENT_(ID|SECRET)|CLAIM_NAME|SCOPES|REDIRECT_URI(_DYNAMIC)?|DISPLAY_NAME|COMMENT)$/;

const OF_AUDIT_TARGET =
  /^(MINIO_AUDIT_(?:WEBHOOK|KAFKA))_(?:ENDPOINT|AUTH_TOKEN|CLIENT_(?:CERT|KEY)|QUEUE_(?:DIR|SIZE)|BROKERS|TOPIC)(_.+)?$/;

/** The main port can't be turned off, so MINIO_BROWSER=off confines it to this machine. */
function consoleHost({ minio, pages }: TranslationInput): string {
  if (minio.isOff("MINIO_BROWSER")) return "127.0.0.1";
  return pages.host ?? allInterfaces();
}

function consoleUrl({ minio }: TranslationInput): string | undefined {
  if (minio.isOff("MINIO_BROWSER") || minio.isOff("MINIO_BROWSER_REDIRECT")) return "off";
  return minio.get("MINIO_BROWSER_REDIRECT_URL");
}

function allowedHosts({ minio }: TranslationInput): string {
  const domainsWithoutPorts = listIn(minio.get("MINIO_DOMAIN")).map((domain) => domain.replaceAll(/:\d+/g, ""));
  return [DEFAULTS.CASK_ALLOWED_HOSTS, ...domainsWithoutPorts].join();
}

function publicMetrics({ minio }: TranslationInput): string {
  const isPublic = minio.get("MINIO_PROMETHEUS_AUTH_TYPE")?.toLowerCase() === "public";
  return isPublic ? "all" : DEFAULTS.CASK_PUBLIC_METRICS;
}

/** Each default bucket is given as `NAME` or `NAME:POLICY`. */
function declaredBuckets({ minio }: TranslationInput): string {
  const names = defaultBuckets(minio).map((entry) => entry.split(":")[0]);
  return names.join();
}

function initialBuckets({ env, folder, warn }: TranslationInput): string {
  if (isSet(env, "CASK_BUCKETS")) return "";
  return bucketsIn(folder, warn).join();
}

function initialPublicFolders({ env, minio }: TranslationInput): string {
  if (isSet(env, "CASK_PUBLIC_FOLDERS")) return "";
  const hasPublicPolicy = (entry: string) => /:(?!(none|private|)$)/.test(entry);
  return defaultBuckets(minio).filter(hasPublicPolicy).join();
}

/** MinIO accepts its client id in a token's `azp` claim as well as in `aud`. */
function acceptsAuthorizedParty({ env, minio }: TranslationInput): string | undefined {
  if (isSet(env, "CASK_OPENID_AUDIENCE")) return undefined;
  return openId(minio, "CLIENT_ID") ? "true" : undefined;
}

function encryptsAll({ minio }: TranslationInput): string | undefined {
  if (!minio.get("MINIO_KMS_AUTO_ENCRYPTION")) return undefined;
  // To switch that off is no consent to blobs in plaintext.
  return minio.isOff("MINIO_KMS_AUTO_ENCRYPTION") ? undefined : "true";
}

/**
 * Reserves 5 % of the drive, because the usual 1 GiB would make a small one read-only from the start. The lower bound
 * leaves compaction the room that it needs to free more.
 */
function keepFree({ env, folder }: TranslationInput): string {
  const drive = diskOf(env["CASK_DISK_BACKEND_ROOT"]?.trim() || folder);
  const shareBytes = Math.floor(drive.sizeBytes / 20);
  return String(Math.min(1_024 * MIB, Math.max(16 * MIB, shareBytes)));
}

function openId(minio: MinioVariables, name: string): string | undefined {
  return minio.isOff("MINIO_IDENTITY_OPENID_ENABLE") ? undefined : minio.get(`MINIO_IDENTITY_OPENID_${name}`);
}

/** `args`: the arguments after `server`. Throws BAD_CONFIG. */
export function readLine(args: readonly string[], env: Environment) {
  const { values: flags, positionals } = readCommandLine(args);
  const minio = new MinioVariables(env);
  const inVariable = minio.get("MINIO_VOLUMES");
  if (positionals.length === 0 && isInQuotes(inVariable)) throw cannotStart(quotesProblem("MINIO_VOLUMES"));
  const listed = listIn(inVariable);
  return { env, minio, flags, volumes: positionals.length > 0 ? positionals : listed, ...addressesOf(flags, minio) };
}

/** Like `readLine`, for a command line that names only folders of this machine. */
export function readStart(args: readonly string[], env: Environment) {
  const line = readLine(args, env);
  return { ...line, folders: foldersIn(line.volumes) };
}

/** The given or translated value of a setting that is the same for all folders. */
export function settingOf(line: ServerCommand, name: Name): string | undefined {
  return line.env[name]?.trim() || TABLE[name]?.({ ...line, folder: "", warn: () => undefined });
}

/** Translates MinIO's command line and variables into the settings of one node. Throws BAD_CONFIG. */
export function serverSettings(args: readonly string[], env: Environment): GivenSettings {
  const start = readStart(args, env);
  const { minio } = start;
  const broken = [...brokenPromises(minio)];
  if (broken.length > 0) {
    throw cannotStart(
      `it can't do what these variables promise. Remove them to start anyway:\n  ${broken.join("\n  ")}`,
    );
  }
  const warnings = new Set(configFileWarnings(minio));
  const { made, origins } = apply({ ...start, folder: start.folders[0], warn: (text) => warnings.add(text) });
  // A systemd unit puts MINIO_OPTS into the command line.
  const hasFlags = Object.keys(start.flags).length > 0;
  const ignored = minio.unread().filter((name) => name !== "MINIO_OPTS" || !hasFlags);
  if (ignored.length > 0) warnings.add(`these variables are ignored (see docs/server.md): ${ignored.join(", ")}`);
  return { env: { ...env, ...made }, origins, warnings: [...warnings], isServer: true };
}

function* configFileWarnings({ ambiguous, foreign }: MinioVariables): Iterable<string> {
  if (foreign.length > 0)
    yield `MINIO_CONFIG_ENV_FILE sets only MINIO_… and CASK_… variables. These are ignored until you set them in the environment: ${foreign.join(", ")}`;
  if (ambiguous.length > 0)
    yield `in MINIO_CONFIG_ENV_FILE, a value is the rest of its line, including any #. Check these, and put their values in single quotes: ${ambiguous.join(", ")}`;
}

function apply(start: TranslationInput): Record<"made" | "origins", Environment> {
  try {
    const rows = Object.entries(TABLE).filter(([name]) => !isSet(start.env, name as Name));
    const traced = rows.map(([name, translate]) => ({ name, ...start.minio.traced(() => translate(start)) }));
    const flagOrigins = originsInCommandLine(start);
    return {
      made: Object.fromEntries(traced.map(({ name, result }) => [name, result])),
      origins: Object.fromEntries(traced.map(({ name, names }) => [name, flagOrigins[name] || names.join(", ")])),
    };
  } catch (error) {
    if (error instanceof CaskError || systemCode(error) === undefined) throw error;
    throw cannotStart(
      `${messageOf(error)}. Let the user ${process.getuid?.()} use this path, or run cask as its owner`,
    );
  }
}

/** The flags that have decided settings, and the variables that stand for flags. */
function originsInCommandLine({ flags, minio }: TranslationInput): Environment {
  const firstGiven = (flag: keyof Flags, ...variables: string[]) =>
    flags[flag] ? `--${flag}` : variables.find((name) => minio.get(name));
  const certs = firstGiven("certs-dir");
  return {
    CASK_S3_API_PORT: firstGiven("address", "MINIO_ADDRESS", "MINIO_API_PORT_NUMBER"),
    CASK_PORT: firstGiven("console-address", "MINIO_CONSOLE_ADDRESS", "MINIO_CONSOLE_PORT_NUMBER"),
    CASK_SSL_CERT: certs,
    CASK_SSL_KEY: certs,
    CASK_SSL_CERTS_DIR: certs,
    CASK_SSL_CA: certs,
    CASK_LOG_LEVEL: firstGiven("quiet"),
  };
}

function gossipPort({ env, folder }: TranslationInput): string | undefined {
  if (isSet(env, "CASK_NEIGHBORS") || isSet(env, "CASK_BASE_URL")) return undefined;
  if (!knowsMembers(env["CASK_STATE_DIR"] || env["CASK_DISK_BACKEND_ROOT"] || dataFolderIn(folder))) return "off";
  throw cannotStart(
    `${folder} belongs to a cluster. Set CASK_BASE_URL, or name all its machines and folders, as at the last start`,
  );
}

function* brokenPromises(minio: MinioVariables): Iterable<string> {
  if (minio.isOff("MINIO_API_ROOT_ACCESS")) yield "MINIO_API_ROOT_ACCESS: the admin key of cask always works";
  if (/[1-9]/.test(minio.get("MINIO_STORAGE_CLASS_STANDARD") ?? "")) {
    yield "MINIO_STORAGE_CLASS_STANDARD: cask stores whole replicas (CASK_REPLICATION), without parity";
  }
  for (const name of minio.unread()) {
    const why = UNSUPPORTED_VARIABLES.find(({ names }) => names.test(name))?.why;
    if (why !== undefined && !ACCEPTED_OIDC_VARIABLES.test(name) && !minio.isOff(name) && !isSwitchedOff(minio, name))
      yield `${name}: ${why}`;
  }
}

/** Templates often keep `MINIO_AUDIT_WEBHOOK_ENDPOINT_ID` beside `MINIO_AUDIT_WEBHOOK_ENABLE_ID=off`. */
function isSwitchedOff(minio: MinioVariables, name: string): boolean {
  const [, target, id = ""] = OF_AUDIT_TARGET.exec(name) ?? [];
  return target !== undefined && minio.isOff(`${target}_ENABLE${id}`);
}

function adminKey({ env, minio, warn }: TranslationInput): string | undefined {
  const pairs = [
    ["MINIO_ROOT_USER", "MINIO_ROOT_PASSWORD"],
    ["MINIO_ACCESS_KEY", "MINIO_SECRET_KEY"],
  ] as const;
  for (const [ofName, ofSecret] of pairs) {
    const name = minio.secret(ofName)?.trim();
    const secret = minio.secret(ofSecret);
    if (name === undefined && secret === undefined) continue;
    if (name === undefined || secret === undefined) throw cannotStart(`set both ${ofName} and ${ofSecret}`);
    if (name === ANONYMOUS) throw cannotStart(`${ofName}: cask reserves the name ${ANONYMOUS}; choose another`);
    const needsQuotes = /[ :,]/.test(name);
    if (needsQuotes && name.includes('"')) throw cannotStart(`${ofName}: expected a name without double quotes`);
    if (Buffer.byteLength(secret) < SECRET_MIN_CHARS)
      throw cannotStart(`${ofSecret}: expected at least ${SECRET_MIN_CHARS} characters`);
    // The password is not trimmed, because clients may use it as it is, and cluster secrets are derived from it.
    if (secret !== secret.trim()) warn(`${ofSecret} begins or ends with white space, which MinIO drops and cask keeps`);
    return needsQuotes ? `"${name}":${secret}` : `${name}:${secret}`;
  }
  if (isSet(env, "CASK_ACCESS_KEYS")) return undefined;
  throw cannotStart("it has no default password. Set MINIO_ROOT_USER and MINIO_ROOT_PASSWORD");
}

/** The variables with `NUMBER` are those of Bitnami's image. */
function addressesOf(flags: Flags, minio: MinioVariables) {
  const ofS3 =
    flags.address ??
    minio.get("MINIO_ADDRESS") ??
    `:${minio.get("MINIO_API_PORT_NUMBER") ?? DEFAULTS.CASK_S3_API_PORT}`;
  const s3 = readAddress(ofS3, s3AddressSource(flags, minio));
  const ofPages = flags["console-address"] ?? minio.get("MINIO_CONSOLE_ADDRESS");
  const origin = flags["console-address"] ? "--console-address" : "MINIO_CONSOLE_ADDRESS";
  if (ofPages !== undefined) return { s3, pages: readAddress(ofPages, origin), isConsolePortSet: true };
  const given = minio.get("MINIO_CONSOLE_PORT_NUMBER");
  // Another port for S3 often means several servers on one machine.
  const port = given ?? (s3.port === DEFAULTS.CASK_S3_API_PORT ? DEFAULTS.CASK_PORT : "0");
  return {
    s3,
    pages: { ...readAddress(`:${port}`, "MINIO_CONSOLE_PORT_NUMBER"), host: s3.host },
    isConsolePortSet: given !== undefined,
  };
}

function certsFolder({ env, flags, minio }: TranslationInput) {
  const isRequired = minio.get("MINIO_SCHEME") === "https";
  const named = flags["certs-dir"] ?? minio.get("MINIO_CERTS_DIR") ?? (isRequired ? "/certs" : undefined);
  const folder = named ?? path.join(flags["config-dir"] ?? path.join(env["HOME"] ?? "/", ".minio"), "certs");
  return { isRequired, named, folder };
}

/** Returns MinIO's `CAs` folder if it has certificates. MinIO creates the folder itself, so it is often empty. */
function authoritiesFolder(start: TranslationInput): string | undefined {
  const folder = path.join(certsFolder(start).folder, "CAs");
  try {
    return existsSync(folder) && certificatesInFolder(folder).length > 0 ? folder : undefined;
  } catch (error) {
    return void start.warn(`the certificate authorities in ${folder} are not trusted: ${messageOf(error)}`);
  }
}

function tlsFile(start: TranslationInput, name: string): string | undefined {
  const { isRequired, named, folder } = certsFolder(start);
  // A named folder that can't be read must stop the start.
  const exists = (file: string) => (named ? statSync(file, { throwIfNoEntry: false }) : existsSync(file));
  const missing = ["public.crt", "private.key"].filter((each) => !exists(path.join(folder, each)));
  if (missing.length === 0) return path.join(folder, name);
  const problem = `${folder} lacks ${missing.join(" and ")}`;
  if (isRequired) throw cannotStartYet(`MINIO_SCHEME is https, but ${problem}`);
  if (missing.length === 1) throw cannotStart(`${problem}. Add the file, or name another folder with --certs-dir`);
  const misnamed = tlsFilesIn(folder);
  if (misnamed.length > 0) {
    const advice = "Give the certificate and its key these names, or set CASK_SSL_CERT and CASK_SSL_KEY";
    throw cannotStart(`${problem}, but has ${misnamed.join(", ")}. ${advice}`);
  }
  if (!named) return undefined;
  if (!isPlainHttpMeant(start, folder)) {
    const advice = "Mount or add them. To serve without TLS, remove --certs-dir and MINIO_CERTS_DIR";
    throw cannotStartYet(`${problem}. ${advice}`);
  }
  start.warn(`${problem}, so requests are not encrypted`);
  return undefined;
}

/** For a named folder without a certificate, which may also be a typo or a missing mount. */
function isPlainHttpMeant({ env, minio }: TranslationInput, folder: string): boolean {
  // MinIO's Helm chart names this folder even without TLS. With TLS, no pod starts before the folder is mounted.
  const isOfChart = Boolean(env["KUBERNETES_SERVICE_HOST"]) && path.resolve(folder) === "/etc/minio/certs";
  return isOfChart || minio.get("MINIO_SCHEME") === "http" || existsSync(path.join(folder, "CAs"));
}

/** Lists what looks like a certificate or a key. Those in `CAs` are for outgoing connections. */
function tlsFilesIn(folder: string): string[] {
  const files = globSync(["*", "*/*"], { cwd: folder }).filter((file) => !file.startsWith("CAs/"));
  return files.filter((file) => /(^|[./_-])(crt|cer|cert|pem|key|der|p12|pfx)$/i.test(file)).sort();
}

/** Entries have the form `NAME[:POLICY]`. */
function defaultBuckets(minio: MinioVariables): string[] {
  return listIn(minio.get("MINIO_DEFAULT_BUCKETS"));
}

function listIn(text = ""): string[] {
  return text.match(/[^\s,;]+/g) ?? [];
}

export function isSet(env: Environment, name: Name): boolean {
  return Boolean(env[name]?.trim() || env[`${name}_FILE`]?.trim());
}

/** Returns the flag or variable that sets the S3 address, for error messages. */
function s3AddressSource(flags: Flags, minio: MinioVariables): string {
  if (flags.address) return "--address";
  return minio.get("MINIO_ADDRESS") ? "MINIO_ADDRESS" : "MINIO_API_PORT_NUMBER";
}
