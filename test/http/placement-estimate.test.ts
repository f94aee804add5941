import { placementJson } from "../../src/http/status/placement.ts";
import { makeTables, PARTITIONS_COUNT } from "../../src/placement/table.ts";
import { stub } from "../support/fakes/stub.ts";

const tables = makeTables(null, { nodes: ["a", "b"].map((uuid) => ({ uuid, points: 8 })), copies: 2 });

test.each([
  ["a", 10, [100, 300], 2_000],
  ["a", 1, [100], 100],
  ["a", 10, [], null],
  ["a", 0, [100], null],
  ["a", null, [100], null],
  ["outside", 10, [100], null],
])("node %s with %j replicas like %j estimates %j bytes for each node", async (uuid, keys, sizes, bytes) => {
  const replicas = [{ state: "absent" }, ...sizes.map((sizeBytes) => ({ state: "present", sizeBytes }))];
  const { nodes, zones } = await placementJson(
    stub({
      cluster: { uuid },
      coordinator: { tables: async () => tables },
      placements: {},
      antiEntropy: { status: () => ({ inventory: { keys } }) },
      localPeer: { keysIn: async () => ({ keys: [] }), has: async () => replicas },
    }),
  );
  expect(nodes[1]?.now).toEqual({ partitions: PARTITIONS_COUNT, bytes });
  expect(zones).toMatchObject([{ zone: null, next: { partitions: 2 * PARTITIONS_COUNT } }]);
});
