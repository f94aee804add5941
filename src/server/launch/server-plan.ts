import { hash } from "node:crypto";
import type { Environment } from "../../config/config.ts";
import { isSet, type LocalCommand, settingOf } from "../../config/minio/translation.ts";
import { cannotStart } from "../../config/minio/variables.ts";
import { FIRST_PORTS, START_DEFAULTS } from "../../config/start-defaults.ts";
import type { Layout } from "./layout/record.ts";
import { localHost, parsePort, planNodes } from "./planner.ts";

const MOVE_FIRST = "move that folder's contents into .cask on the first drive, and only then remove the setting";

/** The settings that only a server with one drive may have, and what to do about each. */
const SINGLE_DRIVE_SETTINGS = [
  { name: "CASK_DISK_BACKEND_ROOT", advice: MOVE_FIRST },
  { name: "CASK_STATE_DIR", advice: MOVE_FIRST },
  { name: "CASK_COCKATIEL_PORT", advice: "remove it, or start each node itself" },
] as const;

const NAME_MAX_CHARS = 64;

/** Returns the variables of each drive's node, with its ports and neighbors. Rejects with BAD_CONFIG. */
export async function planAddresses(start: LocalCommand): Promise<Environment[]> {
  const { env, folders } = start;
  if (folders.length === 1) return [env];
  const refused = SINGLE_DRIVE_SETTINGS.find(({ name }) => isSet(env, name));
  if (refused) throw cannotStart(`${refused.name} can't apply to several folders: ${refused.advice}`);
  const base = firstNodeUrl(start);
  const hasPeers = isSet(env, "CASK_BASE_URL");
  const firstPort = parsePort("CASK_PORT", settingOf(start, "CASK_PORT")) || Number(base.port);
  const firstGossip = parsePort(
    "CASK_GOSSIP_PORT",
    env["CASK_GOSSIP_PORT"]?.trim() || String(FIRST_PORTS.CASK_GOSSIP_PORT),
  );
  const first = { ...env, CASK_PORT: String(firstPort), CASK_GOSSIP_PORT: String(hasPeers ? firstGossip : 0) };
  const nodes = await planNodes({
    nodes: folders.map(() => first),
    ports: ["CASK_PORT", "CASK_GOSSIP_PORT"],
    isFixed: (_name, index) => hasPeers || index === 0,
    reserved: [parsePort("CASK_S3_API_PORT", settingOf(start, "CASK_S3_API_PORT"))],
    // A container's ports may be published under other numbers.
    urlOf: (port) => `${base.protocol}//${base.hostname}:${port + (base.port ? Number(base.port) - firstPort : 0)}`,
    neighborsOf: (siblings) => (isSet(env, "CASK_NEIGHBORS") ? [env["CASK_NEIGHBORS"] as string] : siblings),
  });
  return nodes.map((node) => {
    const shifted = (port: string) => String(Number(port) + Number(node["CASK_GOSSIP_PORT"]) - firstGossip);
    return { ...node, CASK_GOSSIP_ADVERTISE: env["CASK_GOSSIP_ADVERTISE"]?.replace(/(?<=:)\d+$/, shifted) };
  });
}

/** The zone, replicas and quorums of a machine's nodes, unless the operator sets them. */
export function replicationDefaults(
  { address, quorums }: Pick<Layout, "address" | "quorums">,
  driveCount: number,
): Environment {
  if (address !== "")
    return {
      CASK_ZONE: nameFrom(new URL(address).hostname),
      ...(quorums === "majority" && START_DEFAULTS.serverCluster),
    };
  return driveCount === 1 ? {} : { CASK_REPLICATION: String(Math.min(3, driveCount)), ...START_DEFAULTS.serverCluster };
}

/** Turns any text into a valid name of a node or a zone. */
export function nameFrom(text: string): string {
  const name = text.replaceAll(/[^\w.]+/g, "-").replaceAll(/^[-_.]+|-$/g, "");
  return name.length <= NAME_MAX_CHARS ? name : `${name.slice(0, 24)}-${hash("sha1", name).slice(0, 8)}`;
}

/** The address of the first node. */
function firstNodeUrl(start: LocalCommand): URL {
  const given = start.env["CASK_BASE_URL"]?.trim();
  if (given && /^https?:/.test(given) && URL.canParse(given)) return new URL(given);
  if (given || isSet(start.env, "CASK_NEIGHBORS")) {
    throw cannotStart(
      "with other machines, the nodes need a name: set CASK_BASE_URL to the console, such as http://machine1:9001",
    );
  }
  const scheme = settingOf(start, "CASK_SSL_KEY") ? "https" : "http";
  return new URL(`${scheme}://${localHost(settingOf(start, "CASK_HOST"))}`);
}
