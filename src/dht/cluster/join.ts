import type { StepResult } from "../../core/async/worker.ts";
import { CaskError, hasCode } from "../../core/errors.ts";
import type { Services } from "../../core/services.ts";
import { hostIn, isLoopback } from "../../core/system/addresses.ts";
import type { Gossip } from "../gossip/gossip.ts";
import { addrOf, formatEndpoint, hostOf } from "../gossip/wire/endpoint.ts";
import type { Endpoint } from "../gossip/wire/messages.ts";
import { tlsAdvice } from "../peer/node-client.ts";
import type { NodeInfo } from "../peer/protocol.ts";
import type { Cluster } from "./cluster.ts";
import { isFormerAddress } from "./former-addresses.ts";
import type { GossipMembers } from "./gossip-members.ts";
import type { Heartbeat } from "./heartbeat.ts";
import type { Member } from "./membership.ts";
import { hostOfNeighbor, type NeighborAddress, readHostPort } from "./neighbor-address.ts";

/** Addresses that the name of one neighbor may resolve to. */
const SEED_ADDRESSES_MAX_COUNT = 64;

/** The interval between attempts to reach a neighbor. It doubles up to SEED_RETRY_MAX_MS. */
export const SEED_RETRY_MS = 500;
export const SEED_RETRY_MAX_MS = 10_000;

/** Running members reach a node within this time after its start. */
export const FOUND_WITHIN_MS = SEED_RETRY_MAX_MS + 2_000;

interface Seed {
  readonly address: NeighborAddress;
  /** The gossip address where it was last reached. */
  endpoint: string | undefined;
  /** It is this node's own address. An address that has merely led to this node may lead to another one next time. */
  isSelf: boolean;
  failures: number;
  retryAtMs: number;
  /** When to look for further nodes at its name. */
  searchAtMs: number;
  toldOfCertificate: boolean;
  toldOfSelf: boolean;
}

export interface JoinOptions extends Services {
  readonly seeds: readonly NeighborAddress[];
  readonly cluster: Pick<Cluster, "baseUrl" | "gossipAddress" | "members" | "noteMeeting" | "noteNoNeighbors">;
  readonly heartbeat: Pick<Heartbeat, "meet">;
  readonly gossip: Pick<Gossip, "join" | "own" | "members" | "moveTo">;
  readonly gossipMembers: Pick<GossipMembers, "introduced" | "announce">;
  /** How far this node's gossip port is from that of its base URL. If it is undefined, no port is guessed. */
  readonly gossipPortOffset?: number | undefined;
  readonly resolve: (host: string) => Promise<readonly Uint8Array[]>;
  /** Returns the gossip address that this node should announce instead, or null. */
  readonly betterEndpoint: (announced: Endpoint) => Promise<Endpoint | null>;
}

/** Former members tried in one step. They lead back to the cluster after a long partition. */
const LOST_CONCURRENCY = 4;

/** Joins the configured neighbors, and keeps trying those that are not members yet. */
export class Join {
  private readonly options: JoinOptions;
  private readonly seeds: Seed[];
  private readonly startedMs: number;
  /** True after the first attempt to join. Nodes without neighbors are not ready before it. */
  hasTried = false;
  private lostTurn = 0;
  private lostAtMs = 0;
  private ownNameAtMs = 0;

  constructor(options: JoinOptions) {
    this.options = options;
    this.startedMs = options.clock.nowMs();
    this.seeds = options.seeds.map((address) => ({
      address,
      endpoint: undefined,
      isSelf: false,
      failures: 0,
      retryAtMs: 0,
      searchAtMs: 0,
      toldOfCertificate: false,
      toldOfSelf: false,
    }));
  }

  async step(signal: AbortSignal): Promise<StepResult> {
    const { clock } = this.options;
    const visits = this.seeds.map((seed) => this.visit(seed, signal));
    await Promise.all([...visits, this.tryLost(signal), this.followOwnName()]);
    const isAlone = this.seeds.length > 0 && this.seeds.every((seed) => seed.isSelf);
    if (isAlone) await this.options.cluster.noteNoNeighbors(clock.nowMs() - this.startedMs >= FOUND_WITHIN_MS);
    this.hasTried = true;
    return { afterMs: SEED_RETRY_MS };
  }

  /** Joins the cluster of a node given by an operator. Rejects with the reason if that fails. */
  async joinNow(address: NeighborAddress, signal?: AbortSignal): Promise<void> {
    const { endpoint } = await this.meet(address, signal);
    if (endpoint === null) throw new CaskError("BAD_REQUEST", "that is this node");
  }

  private async visit(seed: Seed, signal: AbortSignal): Promise<void> {
    const { clock } = this.options;
    if (seed.retryAtMs <= clock.nowMs() && this.isMissing(seed)) await this.try(seed, signal);
    if (seed.searchAtMs > clock.nowMs() || !this.mayHaveMoreNodes(seed)) return;
    seed.searchAtMs = clock.nowMs() + SEED_RETRY_MAX_MS;
    await this.search(seed, signal);
  }

  private isMissing(seed: Seed): boolean {
    if (seed.isSelf) return false;
    if (seed.endpoint === undefined) return true;
    return (
      !this.isUrlOfLiveMember(seed) && !this.liveEndpoints().some((each) => formatEndpoint(each) === seed.endpoint)
    );
  }

  private isUrlOfLiveMember({ address }: Seed): boolean {
    const live = this.options.cluster.members().filter(({ state }) => state === "alive");
    return address.kind === "url" && live.some(({ nodeInfo }) => nodeInfo.base_url === address.url);
  }

  /** Includes that of this node. */
  private liveEndpoints(): Endpoint[] {
    return this.options.gossip.members().flatMap(({ state, endpoint }) => (state === "alive" ? [endpoint] : []));
  }

  /** Whether a seed may stand for nodes that `try` does not contact. */
  private mayHaveMoreNodes(seed: Seed): boolean {
    const { address } = seed;
    if (!isName(address) || this.isUrlOfLiveMember(seed)) return false;
    return address.kind === "url" || !this.isMissing(seed);
  }

  /**
   * Contacts each address of a seed's name at which no member is. A URL leads to only one of its nodes, often to this
   * one, and the name may get more addresses at any time. Without this, its nodes could form several clusters.
   */
  private async search(seed: Seed, signal: AbortSignal): Promise<void> {
    const { resolve, log } = this.options;
    const { address } = seed;
    const all = await resolve(hostOfNeighbor(address)).catch(() => []);
    const isOnlyTried = all.length === 1 && (seed.isSelf || this.isMissing(seed));
    if (isOnlyTried) return;
    const known = this.liveEndpoints().filter(({ port }) => address.kind === "url" || port === address.port);
    const knownHosts = new Set(known.map(({ addr }) => hostOf(addr)));
    const unknown = all.slice(0, SEED_ADDRESSES_MAX_COUNT).filter((addr) => !knownHosts.has(hostOf(addr)));
    const tries = unknown.map(async (addr) => {
      try {
        const { endpoint } = await this.noted(await this.meetOneOf(address, addr, signal));
        if (endpoint === null) return;
        seed.isSelf = false;
        seed.endpoint ??= endpoint;
      } catch (error) {
        log.debug({ err: error }, `cannot reach neighbor ${nameOf(address)} at ${hostOf(addr)}`);
      }
    });
    await Promise.all(tries);
  }

  /** Meets the node at one of the addresses of a name. */
  private async meetOneOf(address: NeighborAddress, addr: Uint8Array, signal: AbortSignal): Promise<Met> {
    if (address.kind === "gossip") return this.exchange({ ...address, host: hostOf(addr) }, signal);
    const { protocol } = new URL(address.url);
    const url = `${protocol}//${formatEndpoint({ addr, port: portOf(address.url) })}`;
    // A certificate is usually valid for the name, and not for its addresses.
    const byGossip = protocol === "https:" ? await this.meetAtGuessedPort(url, signal) : null;
    return byGossip ?? this.meetAt(url, signal);
  }

  private async followOwnName(): Promise<void> {
    const { cluster, gossip, betterEndpoint, clock, log } = this.options;
    if (clock.nowMs() < this.ownNameAtMs) return;
    this.ownNameAtMs = clock.nowMs() + SEED_RETRY_MAX_MS / 2;
    const better = await betterEndpoint(gossip.own().endpoint);
    if (!better) return;
    log.info({}, `the name of this node has a new address, so gossip moves to ${formatEndpoint(better)}`);
    cluster.gossipAddress = formatEndpoint(better);
    gossip.moveTo(better);
    for (const seed of this.seeds) seed.isSelf = false; // the former address may be another node's
  }

  /** For an address that has led to this node: whether it can lead to no other. */
  private isOwnAddress(address: NeighborAddress): boolean {
    const { cluster, gossip } = this.options;
    if (address.kind === "url" && address.url === cluster.baseUrl) return true;
    const host = hostOfNeighbor(address);
    const addr = addrOf(host);
    return isLoopback(host) || (addr !== null && hostOf(addr) === hostOf(gossip.own().endpoint.addr));
  }

  private tellOfSelf(seed: Seed): void {
    const { cluster, clock, log } = this.options;
    if (seed.toldOfSelf || cluster.members().length > 0 || clock.nowMs() < this.startedMs + FOUND_WITHIN_MS) return;
    seed.toldOfSelf = true;
    const advice = "If it is meant to run alone, unset CASK_NEIGHBORS";
    log.warn({}, `neighbor ${nameOf(seed.address)} leads only to this node, which waits for others there. ${advice}`);
  }

  private async try(seed: Seed, signal: AbortSignal): Promise<void> {
    const { clock, log } = this.options;
    try {
      const { endpoint, hasOwn } = await this.meet(seed.address, signal);
      seed.isSelf = endpoint === null && this.isOwnAddress(seed.address);
      seed.endpoint = endpoint ?? undefined;
      seed.failures = 0;
      seed.retryAtMs = clock.nowMs() + (hasOwn ? SEED_RETRY_MAX_MS : SEED_RETRY_MS);
      if (endpoint === null && !seed.isSelf) this.tellOfSelf(seed);
    } catch (error) {
      if (signal.aborted) return;
      seed.failures++;
      seed.retryAtMs = clock.nowMs() + Math.min(SEED_RETRY_MAX_MS, SEED_RETRY_MS * 2 ** Math.min(seed.failures, 10));
      const isCertificate = error instanceof CaskError && tlsAdvice(error.cause) !== "";
      const isMistake = hasCode(error, "FORBIDDEN") || hasCode(error, "BAD_CONFIG");
      const loud = seed.failures === 5 || isMistake || (isCertificate && !seed.toldOfCertificate);
      seed.toldOfCertificate ||= isCertificate;
      log[loud ? "warn" : "debug"]({ err: error }, `cannot reach neighbor ${nameOf(seed.address)}, will try again`);
    }
  }

  private async tryLost(signal: AbortSignal): Promise<void> {
    const { cluster, clock, log } = this.options;
    if (clock.nowMs() < this.lostAtMs) return;
    this.lostAtMs = clock.nowMs() + SEED_RETRY_MAX_MS / 2;
    const dead = cluster
      .members()
      .filter(({ state, nodeInfo }) => state === "dead" && !isFormerAddress(nodeInfo.base_url));
    const tries = Array.from({ length: Math.min(LOST_CONCURRENCY, dead.length) }, () => {
      const { base_url: url } = (dead[this.lostTurn++ % dead.length] as Member).nodeInfo;
      return this.meet({ kind: "url", url }, signal).catch((error: unknown) =>
        log.debug({ err: error }, `cannot reach former member ${url}`),
      );
    });
    await Promise.all(tries);
  }

  private async meet(address: NeighborAddress, signal?: AbortSignal): Promise<Met> {
    return this.noted(
      await (address.kind === "url" ? this.meetAt(address.url, signal) : this.exchange(address, signal)),
    );
  }

  private async noted(met: Met): Promise<Met> {
    const { cluster, gossipMembers } = this.options;
    await gossipMembers.introduced();
    if (met.endpoint !== null) {
      cluster.noteMeeting();
      gossipMembers.announce();
    }
    return met;
  }

  private async meetAt(url: string, signal?: AbortSignal): Promise<Met> {
    const answer = await this.options.heartbeat.meet(url, signal);
    if (answer === null) return { endpoint: null, hasOwn: true };
    const address = gossipAddressOf(answer);
    if (isLoopback(address.host)) await this.assertOnThisMachine(url, address);
    const met = await this.exchange(address, signal);
    if (met.endpoint !== null) return met;
    throw new CaskError("PEER_FAILED", `${url} announces the gossip address of this node, ${answer.gossip_address}`);
  }

  /** For a node that announces a loopback address. From another machine, that would lead to this node itself. */
  private async assertOnThisMachine(url: string, announced: HostPort): Promise<void> {
    const { gossip, resolve } = this.options;
    const ownHost = hostOf(gossip.own().endpoint.addr);
    if (isLoopback(ownHost)) return;
    const hosts = (await resolve(hostIn(url))).map(hostOf);
    if (hosts.some((host) => host === ownHost || isLoopback(host))) return;
    const advice = "On that machine, correct CASK_BASE_URL or /etc/hosts, or set CASK_GOSSIP_ADVERTISE";
    throw new CaskError(
      "BAD_CONFIG",
      `${url} announces ${announced.host}, which other machines can't reach. ${advice}`,
    );
  }

  /**
   * For a node that can't be asked for its gossip port: its certificate lacks the address. Its ports are usually as far
   * apart as this node's. Returns null if no other node is there.
   */
  private async meetAtGuessedPort(url: string, signal?: AbortSignal): Promise<Met | null> {
    const { gossipPortOffset } = this.options;
    if (gossipPortOffset === undefined) return null;
    try {
      const guessed = readHostPort(`${new URL(url).hostname}:${portOf(url) + gossipPortOffset}`);
      const met = await this.exchange({ kind: "gossip", ...guessed }, signal);
      return met.endpoint === null ? null : met;
    } catch (_wrongGuess) {
      return null;
    }
  }

  /** Contacts all addresses of the host, because its name may stand for several nodes. */
  private async exchange({ host, port }: HostPort, signal?: AbortSignal): Promise<Met> {
    const { gossip, resolve } = this.options;
    const own = formatEndpoint(gossip.own().endpoint);
    const all = (await resolve(host)).slice(0, SEED_ADDRESSES_MAX_COUNT).map((addr) => ({ addr, port }));
    const others = all.filter((endpoint) => formatEndpoint(endpoint) !== own);
    const hasOwn = others.length < all.length;
    if (hasOwn && others.length === 0) return { endpoint: null, hasOwn };
    const results = await Promise.allSettled(others.map((endpoint) => gossip.join(endpoint, signal)));
    const answered = others.find((_, i) => results[i]?.status === "fulfilled");
    if (answered) return { endpoint: formatEndpoint(answered), hasOwn };
    const failure = results.find((result) => result.status === "rejected");
    throw failure?.reason ?? new CaskError("PEER_FAILED", `${host} has no address`);
  }
}

/** `endpoint`: the address of a node that responded, or null if there is only this node. */
interface Met {
  readonly endpoint: string | null;
  /** The address also stands for this node. */
  readonly hasOwn: boolean;
}

type HostPort = Extract<NeighborAddress, { kind: "gossip" }>;

function isName(address: NeighborAddress): boolean {
  const host = hostOfNeighbor(address);
  return addrOf(host) === null && !isLoopback(host);
}

export function nameOf(address: NeighborAddress): string {
  return address.kind === "url" ? address.url : `${address.host}:${address.port}`;
}

export function portOf(url: string): number {
  const { port, protocol } = new URL(url);
  return Number(port) || (protocol === "https:" ? 443 : 80);
}

function gossipAddressOf({ base_url: url, gossip_address: address }: NodeInfo): HostPort {
  try {
    return { kind: "gossip", ...readHostPort(address) };
  } catch (error) {
    const advice = "use that address (host:port) in place of its base URL";
    throw new CaskError("PEER_FAILED", `${url} does not report its gossip port: ${advice}`, error);
  }
}
