import type { StepResult } from "../../core/async/worker.ts";
import { CaskError, hasCode } from "../../core/errors.ts";
import type { Services } from "../../core/services.ts";
import type { Gossip } from "../gossip/gossip.ts";
import { addrOf, formatEndpoint } from "../gossip/wire/endpoint.ts";
import { tlsAdvice } from "../peer/node-client.ts";
import { Unproven } from "../peer/proof.ts";
import type { NodeInfo } from "../peer/protocol.ts";
import type { Cluster } from "./cluster.ts";
import { isFormerAddress } from "./former-addresses.ts";
import type { GossipMembers } from "./gossip-members.ts";
import type { Heartbeat } from "./heartbeat.ts";
import type { Member } from "./membership.ts";
import { type NeighborAddress, readHostPort } from "./neighbor-address.ts";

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
  isSelf: boolean;
  failures: number;
  retryAtMs: number;
  toldOfCertificate: boolean;
}

export interface JoinOptions extends Services {
  readonly seeds: readonly NeighborAddress[];
  readonly cluster: Pick<Cluster, "members" | "noteMeeting" | "noteNoNeighbors">;
  readonly heartbeat: Pick<Heartbeat, "meet">;
  readonly gossip: Pick<Gossip, "join" | "own" | "members">;
  readonly gossipMembers: Pick<GossipMembers, "introduced" | "announce">;
  /** How far this node's gossip port is from that of its base URL. If it is undefined, no port is guessed. */
  readonly gossipPortOffset?: number | undefined;
  readonly resolve: (host: string) => Promise<readonly Uint8Array[]>;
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

  constructor(options: JoinOptions) {
    this.options = options;
    this.startedMs = options.clock.nowMs();
    const untried = { endpoint: undefined, isSelf: false, failures: 0, retryAtMs: 0, toldOfCertificate: false };
    this.seeds = options.seeds.map((address) => ({ address, ...untried }));
  }

  async step(signal: AbortSignal): Promise<StepResult> {
    const { clock } = this.options;
    const due = this.seeds.filter((seed) => seed.retryAtMs <= clock.nowMs() && this.isMissing(seed));
    await Promise.all([...due.map((seed) => this.try(seed, signal)), this.tryLost(signal)]);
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

  private isMissing(seed: Seed): boolean {
    if (seed.isSelf) return false;
    if (seed.endpoint === undefined) return true;
    const { gossip, cluster } = this.options;
    const { address } = seed;
    const isAlive =
      address.kind === "url" &&
      cluster.members().some(({ nodeInfo, state }) => state === "alive" && nodeInfo.base_url === address.url);
    return (
      !isAlive && !gossip.members().some((m) => m.state === "alive" && formatEndpoint(m.endpoint) === seed.endpoint)
    );
  }

  private async try(seed: Seed, signal: AbortSignal): Promise<void> {
    const { clock, log } = this.options;
    try {
      const { endpoint, hasOwn } = await this.meet(seed.address, signal);
      // The name may resolve to other nodes later.
      seed.isSelf = endpoint === null && !isName(seed.address);
      seed.endpoint = endpoint ?? undefined;
      seed.failures = 0;
      seed.retryAtMs = clock.nowMs() + (hasOwn ? SEED_RETRY_MAX_MS : SEED_RETRY_MS);
    } catch (error) {
      if (signal.aborted) return;
      seed.failures++;
      seed.retryAtMs = clock.nowMs() + Math.min(SEED_RETRY_MAX_MS, SEED_RETRY_MS * 2 ** Math.min(seed.failures, 10));
      const isCertificate = error instanceof CaskError && tlsAdvice(error.cause) !== "";
      const loud = seed.failures === 5 || hasCode(error, "FORBIDDEN") || (isCertificate && !seed.toldOfCertificate);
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
    const { cluster, gossipMembers } = this.options;
    const met = await (address.kind === "url" ? this.meetAt(address.url, signal) : this.exchange(address, signal));
    await gossipMembers.introduced();
    if (met.endpoint !== null) {
      cluster.noteMeeting();
      gossipMembers.announce();
    }
    return met;
  }

  private async meetAt(url: string, signal?: AbortSignal): Promise<Met> {
    let answer: NodeInfo | null;
    try {
      answer = await this.options.heartbeat.meet(url, signal);
    } catch (error) {
      const met = isFromOlderNode(error) ? await this.meetAtGuessedPort(url, signal) : null;
      if (!met) throw error;
      return met;
    }
    return answer === null ? { endpoint: null, hasOwn: true } : this.exchange(gossipAddressOf(answer), signal);
  }

  /**
   * A node up to version 0.10 can prove the secret only by gossip, and names its gossip port only to those who send the
   * secret first. But its ports are usually as far apart as this node's. Returns null if no other node is there.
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
  return address.kind === "gossip" && addrOf(address.host) === null;
}

export function nameOf(address: NeighborAddress): string {
  return address.kind === "url" ? address.url : `${address.host}:${address.port}`;
}

export function portOf(url: string): number {
  const { port, protocol } = new URL(url);
  return Number(port) || (protocol === "https:" ? 443 : 80);
}

function isFromOlderNode(error: unknown): boolean {
  return error instanceof CaskError && error.cause instanceof Unproven && error.cause.kind === "olderNode";
}

function gossipAddressOf({ base_url: url, gossip_address: address }: NodeInfo): HostPort {
  try {
    return { kind: "gossip", ...readHostPort(address) };
  } catch (error) {
    const advice = "use that address (host:port) in place of its base URL";
    throw new CaskError("PEER_FAILED", `${url} does not report its gossip port: ${advice}`, error);
  }
}
