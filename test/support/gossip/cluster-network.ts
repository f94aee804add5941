import { CaskError, hasCode } from "../../../src/core/errors.ts";
import { silentLogger } from "../../../src/core/log.ts";
import { Cluster } from "../../../src/dht/cluster/cluster.ts";
import { GossipMembers } from "../../../src/dht/cluster/gossip-members.ts";
import { Heartbeat } from "../../../src/dht/cluster/heartbeat.ts";
import { Join } from "../../../src/dht/cluster/join.ts";
import type { KnownMember } from "../../../src/dht/cluster/membership.ts";
import { encodeMetadata } from "../../../src/dht/cluster/metadata.ts";
import type { NeighborAddress } from "../../../src/dht/cluster/neighbor-address.ts";
import { Gossip } from "../../../src/dht/gossip/gossip.ts";
import type { Encryption } from "../../../src/dht/gossip/wire/encryption-mode.ts";
import { addrOf, formatEndpoint } from "../../../src/dht/gossip/wire/endpoint.ts";
import { UuidConflict } from "../../../src/dht/peer/node-client.ts";
import { type NodeInfo, parseNodeInfo } from "../../../src/dht/peer/protocol.ts";
import { CONFLICT_READ_ONLY_MS } from "../../../src/dht/replica/write-state.ts";
import { FakePeer } from "../fakes/fake-peer.ts";
import { ManualClock } from "../fakes/manual-clock.ts";
import { SeededRandom } from "../fakes/seeded-random.ts";
import { IDLE, unwired } from "../fakes/unwired.ts";
import { MemoryNetwork } from "./memory-transport.ts";

const STEP_MS = 50;
const SECRET = "the cluster's secret";

export interface NodeOptions {
  readonly uuid: string;
  /** Default: `http://<uuid>`. */
  readonly url?: string;
  /** Base URLs, or gossip addresses of existing nodes. */
  readonly seeds?: readonly string[];
  readonly store?: string;
  readonly known?: readonly KnownMember[];
  readonly hasData?: boolean;
  /** As saved with `known`. */
  readonly haveData?: boolean;
  readonly replication?: number;
  readonly secret?: string;
  /** Accepted in addition to `secret`. */
  readonly oldSecret?: string;
  readonly encryption?: Encryption;
}

interface Outside {
  /** What the node has stored on disk. */
  saved: readonly KnownMember[];
  haveData: boolean;
  incomplete: boolean;
  writeable: boolean;
  conflictUntilMs: number;
}

/** The cluster code of a node, and what it reported to its callers. */
export interface NetworkNode extends Outside {
  readonly url: string;
  readonly gossipAddress: string;
  readonly cluster: Cluster;
  readonly heartbeat: Heartbeat;
  readonly gossip: Gossip;
  readonly join: Join;
  /** Errors that would have ended this process. */
  readonly refusals: CaskError[];
}

/**
 * The gossip and cluster code of many nodes in one process, with a network that can be partitioned
 * and a manual clock.
 */
export class ClusterNetwork {
  /** Of the nodes that start next. */
  version = "0.11.0";
  readonly clock = new ManualClock();
  readonly gossip = new MemoryNetwork();
  readonly signal = new AbortController().signal;
  /** All HTTP requests, including lost ones, as `from > to`. */
  readonly requests: string[] = [];
  private readonly random: SeededRandom;
  private readonly listening = new Map<string, NetworkNode>();
  private readonly made: NetworkNode[] = [];
  private httpConnected: (from: string, to: string) => boolean = () => true;

  constructor(seed = 1) {
    this.random = new SeededRandom(seed);
  }

  /** Starts a node. It replaces an earlier node with the same URL. */
  async node(options: NodeOptions): Promise<NetworkNode> {
    const { uuid, url = `http://${uuid}`, secret = SECRET, encryption = "true" } = options;
    const { transport, endpoint } = this.gossip.transport();
    const gossipAddress = formatEndpoint(endpoint);
    const outside: Outside = { saved: [], haveData: false, incomplete: false, writeable: true, conflictUntilMs: 0 };
    const cluster = this.cluster(options, url, gossipAddress, outside);
    const refusals: CaskError[] = [];
    const log = silentLogger();
    const heartbeat = new Heartbeat({
      ...IDLE.heartbeat,
      cluster,
      client: { exchange: (to, own) => this.exchange(url, to, own) },
      identity: {
        markIncomplete: async () => {
          outside.incomplete = true;
        },
      },
      onRefused: (error) => refusals.push(error),
      onConflict: () => {
        outside.conflictUntilMs = this.clock.nowMs() + CONFLICT_READ_ONLY_MS;
      },
      log,
    });
    const secretInClear = encryption === "true" ? undefined : secret;
    const metadata = () => encodeMetadata(cluster.nodeInfo(), secretInClear);
    const gossip = new Gossip({
      name: uuid,
      transport,
      endpoint,
      profile: "local",
      encryption,
      secrets: options.oldSecret === undefined ? [secret] : [secret, options.oldSecret],
      metadata,
      clock: this.clock,
      random: this.random,
      log,
    });
    const gossipMembers = new GossipMembers({
      cluster,
      heartbeat,
      gossip,
      metadata,
      secretInClear,
      wantsSecretInClear: encryption === "false",
      clock: this.clock,
      log,
    });
    const seeds = (options.seeds ?? []).map(addressOf);
    const join = new Join({
      seeds,
      cluster,
      heartbeat,
      gossip,
      gossipMembers,
      resolve: async (host) => [addrOf(host) ?? []].flat(),
      betterEndpoint: async () => null,
      clock: this.clock,
      log,
    });
    const node: NetworkNode = Object.assign(outside, {
      url,
      gossipAddress,
      cluster,
      heartbeat,
      gossip,
      join,
      refusals,
    });
    gossip.start((event) => gossipMembers.onEvent(event));
    this.made.push(node);
    this.listening.set(url, node);
    return node;
  }

  /** Kills the process, so that nothing listens at its addresses. */
  async kill(node: NetworkNode): Promise<void> {
    if (this.listening.get(node.url) === node) this.listening.delete(node.url);
    this.made.splice(this.made.indexOf(node), 1);
    await node.gossip.stop();
  }

  /**
   * Only nodes of the same group can reach each other, by gossip and HTTP. Without groups, all can.
   */
  partition(...groups: ReadonlyArray<readonly NetworkNode[]>): void {
    const groupOf = (address: string) =>
      groups.findIndex((group) => group.some((node) => node.url === address || node.gossipAddress === address));
    const same = (from: string, to: string) => groups.length === 0 || groupOf(from) === groupOf(to);
    this.gossip.connected = same;
    this.httpConnected = same;
  }

  /** Advances the time. Nodes contact their seeds meanwhile. */
  async pass(ms: number): Promise<void> {
    for (let at = 0; at < ms; at += STEP_MS) {
      await this.clock.advance(STEP_MS);
      if (at % 500 === 0) for (const node of [...this.made]) void node.join.step(this.signal);
      await this.clock.advance(0);
    }
  }

  /**
   * Advances the time until the condition holds, and returns how long it took. Rejects after
   * `withinMs`.
   */
  async until(what: string, withinMs: number, condition: () => boolean): Promise<number> {
    for (let at = 0; at <= withinMs; at += STEP_MS) {
      if (condition()) return at;
      await this.pass(STEP_MS);
    }
    throw new Error(`not within ${withinMs} ms: ${what}`);
  }

  async stop(): Promise<void> {
    await Promise.all(this.made.map((node) => Promise.all([node.cluster.stop(), node.gossip.stop()])));
  }

  private cluster(options: NodeOptions, url: string, gossipAddress: string, outside: Outside): Cluster {
    const { uuid, seeds = [], store = `store-of-${uuid}`, known = [], replication } = options;
    return new Cluster({
      ...unwired().cluster,
      self: {
        uuid,
        base_url: url,
        store,
        version: this.version,
        start_nonce: `${this.clock.wallMs()}${gossipAddress}`.slice(-20),
        started_ms: this.clock.wallMs(),
        points: 16,
        zone: "",
        gossip_address: gossipAddress,
      },
      state: () => ({
        writeable: outside.writeable && this.clock.nowMs() >= outside.conflictUntilMs,
        incomplete: outside.incomplete,
        draining: false,
        free_bytes: null,
      }),
      hasData: () => options.hasData ?? false,
      seeds,
      settings: { replication, maxReplication: undefined },
      hasNeighbors: seeds.length > 0,
      ownPeer: new FakePeer(uuid),
      known: { members: known, forgotten: [], leastReplicas: null, haveData: options.haveData ?? false },
      isNew: true,
      save: async ({ members, haveData = false }) => {
        outside.haveData = haveData;
        outside.saved = members;
      },
      repairGraceMs: 600_000,
      makePeer: ({ uuid, base_url }) => new FakePeer(uuid, base_url),
      clock: this.clock,
      log: silentLogger(),
    });
  }

  /** If true, HTTP requests arrive but their responses are lost. */
  losesAnswers = false;

  /** Encodes and decodes the node info as over HTTP. A conflict is a 409 response. */
  private async exchange(from: string, to: string, own: NodeInfo): Promise<NodeInfo> {
    this.requests.push(`${from} > ${to}`);
    const target = this.listening.get(to);
    if (!target || !this.httpConnected(from, to)) throw new CaskError("PEER_FAILED", `cannot reach ${to}`);
    try {
      const answer = copy(await target.heartbeat.receive(copy(own)));
      if (this.losesAnswers) throw new CaskError("PEER_FAILED", "the connection broke");
      return answer;
    } catch (error) {
      if (!hasCode(error, "UUID_IN_USE")) throw error;
      const holder = target.cluster.uuid === own.uuid ? copy(target.cluster.nodeInfo()) : null;
      throw new UuidConflict(error.message, holder);
    }
  }
}

function addressOf(text: string): NeighborAddress {
  if (text.includes("://")) return { kind: "url", url: text };
  const [host, port] = text.split(":") as [string, string];
  return { kind: "gossip", host, port: Number(port) };
}

function copy(nodeInfo: NodeInfo): NodeInfo {
  return parseNodeInfo(JSON.parse(JSON.stringify(nodeInfo)) as Record<string, unknown>);
}

/** Returns the state of each other node as this one sees it, by UUID. */
export function statesSeenBy(node: NetworkNode): Record<string, string> {
  return Object.fromEntries(node.cluster.members().map(({ nodeInfo, state }) => [nodeInfo.uuid, state]));
}
