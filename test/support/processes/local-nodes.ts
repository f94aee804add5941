import { setTimeout as sleep } from "node:timers/promises";
import { formationOf, hasMet } from "../../../src/api/schemas/formation.ts";
import type { Status } from "../../../src/api/status/status.ts";
import { type StartedNode, startNode } from "../../../src/server/node/start-node.ts";
import { freePorts } from "./free-ports.ts";
import { untilFormed as untilFormedWith } from "./processes.ts";

export const SECRET = "a secret for tests";

/** Nodes with access keys need one with this secret. Those without ignore it. */
const STATUS_TOKEN = "secret-of-boss";

/** Starts nodes in this process, and resolves when they know each other. They are `node0`, `node1`, … */
export async function startNodes(
  count: number,
  settings: Readonly<Record<string, string>> = {},
  ownSettings: (index: number) => Readonly<Record<string, string>> = () => ({}),
): Promise<StartedNode[]> {
  const ports = await freePorts(2 * count);
  const urls = ports.slice(0, count).map((port) => `http://127.0.0.1:${port}`);
  const nodes = await Promise.all(
    urls.map((url, i) =>
      startNode({
        CASK_UUID: `node${i}`,
        CASK_PORT: String(ports[i]),
        CASK_BASE_URL: url,
        CASK_GOSSIP_PORT: String(ports[count + i]),
        CASK_GOSSIP_PROFILE: "local",
        CASK_NEIGHBORS: urls.filter((other) => other !== url).join(),
        CASK_CLUSTER_SECRET: SECRET,
        ...settings,
        ...ownSettings(i),
      }),
    ),
  );
  for (const { url } of nodes) while (!(await hasJoined(url, count - 1))) await sleep(10);
  return nodes;
}

export function untilFormed(nodes: readonly StartedNode[]): Promise<void> {
  return untilFormedWith(nodes, STATUS_TOKEN);
}

export async function hasJoined(url: string, othersCount: number): Promise<boolean> {
  return hasMet(formationOf(await statusAt(url)), 1 + othersCount);
}

async function statusAt(url: string): Promise<Status> {
  return (await (
    await fetch(`${url}/status/`, { headers: { authorization: `Bearer ${STATUS_TOKEN}` } })
  ).json()) as Status;
}
