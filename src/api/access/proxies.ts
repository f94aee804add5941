import type { IncomingHttpHeaders } from "node:http";
import { isIP } from "node:net";
import type { Logger } from "../../core/log.ts";
import { inNetworks } from "../../core/networks.ts";

/** Each of these headers reveals a proxy, even if it does not name the client. */
const FORWARDING_HEADER = /^(x-forwarded-.+|x-real-ip|forwarded|via)$/;

const SINGLE_ADDRESS = /^[^/]+$|^[\d.]+\/32$|\/128$/;

/** Any client can send a forwarding header, and must not be able to fill the log with it. */
const WARNED_PEERS_MAX_COUNT = 100;

/** Finds the address of a client behind reverse proxies, for the policy condition `aws:SourceIp`. */
export class Proxies {
  private readonly isTrusted: (address: string) => boolean;
  /** A single trusted address is certainly a proxy. A trusted network may also have clients that connect directly. */
  private readonly isListedSingly: (address: string) => boolean;
  private readonly log: Logger;
  private readonly warnedPeers = new Set<string>();

  /** `trusted` is CASK_TRUSTED_PROXIES. */
  constructor(trusted: readonly string[], log: Logger) {
    this.isTrusted = inNetworks(trusted);
    this.isListedSingly = inNetworks(trusted.filter((entry) => SINGLE_ADDRESS.test(entry)));
    this.log = log;
  }

  /**
   * Returns undefined if the address is unknown. A proxy's own address is no substitute: proxies are usually in the
   * internal network, so every outsider would count as an insider.
   */
  clientAddress(peer: string, headers: IncomingHttpHeaders): string | undefined {
    if (!isIP(peer)) return undefined;
    const isForwarded = Object.keys(headers).some((name) => FORWARDING_HEADER.test(name));
    if (!isForwarded && !this.isListedSingly(peer)) return peer;
    if (this.isTrusted(peer)) return this.forwardedAddress(peer, headers);
    this.warnOnce(peer, "If that is your proxy, add it to CASK_TRUSTED_PROXIES, and have it set X-Forwarded-For");
    return undefined;
  }

  /** Each proxy appends the address that it saw, and a client can forge the entries before that. */
  private forwardedAddress(proxy: string, headers: IncomingHttpHeaders): string | undefined {
    const header = headers["x-forwarded-for"] ?? headers["x-real-ip"] ?? "";
    const hops = String(header)
      .split(",")
      .map((hop) => hop.trim());
    const address = hops.findLast((hop) => !this.isTrusted(hop)) ?? hops[0];
    if (address && isIP(address)) return address;
    this.warnOnce(proxy, "That address is in CASK_TRUSTED_PROXIES, so it must name the client in X-Forwarded-For");
    return undefined;
  }

  private warnOnce(peer: string, advice: string): void {
    if (this.warnedPeers.has(peer) || this.warnedPeers.size >= WARNED_PEERS_MAX_COUNT) return;
    this.warnedPeers.add(peer);
    const effect = "so no Allow with aws:SourceIp matches, and every such Deny does";
    this.log.warn({}, `the client address of a request through ${peer} is unknown, ${effect}. ${advice}`);
  }
}
