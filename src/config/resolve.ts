import { type Config, type Environment, type GivenSettings, type LoadedConfig, loadConfig } from "./config.ts";
import { assertOwnFolder } from "./minio/folder.ts";
import { cannotStart } from "./minio/variables.ts";
import { assertOpenOnPurpose } from "./open-node.ts";

/** The pages to which an operator may send browsers. Any other path is meant as a prefix of the console. */
const CONSOLE_PAGE = /^\/($|(login|files|upload)(\/|$))/;

export interface ResolvedSettings extends LoadedConfig, GivenSettings {}

/**
 * The last step of every way to start a node, and of `cask config check`. `given` has the defaults of that way already.
 * Throws BAD_CONFIG.
 */
export function resolveSettings(given: GivenSettings): ResolvedSettings {
  const { config, warnings } = loadConfig(given.env, given.origins);
  assertDistinctPorts(config);
  const hasPlainFolder = !given.isServer && config.CASK_BACKEND === "disk";
  if (hasPlainFolder) assertOwnFolder(config.CASK_DISK_BACKEND_ROOT);
  assertOpenOnPurpose(config, given.env);
  return { ...given, config, warnings: [...given.warnings, ...warnings, ...hostWarnings(config, given)] };
}

/** Adds the defaults that `settings` leaves unset or empty. */
export function withDefaults(settings: Environment, defaults: Environment): Environment {
  const missing = Object.entries(defaults).filter(
    ([name]) => !settings[name]?.trim() && !settings[`${name}_FILE`]?.trim(),
  );
  const result = { ...settings, ...Object.fromEntries(missing) };
  // A default quorum of 2 would be invalid with one replica.
  const isQuorumTooHigh = result["CASK_REPLICATION"] === "1" && !settings["CASK_WRITE_QUORUM"];
  return isQuorumTooHigh ? { ...result, CASK_WRITE_QUORUM: "1" } : result;
}

function assertDistinctPorts(config: Config): void {
  const { CASK_HOST: host, CASK_S3_API_HOST: s3Host = host } = config;
  const ports = Object.entries({
    "CASK_PORT (the console)": config.CASK_PORT,
    CASK_S3_API_PORT: s3Host === host && config.CASK_S3_API_PORT,
    CASK_COCKATIEL_PORT: config.CASK_COCKATIEL_PORT,
    CASK_GOSSIP_PORT: config.CASK_CLUSTER_SECRET && config.CASK_GOSSIP_PORT,
  });
  const users = new Map<unknown, string>();
  for (const [name, port] of ports) {
    if (users.has(port)) throw cannotStart(`${users.get(port)} and ${name} are both ${port}: give each its own port`);
    if (port && port !== "off") users.set(port, name);
  }
}

/** Warns of setups of the service manager, a proxy or the shell that don't work with cask. */
function* hostWarnings(config: Config, { env, origins = {} }: GivenSettings): Iterable<string> {
  if (env["NOTIFY_SOCKET"]) {
    yield "cask does not notify systemd that it is ready. If its unit has Type=notify, write Type=exec, or the start never completes";
  }
  const consolePath = URL.parse(config.CASK_CONSOLE_URL ?? "")?.pathname ?? "/";
  if (!CONSOLE_PAGE.test(consolePath)) {
    const name = origins["CASK_CONSOLE_URL"] ? "MINIO_BROWSER_REDIRECT_URL" : "CASK_CONSOLE_URL";
    yield `${name} has the path ${consolePath}, but the console does not work below a path. Give it a host name or port of its own (see docs/tls.md)`;
  }
  const option = ["endpoint", "every", "keep", "rate"].find((name) => env[name]);
  if (option && config.CASK_BACKUP && !env["CASK_BACKUP"]?.includes(`${option}=`)) {
    yield `${option}= is a separate variable, so the backup ignores it. Put quotes around the whole value of CASK_BACKUP`;
  }
}
