import { betterEndpoint, type OwnEndpointOptions, ownEndpoint } from "../../../src/dht/gossip/own-endpoint.ts";
import { addrOf, hostOf } from "../../../src/dht/gossip/wire/endpoint.ts";

/** A node called `self`, whose machine has the address 10.0.0.1. */
function nodeWith(ownName: string[], more: Partial<OwnEndpointOptions> = {}): OwnEndpointOptions {
  const names: Record<string, string[]> = { self: ownName, other: ["10.0.0.2"], localhost: ["127.0.0.1"] };
  return {
    advertise: undefined,
    host: "::",
    port: 7946,
    baseUrl: "http://self:8080",
    neighborHosts: ["self", "other"],
    resolve: async (host) => names[host] ?? [],
    ownAddresses: () => ["127.0.0.1", "10.0.0.1"],
    ...more,
  };
}

test.each<[string, string, OwnEndpointOptions]>([
  ["the address of an interface among several", "10.0.0.1", nodeWith(["10.0.0.7", "10.0.0.1"])],
  ["the address of a NAT", "192.0.2.1", nodeWith(["127.0.1.1", "192.0.2.1"])],
  [
    "a loopback address to neighbors on this machine",
    "127.0.1.1",
    nodeWith(["127.0.1.1"], { neighborHosts: ["self"] }),
  ],
  ["its only interface if it has no neighbors", "10.0.0.1", nodeWith(["127.0.1.1"], { neighborHosts: [] })],
  [
    "the main one of several interfaces if it has no neighbors",
    "10.0.0.1",
    nodeWith(["127.0.1.1"], {
      neighborHosts: [],
      ownAddresses: () => ["172.17.0.1", "10.0.0.1"],
      mainAddress: () => "10.0.0.1",
    }),
  ],
  ["localhost if that is its name", "127.0.0.1", nodeWith([], { baseUrl: "http://localhost", neighborHosts: [] })],
])("a node announces %s", async (_what, expected, options) => {
  expect(hostOf((await ownEndpoint(options)).addr)).toBe(expected);
});

test("a node does not announce a loopback address to other machines", async () => {
  await expect(ownEndpoint(nodeWith(["127.0.1.1"]))).rejects.toThrow(/127\.0\.1\.1 here.*\/etc\/hosts/);
});

test.each([
  { announced: "10.0.0.7", resolved: ["10.0.0.1"], movesTo: "10.0.0.1" },
  { announced: "192.0.2.1", resolved: ["192.0.2.2"], movesTo: "192.0.2.2" },
  { announced: "192.0.2.1", resolved: ["192.0.2.2", "192.0.2.1"], movesTo: null },
  { announced: "10.0.0.1", resolved: ["10.0.0.7"], movesTo: null },
  { announced: "10.0.0.7", resolved: ["127.0.1.1"], movesTo: null },
  { announced: "10.0.0.7", resolved: [], movesTo: null },
])("a node at $announced whose name has $resolved moves to $movesTo", async ({ announced, resolved, movesTo }) => {
  const better = await betterEndpoint(nodeWith(resolved), { addr: addrOf(announced) as Uint8Array, port: 7946 });
  expect(better && hostOf(better.addr)).toBe(movesTo);
});
