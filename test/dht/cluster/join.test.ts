import { CaskError } from "../../../src/core/errors.ts";
import { type Logger, silentLogger } from "../../../src/core/log.ts";
import { Join } from "../../../src/dht/cluster/join.ts";
import type { Member, MemberState } from "../../../src/dht/cluster/membership.ts";
import { readHostPort, readNeighbors } from "../../../src/dht/cluster/neighbor-address.ts";
import type { GossipMember } from "../../../src/dht/gossip/swim/types.ts";
import { addrOf, formatEndpoint } from "../../../src/dht/gossip/wire/endpoint.ts";
import { type Endpoint, VSN } from "../../../src/dht/gossip/wire/messages.ts";
import type { NodeInfo } from "../../../src/dht/peer/protocol.ts";
import { ManualClock } from "../../support/fakes/manual-clock.ts";
import { isPending, spyLog, stub } from "../../support/fakes/stub.ts";
import { ClusterNetwork, statesSeenBy } from "../../support/gossip/cluster-network.ts";
import { nodeInfoOf } from "../../support/gossip/node-infos.ts";

const SEED_RETRY_MAX_MS = 10_000;
const SEED_RETRY_MS = 500;
const signal = new AbortController().signal;
const OWN = "10.0.0.9:7946";
const down = new CaskError("PEER_FAILED", "cannot reach it");

type Meet = (url: string) => NodeInfo | null | CaskError;

function memberAt(endpoint: string, state: GossipMember["state"] = "alive"): GossipMember {
  const [ip, port] = endpoint.split(":") as [string, string];
  const at: Endpoint = { addr: addrOf(ip) as Uint8Array, port: Number(port) };
  return { name: endpoint, endpoint: at, meta: VSN, vsn: VSN, incarnation: 1, state, stateSinceMs: 0 };
}

/** Seeds whose nodes respond as `meet` says, with the times at which each of them was tried. */
function setUp(seeds: string, meet: Meet, addresses: Record<string, readonly string[]> = {}) {
  const clock = new ManualClock();
  const warnings: string[] = [];
  const members: Member[] = [];
  const gossipMembers: GossipMember[] = [memberAt(OWN)];
  const tried = new Map<string, number[]>();
  const note = (what: string) => void tried.set(what, [...(tried.get(what) ?? []), clock.nowMs()]);
  const met: string[] = [];
  const betterEndpoint = jest.fn(async (): Promise<Endpoint | null> => null);
  const moveTo = jest.fn();
  const join = new Join({
    betterEndpoint,
    gossipPortOffset: 7946 - 8080,
    seeds: readNeighbors(seeds),
    cluster: {
      baseUrl: "http://a",
      gossipAddress: OWN,
      members: () => members,
      noteMeeting: () => void met.push("met"),
      noteNoNeighbors: async (hasWaited) => void met.push(hasWaited ? "alone for long" : "alone"),
    },
    heartbeat: {
      meet: async (url) => {
        note(url);
        const result = meet(url);
        if (result instanceof CaskError) throw result;
        return result;
      },
    },
    gossip: {
      join: async (to) => {
        note(formatEndpoint(to));
        const result = meet(formatEndpoint(to));
        if (result instanceof CaskError) throw result;
      },
      own: () => memberAt(OWN),
      members: () => gossipMembers,
      moveTo,
    },
    gossipMembers: { introduced: async () => undefined, announce: () => undefined },
    resolve: async (host) => (addresses[host] ?? [host]).flatMap((ip) => addrOf(ip) ?? []),
    clock,
    log: { ...silentLogger(), warn: (_fields, message) => void warnings.push(message) } as Logger,
  });
  const pass = async (ms: number) => {
    for (let at = 0; at < ms; at += SEED_RETRY_MS) {
      await join.step(signal);
      await clock.advance(SEED_RETRY_MS);
    }
  };
  const see = (uuid: string, base_url: string, state: MemberState) => {
    const nodeInfo = nodeInfoOf(uuid, { base_url });
    members.splice(0, members.length, { nodeInfo, state, stateSinceMs: 0, isMet: true, knownStore: "" });
  };
  return {
    join,
    pass,
    see,
    tried: (what: string) => tried.get(what) ?? [],
    warnings,
    met,
    gossipMembers,
    betterEndpoint,
    moveTo,
  };
}

test("reports whether former members were tried, which a node without neighbors waits for", async () => {
  const { join, see, tried } = setUp("", () => down);
  see("b", "http://b", "dead");
  expect(join.hasTried).toBe(false);
  await join.step(signal);
  expect(join.hasTried).toBe(true);
  expect(tried("http://b")).toEqual([0]);
});

const good = nodeInfoOf("b", { base_url: "http://b", gossip_address: "10.0.0.2:7946" });
const gaps = (times: readonly number[]) => times.slice(1).map((time, i) => time - (times[i] as number));

describe("an unresponsive seed", () => {
  test("is retried forever, first immediately and then with a limited delay", async () => {
    const { pass, tried } = setUp("http://b", () => down);
    const hourMs = 3_600_000;
    await pass(hourMs);
    const waits = gaps(tried("http://b"));
    expect(waits[0]).toBe(2 * SEED_RETRY_MS);
    expect(Math.max(...waits)).toBeLessThanOrEqual(SEED_RETRY_MAX_MS + SEED_RETRY_MS);
    expect(tried("http://b").length).toBeGreaterThan(hourMs / (SEED_RETRY_MAX_MS + SEED_RETRY_MS));
  });

  test("does not delay the other seeds", async () => {
    const { pass, tried } = setUp("http://b,10.0.0.3:1", (url) => (url === "http://b" ? down : good));
    await pass(SEED_RETRY_MS);
    expect(tried("http://b").length).toBe(1);
    expect(tried("10.0.0.3:1").length).toBe(1);
  });

  test("is logged once if it stays unreachable, but a wrong secret is logged each time", async () => {
    const { pass, warnings } = setUp("http://b", () => down);
    await pass(100_000);
    expect(warnings).toHaveLength(1);
    expect(warnings[0]).toContain("http://b");
    const refused = setUp("http://b", () => new CaskError("FORBIDDEN", "wrong secret"));
    await refused.pass(3_000);
    expect(refused.warnings.length).toBeGreaterThan(1);
  });

  test("whose node had joined and is now dead is retried until it is alive", async () => {
    const { pass, see, tried } = setUp("http://b", () => good);
    see("b", "http://b", "alive");
    await pass(100_000);
    expect(tried("http://b")).toHaveLength(1);
    see("b", "http://b", "dead");
    await pass(60_000);
    expect(tried("http://b").length).toBeGreaterThan(4);
    see("b", "http://b", "alive");
    const before = tried("http://b").length;
    await pass(60_000);
    expect(tried("http://b")).toHaveLength(before);
  });
});

describe("a gossip address as a seed", () => {
  test("is resolved for each attempt, and all its addresses are tried", async () => {
    const addresses = { "b.example": ["10.0.0.1", "10.0.0.2"] };
    const { pass, tried, met, gossipMembers } = setUp(
      "b.example:7946",
      (at) => (at === "10.0.0.2:7946" ? good : down),
      addresses,
    );
    await pass(SEED_RETRY_MS);
    expect(tried("10.0.0.1:7946").length).toBe(1);
    expect(tried("10.0.0.2:7946").length).toBe(1);
    expect(met.length).toBe(1);
    gossipMembers.push(memberAt("10.0.0.2:7946"));
    await pass(60_000);
    expect(tried("10.0.0.2:7946")).toHaveLength(1);
    gossipMembers.pop();
    addresses["b.example"] = ["10.0.0.2"];
    await pass(2_000);
    expect(tried("10.0.0.2:7946").length).toBeGreaterThan(1);
  });

  test("is not retried if it belongs to this node", async () => {
    const { pass, tried, met } = setUp(OWN, () => good);
    await pass(100_000);
    expect(tried(OWN)).toEqual([]);
    expect(met[0]).toBe("alone");
  });
});

describe("a host name that resolves to all nodes, such as a Kubernetes headless service,", () => {
  const own = "10.0.0.9";

  test("is contacted at every address except that of this node, even if that comes first", async () => {
    const addresses = { "nodes.example": [own, "10.0.0.1", "10.0.0.2", "10.0.0.3"] };
    const { pass, tried, met } = setUp("nodes.example:7946", (at) => (at === "10.0.0.2:7946" ? down : good), addresses);
    await pass(SEED_RETRY_MS);
    const times = ["10.0.0.1", "10.0.0.2", "10.0.0.3", own].map((ip) => tried(`${ip}:7946`).length);
    expect(times).toEqual([1, 1, 1, 0]);
    expect(met.length).toBe(1);
  });

  test("is resolved again if it only has the address of this node at first", async () => {
    const addresses = { "nodes.example": [own] };
    const { pass, tried } = setUp("nodes.example:7946", () => good, addresses);
    await pass(60_000);
    addresses["nodes.example"] = [own, "10.0.0.1"];
    await pass(SEED_RETRY_MAX_MS + SEED_RETRY_MS);
    expect(tried("10.0.0.1:7946").length).toBeGreaterThan(0);
    expect(tried(OWN)).toEqual([]);
  });
});

describe("a URL whose name stands for several nodes", () => {
  const STORE = "http://store:8080";
  const onlyAt = (url: string) => (at: string) => ([url, good.gossip_address].includes(at) ? good : null);

  test.each([STORE, "http://10.9.9.9:8080"])("does not make a node alone if %s leads only to itself", async (url) => {
    const { pass, tried, met, warnings } = setUp(url, () => null, { store: ["10.0.0.9"] });
    await pass(60_000);
    expect(met).toEqual([]);
    expect(tried(url)).toHaveLength(6);
    expect(warnings).toEqual([expect.stringContaining("leads only to this node")]);
  });

  test.each([
    [STORE, "http://10.0.0.2:8080"],
    ["http://a", "http://10.0.0.2:80"],
  ])("is tried at its other addresses if %s leads to this node", async (url, other) => {
    const both = ["10.0.0.9", "10.0.0.2"];
    const { pass, met } = setUp(url, onlyAt(other), { store: both, a: both });
    await pass(SEED_RETRY_MS);
    expect(met).toEqual(["met"]);
  });

  test("is tried by gossip with TLS, whose certificate has no addresses", async () => {
    const { pass, tried, met } = setUp("https://store:8080", () => null, { store: ["10.0.0.9", "10.0.0.2"] });
    await pass(SEED_RETRY_MS);
    expect(tried("10.0.0.2:7946")).toEqual([0]);
    expect(met).toEqual(["met"]);
  });

  test.each([
    [STORE, "http://10.0.0.3:8080"],
    ["store:7946", "10.0.0.3:7946"],
  ])("%s is tried at an address that it gets after this node has joined", async (seed, later) => {
    const addresses = { store: ["10.0.0.9", "10.0.0.2"] };
    const { pass, tried, gossipMembers } = setUp(seed, () => good, addresses);
    gossipMembers.push(memberAt(good.gossip_address));
    await pass(60_000);
    expect(tried("10.0.0.2:7946")).toHaveLength(1);
    addresses.store.push("10.0.0.3");
    await pass(SEED_RETRY_MAX_MS);
    expect(tried(later)).toHaveLength(1);
  });
});

test.each(["127.0.1.1:7946", OWN])(
  "a node on another machine that announces %s is not joined",
  async (gossip_address) => {
    const { pass, met, warnings } = setUp("http://b", () => ({ ...good, gossip_address }), { b: ["10.0.0.2"] });
    await pass(20_000);
    expect(met).toEqual([]);
    expect(warnings).not.toEqual([]);
  },
);

test("gossip follows the address of this node's name", async () => {
  const { pass, betterEndpoint, moveTo } = setUp("", () => down);
  await pass(60_000);
  const { endpoint } = memberAt("10.0.0.8:7946");
  betterEndpoint.mockResolvedValueOnce(endpoint);
  await pass(SEED_RETRY_MAX_MS);
  expect(moveTo.mock.calls).toEqual([[endpoint]]);
});

test("a seed that is this node is not retried", async () => {
  const { pass, tried } = setUp("http://a", () => null);
  await pass(100_000);
  expect(tried("http://a")).toHaveLength(1);
});

test("a seed that does not report its gossip port is logged with the reason and an alternative", async () => {
  const { join } = setUp("", () => nodeInfoOf("go", { base_url: "http://go" }));
  await expect(join.joinNow({ kind: "url", url: "http://go" })).rejects.toMatchObject({
    code: "PEER_FAILED",
    message: expect.stringContaining("host:port"),
  });
});

test("an abort during an attempt does not count as a failure of the seed", async () => {
  const controller = new AbortController();
  const { join, warnings } = setUp("http://b", () => {
    controller.abort();
    return down;
  });
  await join.step(controller.signal);
  expect(warnings).toEqual([]);
});

describe("joining by one address at the request of an operator", () => {
  test.each(["url", "gossip"])("joins that node and all members it knows by its %s address", async (kind) => {
    const network = new ClusterNetwork();
    const a = await network.node({ uuid: "a" });
    await network.node({ uuid: "b", seeds: ["http://a"] });
    const lone = await network.node({ uuid: "c" });
    await network.pass(3_000);
    expect(lone.cluster.members()).toEqual([]);
    const [host, port] = a.gossipAddress.split(":") as [string, string];
    await lone.join.joinNow(kind === "url" ? { kind, url: "http://a" } : { kind: "gossip", host, port: Number(port) });
    await network.pass(100);
    expect(statesSeenBy(lone)).toEqual({ a: "alive", b: "alive" });
    await network.stop();
  });

  test("returns BAD_REQUEST for the address of this node, and the failure of an unresponsive one", async () => {
    const { join } = setUp("", (url) => (url === "http://a" ? null : down));
    await expect(join.joinNow({ kind: "url", url: "http://a" })).rejects.toMatchObject({ code: "BAD_REQUEST" });
    await expect(join.joinNow({ kind: "url", url: "http://b" })).rejects.toBe(down);
  });
});

describe("after a network partition", () => {
  test("both halves rejoin within 30 s, whatever their seeds are", async () => {
    const network = new ClusterNetwork();
    const a = await network.node({ uuid: "a" });
    const nodes = [a];
    for (const uuid of ["b", "c", "d", "e"]) nodes.push(await network.node({ uuid, seeds: ["http://a"] }));
    const allAlive = (count: number) => () =>
      nodes.every((node) => Object.values(statesSeenBy(node)).filter((state) => state === "alive").length === count);
    await network.until("all nodes have joined", 5_000, allAlive(4));
    network.partition(nodes.slice(0, 2), nodes.slice(2));
    await network.pass(120_000);
    expect(statesSeenBy(a)).toEqual({ b: "alive", c: "dead", d: "dead", e: "dead" });
    network.partition();
    await network.until("all nodes are alive again", 30_000, allAlive(4));
    await network.stop();
  }, 60_000);

  test("halves that never knew each other join through their seeds", async () => {
    const network = new ClusterNetwork();
    const a = await network.node({ uuid: "a", seeds: ["http://b"] });
    const b = await network.node({ uuid: "b", seeds: ["http://a"] });
    network.partition([a], [b]);
    await network.pass(60_000);
    expect(a.cluster.joined).toBe(false);
    expect(b.cluster.joined).toBe(false);
    network.partition();
    await network.until("the nodes have joined", 15_000, () => a.cluster.joined && b.cluster.joined);
    expect([statesSeenBy(a), statesSeenBy(b)]).toEqual([{ b: "alive" }, { a: "alive" }]);
    await network.stop();
  }, 60_000);
});

test("a node whose only neighbor is its own base URL has none", async () => {
  const { pass, met } = setUp("http://a", () => null);
  await pass(SEED_RETRY_MAX_MS + 1_000);
  expect(new Set(met)).toEqual(new Set(["alone"]));
  await pass(2_000);
  expect(met.at(-1)).toBe("alone for long");
});

test("the pauses double up to 10 s, and begin again after a success", async () => {
  let count = 0;
  const { pass, tried, warnings } = setUp("10.0.0.1:1", () => (++count === 7 ? good : down));
  await pass(15_000);
  expect(warnings).toEqual([]);
  await pass(500);
  expect(warnings).toEqual(["cannot reach neighbor 10.0.0.1:1, will try again"]);
  await pass(22_000);
  expect(tried("10.0.0.1:1")).toEqual([0, 1_000, 3_000, 7_000, 15_000, 25_000, 35_000, 35_500, 36_500]);
});

test("a rejected certificate is logged at once, but not each time", async () => {
  const { pass, warnings } = setUp("http://b", () => new CaskError("PEER_FAILED", "", { code: "CERT_HAS_EXPIRED" }));
  await pass(8_000);
  expect(warnings).toHaveLength(1);
});

test("a name stands for 1 to 64 addresses", async () => {
  const many = Array.from({ length: 65 }, (_, i) => `10.0.1.${i}`);
  const { join, tried } = setUp("", () => good, { many, none: [] });
  await join.joinNow({ kind: "gossip", host: "many", port: 1 });
  expect(many.filter((ip) => tried(`${ip}:1`).length === 0)).toEqual(["10.0.1.64"]);
  await expect(join.joinNow({ kind: "gossip", host: "none", port: 1 })).rejects.toThrow("none has no address");
});

test("four dead members are tried every 5 s, in turns", async () => {
  const clock = new ManualClock();
  const meet = jest.fn().mockRejectedValue(down);
  const members = () => [..."abcde"].map((base_url) => ({ state: "dead", nodeInfo: { base_url } }));
  const join = new Join(
    stub({
      seeds: [],
      cluster: { members },
      heartbeat: { meet },
      gossip: { own: () => memberAt(OWN) },
      betterEndpoint: async () => null,
      clock,
      log: spyLog(),
    }),
  );
  for (const [ms, urls] of [
    [0, "abcd"],
    [4_999, ""],
    [1, "eabc"],
  ] as const) {
    meet.mockClear();
    await clock.advance(ms);
    await join.step(signal);
    expect(meet.mock.calls).toEqual([...urls].map((url) => [url, signal]));
  }
});

test.each(["seed", "dead member", "operator"])(
  "joining (%s) passes its abort signal to gossip, and ends after the introductions",
  async (way) => {
    const introduced = Promise.withResolvers<void>();
    const gossip = { join: jest.fn(), own: () => memberAt(OWN), members: () => [memberAt(good.gossip_address)] };
    const announce = jest.fn();
    const address = { kind: "url", url: "http://b" } as const;
    const { endpoint } = memberAt(good.gossip_address);
    const join = new Join(
      stub({
        seeds: way === "seed" ? [address] : [],
        cluster: { members: () => (way === "seed" ? [] : [{ state: "dead", nodeInfo: good }]), noteMeeting: jest.fn() },
        heartbeat: { meet: async () => good },
        gossip,
        gossipMembers: { introduced: () => introduced.promise, announce },
        resolve: async () => [endpoint.addr],
        betterEndpoint: async () => null,
        clock: new ManualClock(),
      }),
    );
    const joined = way === "operator" ? join.joinNow(address, signal) : join.step(signal);
    expect(await isPending(joined)).toBe(true);
    expect(announce.mock.calls).toEqual([]);
    introduced.resolve();
    await joined;
    expect(gossip.join.mock.calls).toEqual([[endpoint, signal]]);
    expect(announce.mock.calls).toEqual([[]]);
  },
);

test("a gossip address has a port from 1 to 65535", () => {
  expect(["a:1", "[::1]:65535"].map(readHostPort)).toEqual([
    { host: "a", port: 1 },
    { host: "::1", port: 65_535 },
  ]);
  for (const text of ["a:0", "a:65536", "http://a:1"]) expect(() => readHostPort(text)).toThrow("host:port");
});
