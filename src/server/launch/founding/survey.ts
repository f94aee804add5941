/** Asks other machines whether they have a cluster, before this one has a node. */
import { once } from "node:events";
import { connect } from "node:net";
import * as v from "valibot";
import type { Config } from "../../../config/config.ts";
import { hasCode, messageOf } from "../../../core/errors.ts";
import { listOf, type Parsed, text } from "../../../core/json.ts";
import { MEMBERS_MAX_COUNT, PEER_CONNECT_TIMEOUT_MS } from "../../../core/limits.ts";
import { nameOf } from "../../../dht/cluster/join.ts";
import { type NeighborAddress, readNeighbor } from "../../../dht/cluster/neighbor-address.ts";
import { resolveHost } from "../../../dht/gossip/own-endpoint.ts";
import { addrOf, hostOf } from "../../../dht/gossip/wire/endpoint.ts";
import type { NodeClient } from "../../../dht/peer/node-client.ts";
import { NEIGHBOR, type NodeInfo, PATH, parseJsonObject, parseNodeInfo } from "../../../dht/peer/protocol.ts";

/** A heartbeat makes its sender no member. With the query, any node of a machine may answer it. */
export const SURVEY_PATH = `${PATH.heartbeat}?survey`;

/** What an empty machine says about itself while it waits. */
const FOUNDER = v.object({
  machine: text,
  /** The id that it proposes. */
  cluster: text,
  /** The machines that it was told about. */
  neighbors: listOf(text, MEMBERS_MAX_COUNT),
  /** The nodes that it will start. */
  nodes: listOf(NEIGHBOR, MEMBERS_MAX_COUNT),
});

export type Founder = Parsed<typeof FOUNDER>;

/** `gossiping`: a node runs at a gossip address, but its URL is unknown. */
export type SurveyAnswer = { readonly name: string } & (
  | { readonly kind: "running"; readonly node: NodeInfo }
  | { readonly kind: "waiting"; readonly founder: Founder }
  | { readonly kind: "gossiping" }
  | { readonly kind: "silent"; readonly why: string }
);

export interface Surveyor {
  readonly client: Pick<NodeClient, "post">;
  readonly config: Pick<Config, "CASK_BASE_URL" | "CASK_PORT" | "CASK_GOSSIP_PORT" | "CASK_SSL_KEY">;
  readonly machine: string;
}

/** Asks the neighbors, and those for which they wait in turn. Leaves out this machine's own answer. */
export async function survey(surveyor: Surveyor, neighbors: readonly string[]): Promise<SurveyAnswer[]> {
  const asked = new Set<string>();
  const visit = async (name: string): Promise<SurveyAnswer[]> => {
    if (asked.has(name) || asked.size >= MEMBERS_MAX_COUNT || name === surveyor.config.CASK_BASE_URL) return [];
    asked.add(name);
    const answers = await askNeighbor(surveyor, name).catch((error: unknown) => [silentAnswer(name, error)]);
    const further = answers.flatMap((answer) => (answer.kind === "waiting" ? answer.founder.neighbors : []));
    return [...answers, ...(await Promise.all(further.map(visit))).flat()];
  };
  return (await Promise.all(neighbors.map(visit))).flat();
}

/** Asks whoever is at a URL, even if that is this machine. */
export function askAt(surveyor: Surveyor, url: string): Promise<SurveyAnswer> {
  return askUrl(surveyor, url).catch((error: unknown) => silentAnswer(url, error));
}

async function askNeighbor(surveyor: Surveyor, name: string): Promise<SurveyAnswer[]> {
  const address = readNeighbor(name);
  const isOther = (answer: SurveyAnswer) => answer.kind !== "waiting" || answer.founder.machine !== surveyor.machine;
  if (address.kind === "url") return [await askUrl(surveyor, address.url)].filter(isOther);
  const resolved = (await resolveHost(address.host)).map(hostOf);
  const hosts = resolved.length > 1 ? resolved : [address.host]; // certificates are made for names
  const answers = await Promise.all(hosts.map((host) => askGossipAddress(surveyor, { ...address, host })));
  // A name for all machines, as Kubernetes has, may not list the others yet.
  const isGroupName = addrOf(address.host) === null && address.host !== new URL(surveyor.config.CASK_BASE_URL).hostname;
  return isGroupName && !answers.some(isOther)
    ? [silentAnswer(name, "it names only this machine")]
    : answers.filter(isOther);
}

/** A waiting machine speaks HTTP at its gossip port. A running one usually has its ports as far apart as this one. */
async function askGossipAddress(
  surveyor: Surveyor,
  address: Extract<NeighborAddress, { kind: "gossip" }>,
): Promise<SurveyAnswer> {
  const { host, port } = address;
  const { config } = surveyor;
  const name = nameOf(address);
  const socket = connect({ host, port, signal: AbortSignal.timeout(PEER_CONNECT_TIMEOUT_MS) });
  try {
    await once(socket, "connect");
  } catch (error) {
    return silentAnswer(name, error);
  } finally {
    socket.destroy();
  }
  const origin = `${config.CASK_SSL_KEY ? "https" : "http"}://${host.includes(":") ? `[${host}]` : host}`;
  const askPort = (each: number) => askUrl(surveyor, `${origin}:${each}`).catch(() => null);
  const waiting = await askPort(port);
  if (waiting) return waiting;
  const guessed = await askPort(port + config.CASK_PORT - Number(config.CASK_GOSSIP_PORT));
  return guessed?.kind === "running" && guessed.node.gossip_address.endsWith(`:${port}`)
    ? guessed
    : { kind: "gossiping", name };
}

async function askUrl({ client, config, machine }: Surveyor, url: string): Promise<SurveyAnswer> {
  const sender = { uuid: `survey-${machine}`, base_url: config.CASK_BASE_URL };
  const { status, text: body } = await client.post(url, SURVEY_PATH, sender, undefined).catch((error: unknown) => {
    if (hasCode(error, "FORBIDDEN")) return { status: 403, text: "" };
    throw error;
  });
  if (status === 403) return silentAnswer(url, "it has other root credentials, or another CASK_CLUSTER_SECRET");
  if (status !== 200) return silentAnswer(url, `it answers ${status}: see its log`);
  const json = parseJsonObject(body);
  if (json["founder"]) return { kind: "waiting", name: url, founder: v.parse(FOUNDER, json["founder"]) };
  return { kind: "running", name: url, node: parseNodeInfo(json) };
}

function silentAnswer(name: string, why: unknown): SurveyAnswer {
  return { kind: "silent", name, why: messageOf(why).replace(`cannot reach ${name}: `, "") };
}
