import { CaskError } from "../../core/errors.ts";
import { baseUrlOf, type NodeInfo } from "../../dht/peer/protocol.ts";

type Located = Pick<NodeInfo, "uuid" | "base_url" | "zone" | "machine">;

export interface Machine {
  readonly id: string;
  readonly nodes: readonly string[];
  readonly urls: readonly string[];
}

/** Nodes without a machine id share a machine if they have the same zone and host name. */
export function machinesOf(nodes: readonly Located[]): Machine[] {
  const placeOf = ({ zone, base_url, uuid }: Located) => (zone ? `${zone}@${hostOf(base_url)}` : uuid);
  // A drive that failed before its machine got an id still belongs to it.
  const ids = new Map(nodes.filter(({ machine }) => machine).map((node) => [placeOf(node), node.machine]));
  const sorted = nodes.toSorted((a, b) => (a.base_url < b.base_url ? -1 : 1));
  const groups = Map.groupBy(sorted, (node) => node.machine || ids.get(placeOf(node)) || placeOf(node));
  return [...groups].map(([id, own]) => ({
    id,
    nodes: own.map(({ uuid }) => uuid),
    urls: own.map(({ base_url }) => base_url),
  }));
}

/** Finds a machine by its id, its host name or the URL of one of its nodes. Throws BAD_REQUEST. */
export function findMachine(machines: readonly Machine[], name: string): Machine {
  const isNamed = (url: string) =>
    url === baseUrlOf(name) || [hostOf(url), new URL(url).host].includes(name.toLowerCase());
  const exact = machines.find(({ id }) => id === name);
  const [found, ...others] = exact ? [exact] : machines.filter(({ urls }) => urls.some(isNamed));
  const list = (some: readonly Machine[]) =>
    some.map(({ id, nodes, urls }) => `${id} (node ${nodes[0]} at ${urls[0]})`).join(", ");
  if (!found) throw new CaskError("BAD_REQUEST", `the cluster has no machine "${name}". It has ${list(machines)}`);
  if (others.length === 0) return found;
  throw new CaskError("BAD_REQUEST", `"${name}" names several machines. Use an id: ${list([found, ...others])}`);
}

function hostOf(url: string): string {
  return new URL(url).hostname;
}
