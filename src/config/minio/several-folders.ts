import { hash } from "node:crypto";
import { existsSync, readFileSync } from "node:fs";
import path from "node:path";
import { CaskError, systemCode } from "../../core/errors.ts";
import type { Environment } from "../config.ts";
import { keptSecret, OWN_FOLDER, secretFileIn } from "./folder.ts";
import { isSet, type readStart, settingOf } from "./translation.ts";
import { cannotStart } from "./variables.ts";

type Start = ReturnType<typeof readStart>;

const FIRST_GOSSIP_PORT = 7946;

const OF_ONE_NODE = ["CASK_DISK_BACKEND_ROOT", "CASK_STATE_DIR", "CASK_COCKATIEL_PORT"] as const;

/** The node of one folder: `cask server` with these words and variables. */
export interface PlannedNode {
  readonly folder: string;
  readonly words: readonly string[];
  readonly env: Environment;
}

export interface MachinePlan {
  readonly s3: { readonly host: string; readonly port: number };
  readonly nodes: readonly PlannedNode[];
}

/**
 * Plans a node for each folder. Their ports count up from those of the first. `freePort` returns the port if it is
 * free, and otherwise another one. Throws BAD_CONFIG.
 */
export async function planMachine(start: Start, freePort: (port: number) => Promise<number>): Promise<MachinePlan> {
  const { env, flags, folders } = start;
  const refused = OF_ONE_NODE.find((name) => isSet(env, name));
  if (refused) throw cannotStart(`${refused} can't apply to several folders: remove it, or start each node itself`);
  const base = baseOf(start);
  const hasPeers = isSet(env, "CASK_BASE_URL");
  const zone = hasPeers ? plain(base.hostname) : "";
  const s3 = { host: settingOf(start, "CASK_S3_API_HOST") as string, port: portOf(start, "CASK_S3_API_PORT") };
  const used = new Set([s3.port]);
  // Other machines must know the ports. Without them, only that of the console matters.
  const take = async (first: number, isFixed: boolean): Promise<number> => {
    let port = first;
    while (port > 0 && used.has(port)) port++;
    if (!isFixed || port === 0) port = await freePort(port);
    used.add(port);
    return port;
  };
  const firstPort = portOf(start, "CASK_PORT") || Number(base.port);
  const firstGossip = isSet(env, "CASK_GOSSIP_PORT") ? portOf(start, "CASK_GOSSIP_PORT") : FIRST_GOSSIP_PORT;
  const own: Environment[] = [];
  for (const [i, folder] of folders.entries()) {
    const [port, gossip] = [await take(firstPort, hasPeers || i === 0), await take(hasPeers ? firstGossip : 0, true)];
    const shifted = (text: string) => String(Number(text) + gossip - firstGossip);
    own.push({
      CASK_PORT: String(port),
      CASK_BASE_URL: `${base.protocol}//${base.hostname}:${port + (base.port ? Number(base.port) - firstPort : 0)}`,
      CASK_GOSSIP_PORT: String(gossip),
      CASK_GOSSIP_ADVERTISE: env["CASK_GOSSIP_ADVERTISE"]?.replace(/(?<=:)\d+$/, shifted),
      CASK_UUID: nameFor(folder, env["CASK_UUID"] || env["CASK_ZONE"] || zone),
    });
  }
  const defaults = {
    CASK_NAMES_QUORUM: "majority",
    CASK_WRITE_QUORUM: env["CASK_REPLICATION"] === "1" ? "1" : "2",
    ...(hasPeers ? { CASK_ZONE: zone } : { CASK_REPLICATION: String(Math.min(3, folders.length)) }),
    ...(!isSet(env, "CASK_CLUSTER_SECRET") && { CASK_CLUSTER_SECRET: sharedSecret(start) }),
  };
  const shared = { ...env, ...Object.fromEntries(Object.entries(defaults).filter(([name]) => !env[name]?.trim())) };
  const words = Object.entries(flags).map(([name, value]) => (value === true ? `--${name}` : `--${name}=${value}`));
  const nodes = folders.map((folder, i) => {
    // With other machines, empty disks must not find each other: they would begin a new cluster.
    const neighbors =
      env["CASK_NEIGHBORS"]?.trim() || own.flatMap((each, j) => (j === i ? [] : each["CASK_BASE_URL"])).join();
    return { folder, words: [...words, folder], env: { ...shared, ...own[i], CASK_NEIGHBORS: neighbors } };
  });
  return { s3, nodes };
}

/** An empty disk gets the name of the one that it replaces, so the others rebuild it. A used one keeps its name. */
function nameFor(folder: string, machine: string): string | undefined {
  const kept = unlessDiskFails(() => readFileSync(path.join(folder, OWN_FOLDER, "node.json"), "utf8"));
  if (kept !== undefined) return /"uuid":\s*"([^"]+)"/.exec(kept)?.[1];
  return plain(
    `${machine.slice(0, 30)}-${path.basename(folder).slice(0, 20)}-${hash("sha1", machine + folder).slice(0, 6)}`,
  );
}

function plain(text: string): string {
  return text.replaceAll(/[^\w.]+/g, "-").replaceAll(/^[-_.]+|-$/g, "");
}

function portOf(start: Start, name: "CASK_PORT" | "CASK_S3_API_PORT" | "CASK_GOSSIP_PORT"): number {
  const text = settingOf(start, name) ?? "";
  if (/^\d+$/.test(text) && Number(text) < 2 ** 16) return Number(text);
  throw cannotStart(`${name}: expected a port, not "${text}"`);
}

/** The address of the first node. */
function baseOf(start: Start): URL {
  const given = start.env["CASK_BASE_URL"]?.trim();
  if (given && /^https?:/.test(given) && URL.canParse(given)) return new URL(given);
  if (given || isSet(start.env, "CASK_NEIGHBORS") || settingOf(start, "CASK_SSL_KEY")) {
    throw cannotStart(
      "with other machines or TLS, the nodes need a name: set CASK_BASE_URL to the console, such as http://machine1:9001",
    );
  }
  const host = (settingOf(start, "CASK_HOST") as string).replace(/^(::|0\.0\.0\.0)$/, "127.0.0.1");
  return new URL(`http://${host.includes(":") ? `[${host}]` : host}`);
}

/** Each disk keeps the secret, because any of them may fail. */
function sharedSecret({ env, folders }: Start): string {
  const having = folders.filter((folder) => existsSync(secretFileIn(folder)));
  if (having.length === 0 && isSet(env, "CASK_NEIGHBORS")) {
    throw cannotStart("set the same CASK_CLUSTER_SECRET on all machines");
  }
  let secret: string | undefined;
  for (const folder of new Set([...having, ...folders])) {
    if (secret === undefined && having.length > 0 && !having.includes(folder)) break;
    const kept = unlessDiskFails(() => keptSecret(folder, secret));
    secret ??= kept;
    if (kept !== undefined && kept !== secret)
      throw cannotStart(`${folder} belongs to another server than ${having[0]}`);
  }
  if (secret !== undefined) return secret;
  throw cannotStart(`no folder can be used. Let the user ${process.getuid?.()} write to ${folders.join(", ")}`);
}

/** The node of that disk reports the error. */
function unlessDiskFails(read: () => string): string | undefined {
  try {
    return read();
  } catch (error) {
    if (systemCode(error) === undefined || error instanceof CaskError) throw error;
    return undefined;
  }
}
