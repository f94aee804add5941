import { lookup } from "node:dns/promises";
import { CaskError } from "../../core/errors.ts";
import { addrOf } from "./wire/endpoint.ts";
import type { Endpoint } from "./wire/messages.ts";

export interface OwnEndpointOptions {
  /** CASK_GOSSIP_ADVERTISE. Takes precedence over everything else. */
  readonly advertise: { readonly host: string; readonly port: number } | undefined;
  readonly host: string;
  readonly port: number;
  /** The node's base URL, whose host is where other nodes reach it. */
  readonly baseUrl: string;
}

const ANY = new Set(["0.0.0.0", "::"]);

/** Returns the gossip address that other nodes are given. Rejects with BAD_CONFIG. */
export async function ownEndpoint({ advertise, host, port, baseUrl }: OwnEndpointOptions): Promise<Endpoint> {
  const name = advertise?.host ?? (ANY.has(host) ? new URL(baseUrl).hostname.replace(/^\[|\]$/g, "") : host);
  const [addr] = await resolveHost(name).catch((error: unknown) => {
    throw new CaskError(
      "BAD_CONFIG",
      `${name} can't be resolved: set CASK_GOSSIP_ADVERTISE to host:port of this node`,
      error,
    );
  });
  if (!addr || ANY.has(name)) {
    throw new CaskError(
      "BAD_CONFIG",
      `${name} is not an address that other nodes can use: set CASK_GOSSIP_ADVERTISE to host:port`,
    );
  }
  return { addr, port: advertise?.port ?? port };
}

/** Returns all addresses of a host from the system's resolver, IPv4 first. */
export async function resolveHost(host: string): Promise<readonly Uint8Array[]> {
  const own = addrOf(host);
  if (own) return [own];
  const found = (await lookup(host, { all: true })).flatMap(({ address }) => addrOf(address) ?? []);
  return found.sort((a, b) => a.length - b.length);
}
