import { lookup } from "node:dns/promises";
import { networkInterfaces } from "node:os";
import { CaskError } from "../../core/errors.ts";
import { ALL_INTERFACES, hostIn, isLoopback } from "../../core/system/addresses.ts";
import { mainAddress } from "./main-address.ts";
import { addrOf, hostOf } from "./wire/endpoint.ts";
import type { Endpoint } from "./wire/messages.ts";

export interface OwnEndpointOptions {
  /** CASK_GOSSIP_ADVERTISE. Takes precedence over everything else. */
  readonly advertise: { readonly host: string; readonly port: number } | undefined;
  readonly host: string;
  readonly port: number;
  /** The node's base URL, whose host is where other nodes reach it. */
  readonly baseUrl: string;
  /** The hosts in CASK_NEIGHBORS. */
  readonly neighborHosts?: readonly string[];
  /** Returns the IP addresses of a host. */
  readonly resolve?: (host: string) => Promise<readonly string[]>;
  readonly ownAddresses?: () => readonly string[];
  /** Chooses among several interfaces. See `mainAddressOf`. */
  readonly mainAddress?: () => string | undefined;
}

/** Returns the gossip address that other nodes are given. Rejects with BAD_CONFIG. */
export async function ownEndpoint(options: OwnEndpointOptions): Promise<Endpoint> {
  const { advertise, port, neighborHosts = [], resolve = addressesOf } = options;
  const name = ownName(options);
  const [address] = await candidatesOf(options).catch((error: unknown) => {
    throw new CaskError(
      "BAD_CONFIG",
      `${name} can't be resolved: set CASK_GOSSIP_ADVERTISE to host:port of this node`,
      error,
    );
  });
  if (!address || ALL_INTERFACES.includes(name)) {
    throw new CaskError(
      "BAD_CONFIG",
      `${name} is not an address that other nodes can use: set CASK_GOSSIP_ADVERTISE to host:port`,
    );
  }
  if (!advertise && !isLoopback(name) && isLoopback(address)) {
    const ofNeighbors = await Promise.all(neighborHosts.map((host) => resolve(host).catch(() => [])));
    const problem = loopbackProblem(name, address, ofNeighbors.flat());
    if (problem) throw new CaskError("BAD_CONFIG", problem);
  }
  return { addr: addrOf(address) as Uint8Array, port: advertise?.port ?? port };
}

/**
 * Resolves this node's name again, because its record may have been stale at the start. Returns null if the announced
 * address is still the best one, or if the name has no address now.
 */
export async function betterEndpoint(options: OwnEndpointOptions, announced: Endpoint): Promise<Endpoint | null> {
  const name = ownName(options);
  // A socket that is bound to a name stays at its first address.
  if (addrOf(name) || isLoopback(name) || name === options.host) return null;
  const candidates = await candidatesOf(options).catch((): string[] => []);
  const [best] = candidates;
  if (best === undefined) return null;
  const current = hostOf(announced.addr);
  const gain = rankOf(best, options) - rankOf(current, options);
  const isBetter = gain > 0 || (gain === 0 && !candidates.includes(current));
  return isBetter ? { addr: addrOf(best) as Uint8Array, port: announced.port } : null;
}

/**
 * Debian, for one, resolves a machine's own name to 127.0.1.1, which gossip would announce to the others. Returns why
 * the machine can't start with that address, or null.
 */
export function loopbackProblem(name: string, address: string, addressesOfOthers: readonly string[]): string | null {
  if (!isLoopback(address) || addressesOfOthers.every(isLoopback)) return null;
  return `${name} resolves to ${address} here, which other machines can't reach. Correct /etc/hosts, or set CASK_GOSSIP_ADVERTISE`;
}

function ownName({ advertise, host, baseUrl }: OwnEndpointOptions): string {
  return advertise?.host ?? (ALL_INTERFACES.includes(host) ? hostIn(baseUrl) : host);
}

/** The addresses that this node could announce, the best first. */
async function candidatesOf(options: OwnEndpointOptions): Promise<string[]> {
  const { advertise, host, neighborHosts = [], resolve = addressesOf, ownAddresses = interfaceAddresses } = options;
  const name = ownName(options);
  const found = await resolve(name);
  const reachable = found.find((address) => !isLoopback(address));
  if (reachable !== undefined) {
    const ofFamily = found.filter((address) => address.includes(":") === reachable.includes(":"));
    return ofFamily.sort((a, b) => rankOf(b, options) - rankOf(a, options));
  }
  // Nothing shows whether other machines will join a node without neighbors, so it must be ready for them.
  const mayUseInterface =
    neighborHosts.length === 0 && !advertise && ALL_INTERFACES.includes(host) && !isLoopback(name);
  if (!mayUseInterface) return [...found];
  const external = ownAddresses().filter((address) => !isLoopback(address) && !address.includes(":"));
  const chosen = external.length > 1 ? (options.mainAddress ?? mainAddress)() : external[0];
  return chosen === undefined ? [...found] : [chosen];
}

/** An address that no interface has is either that of a NAT, or comes from a stale record. */
function rankOf(address: string, { ownAddresses = interfaceAddresses }: OwnEndpointOptions): number {
  if (isLoopback(address)) return 0;
  return ownAddresses().includes(address) ? 2 : 1;
}

/** Returns all addresses of a host from the system's resolver, IPv4 first. */
export async function resolveHost(host: string): Promise<readonly Uint8Array[]> {
  const own = addrOf(host);
  if (own) return [own];
  const found = (await lookup(host, { all: true })).flatMap(({ address }) => addrOf(address) ?? []);
  return found.sort((a, b) => a.length - b.length);
}

async function addressesOf(host: string): Promise<string[]> {
  return (await resolveHost(host)).map(hostOf);
}

/** Returns none if a sandbox forbids asking for them, as systemd does without AF_NETLINK. */
export function interfaceAddresses(): string[] {
  try {
    return Object.values(networkInterfaces())
      .flatMap((list = []) => list.flatMap(({ address }) => addrOf(address) ?? []))
      .map(hostOf);
  } catch (_forbidden) {
    return [];
  }
}
