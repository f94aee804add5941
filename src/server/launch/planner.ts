import { once } from "node:events";
import { type AddressInfo, createServer } from "node:net";
import type { Environment } from "../../config/config.ts";
import { cannotStart } from "../../config/minio/variables.ts";
import { FIRST_PORTS } from "../../config/start-defaults.ts";
import { cannotStartYet } from "../../config/transient-refusal.ts";

export type PortName = keyof typeof FIRST_PORTS;

const PORT_MAX = 65_535;

export interface PlanRequest {
  /** The settings of each node. Its ports are the first ones that it tries. */
  readonly nodes: readonly Environment[];
  /** The ports that each node needs for itself. */
  readonly ports: readonly PortName[];
  /** Whether a node must have this port even if another program uses it, because others rely on the number. */
  readonly isFixed: (name: PortName, index: number) => boolean;
  /** Ports that no node may get. */
  readonly reserved?: readonly number[];
  /** Called for each port that a node would have got, if another program did not use it. */
  readonly onTaken?: ((name: PortName, port: number) => void) | undefined;
  readonly urlOf: (port: number) => string;
  /** Returns a node's neighbors, given the URLs of the other nodes of this machine. */
  readonly neighborsOf: (siblings: readonly string[]) => readonly string[];
}

/** Gives each node of a machine its ports, its URL and its neighbors. Ports count up. Rejects with BAD_CONFIG. */
export async function planNodes(request: PlanRequest): Promise<Environment[]> {
  const used = new Set(request.reserved);
  const planned: Environment[] = [];
  for (const [index, settings] of request.nodes.entries()) {
    const ports: Record<string, string> = {};
    for (const name of request.ports) {
      const first = settings[name]?.trim() || String(FIRST_PORTS[name]);
      if (/^off$/i.test(first)) continue;
      const onTaken = (taken: number) => request.onTaken?.(name, taken);
      const port = await nextPort(parsePort(name, first), used, request.isFixed(name, index), onTaken);
      used.add(port);
      ports[name] = String(port);
    }
    planned.push({ ...settings, ...ports, CASK_BASE_URL: request.urlOf(Number(ports["CASK_PORT"])) });
  }
  const urls = planned.map((settings) => settings["CASK_BASE_URL"] as string);
  return planned.map((settings, i) => ({
    ...settings,
    CASK_NEIGHBORS: request.neighborsOf(urls.toSpliced(i, 1)).join(),
  }));
}

/** The host in a URL with which this machine reaches a server that listens at `bound`. */
export function localHost(bound = ""): string {
  const host = bound.trim().replace(/^(::|0\.0\.0\.0|)$/, "127.0.0.1");
  return host.includes(":") ? `[${host}]` : host;
}

export function parsePort(name: PortName, text = ""): number {
  if (/^\d+$/.test(text) && Number(text) <= PORT_MAX) return Number(text);
  throw cannotStart(`${name}: expected a port, not "${text}"`);
}

async function nextPort(
  first: number,
  used: ReadonlySet<number>,
  isFixed: boolean,
  onTaken: (port: number) => void,
): Promise<number> {
  for (let port = first; port <= PORT_MAX; port++) {
    const candidate = first === 0 ? 0 : port;
    const found = isFixed && candidate !== 0 ? candidate : await tryPort(candidate);
    if (found === null) onTaken(candidate);
    else if (!used.has(found)) return found;
  }
  throw cannotStartYet(`no port from ${first} on is free`);
}

/** Returns null if the port is in use. For 0, returns one that the system has chosen. */
async function tryPort(port: number): Promise<number | null> {
  const probe = createServer();
  try {
    await once(probe.listen(port, "127.0.0.1"), "listening");
  } catch (_inUse) {
    return null;
  }
  const found = port || (probe.address() as AddressInfo).port;
  await once(probe.close(), "close");
  return found;
}
