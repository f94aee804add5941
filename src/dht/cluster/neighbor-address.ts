import { hostIn } from "../../core/system/addresses.ts";
import { baseUrlOf } from "../peer/protocol.ts";

export const readBaseUrl = (text: string): string => {
  const url = baseUrlOf(text);
  if (url === null) throw new Error("expected http://host:port or https://host:port");
  return url;
};

export type NeighborAddress =
  | { readonly kind: "url"; readonly url: string }
  | { readonly kind: "gossip"; readonly host: string; readonly port: number };

export const readNeighbors = (text: string): readonly NeighborAddress[] =>
  text
    .split(",")
    .map((entry) => entry.trim())
    .filter((entry) => entry !== "")
    .map(readNeighbor);

export function readNeighbor(entry: string): NeighborAddress {
  if (entry.includes("://")) return { kind: "url", url: readBaseUrl(entry) };
  const match = /^(\[[0-9a-f:.]+\]|[^\s:/]+):(\d{1,5})$/i.exec(entry);
  const port = Number(match?.[2]);
  if (!match || port < 1 || port > 65_535) {
    throw new Error(
      `"${entry}" is neither a base URL (http://host:port) nor a gossip address (host:port or [IPv6]:port)`,
    );
  }
  return { kind: "gossip", host: (match[1] as string).replace(/^\[|\]$/g, ""), port };
}

/** `host:port`, `[ip6]:port`. */
export const readHostPort = (text: string): { readonly host: string; readonly port: number } => {
  const neighbor = readNeighbor(text);
  if (neighbor.kind !== "gossip") throw new Error("expected host:port");
  return { host: neighbor.host, port: neighbor.port };
};

export function hostOfNeighbor(address: NeighborAddress): string {
  return address.kind === "url" ? hostIn(address.url) : address.host;
}
