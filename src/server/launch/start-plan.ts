import { existsSync, statSync } from "node:fs";
import path from "node:path";
import { type Environment, loadConfig } from "../../config/config.ts";
import { loadEnvFile } from "../../config/env-file.ts";
import { LOCAL_SECRET_PLACEHOLDER } from "../../config/local-secret.ts";
import { budgetOf, memorySettingFor } from "../../config/memory-setting.ts";
import { assertSafeFolders } from "../../config/node-folders.ts";
import { resolveSettings, withDefaults } from "../../config/resolve.ts";
import { START_DEFAULTS } from "../../config/start-defaults.ts";
import { CaskError } from "../../core/errors.ts";
import { nodeBudgets } from "../../core/memory/budget.ts";
import { localHost, type PlanRequest, planNodes } from "./planner.ts";

const NOT_SHARED = ["CASK_STATE_DIR", "CASK_GOSSIP_ADVERTISE"];

type Settings = Record<string, string>;

/**
 * Returns the settings of each node of `cask start`. A place is a data folder, or a file with settings such as
 * `env/node0`. Variables of `env` apply to all nodes. Ports count up from those in `env`, or are the
 * next free ones. Writes nothing, so the cluster secret is still a placeholder: see `withLocalSecret`.
 */
export async function planLocalNodes(
  places: readonly string[],
  env: Environment,
  onTaken?: PlanRequest["onTaken"],
): Promise<Environment[]> {
  const { config } = loadConfig(env); // reports invalid settings
  const shared = places.length === 1 ? undefined : NOT_SHARED.find((name) => env[name] !== undefined);
  if (shared) throw new CaskError("BAD_CONFIG", `${shared} can't apply to several nodes: start them one by one`);
  const base = env["CASK_BASE_URL"] === undefined ? null : new URL(env["CASK_BASE_URL"]);
  const files = places.map(settingsIn);
  const folders = files.map(({ CASK_DISK_BACKEND_ROOT: folder }) => folder);
  const isCluster = folders.length > 1 || env["CASK_NEIGHBORS"] !== undefined;
  const defaults = {
    ...(!base && START_DEFAULTS.localOnly),
    ...(isCluster && START_DEFAULTS.localCluster),
    ...(isCluster && !base && { CASK_CLUSTER_SECRET: LOCAL_SECRET_PLACEHOLDER }),
  };
  const [budgetBytes] = nodeBudgets(budgetOf(config), {
    nodeCount: files.length,
    servingCount: files.length,
  });
  const nodes = files.map(({ CASK_UUID: name, CASK_DISK_BACKEND_ROOT: folder, ...own }) => ({
    ...(base ? forOtherMachines(own) : own),
    ...caskVariables(env),
    CASK_MEMORY: (own as Environment)["CASK_MEMORY"] ?? memorySettingFor(budgetBytes as number, config),
    ...nodeNameOf({ name, folder }, folders.length, env),
    CASK_DISK_BACKEND_ROOT: folder,
  }));
  const hasTls = nodes.every((node: Environment) => node["CASK_SSL_KEY"]);
  const host = base?.hostname ?? localHost(env["CASK_HOST"]);
  const planned = await planNodes({
    nodes: nodes.map((node) => withDefaults(node, defaults)),
    ports: ["CASK_PORT", "CASK_S3_API_PORT", "CASK_GOSSIP_PORT"],
    isFixed: (name) => env[name] !== undefined,
    onTaken,
    urlOf: (port) => `${base?.protocol ?? (hasTls ? "https:" : "http:")}//${host}:${port}`,
    neighborsOf: (siblings) => [...(env["CASK_NEIGHBORS"]?.split(",") ?? []), ...siblings],
  });
  // No node starts unless all can.
  for (const node of planned)
    await assertSafeFolders(resolveSettings({ env: { ...env, ...node }, warnings: [] }).config);
  return planned;
}

/** `cask start` connects the nodes itself, with a secret of its own. */
function settingsIn(place: string) {
  const name = path.basename(place);
  if (!statSync(place, { throwIfNoEntry: false })?.isFile()) return { CASK_UUID: name, CASK_DISK_BACKEND_ROOT: place };
  const given = loadEnvFile(place).env;
  const { CASK_CLUSTER_SECRET: _replaced, CASK_CLUSTER_SECRET_FILE: _alsoReplaced, ...settings } = given;
  return { CASK_UUID: name, CASK_DISK_BACKEND_ROOT: `data/${name}`, ...settings };
}

/** With `CASK_BASE_URL` in the shell, the addresses in a file don't apply. */
function forOtherMachines({ CASK_HOST: _local, CASK_GOSSIP_ADVERTISE: _alsoLocal, ...settings }: Settings): Settings {
  return settings;
}

/** Nodes that other machines know get generated names. One that ran before keeps the name that it had. */
function nodeNameOf(
  { name, folder }: Record<"name" | "folder", string>,
  count: number,
  { CASK_UUID: uuid, CASK_BASE_URL: url }: Environment,
): Settings {
  if (uuid !== undefined) return { CASK_UUID: count === 1 ? uuid : `${uuid}-${name}` };
  return url === undefined && !existsSync(path.join(folder, "node.json")) ? { CASK_UUID: name } : {};
}

function caskVariables(env: Environment): Settings {
  const entries = Object.entries(env).filter(([name, value]) => name.startsWith("CASK_") && value !== undefined);
  return Object.fromEntries(entries) as Settings;
}
