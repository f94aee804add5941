import { placementJson } from "../../../src/api/status/placement.ts";
import { makeTables, PARTITIONS_COUNT } from "../../../src/dht/placement/table.ts";
import { stub } from "../../support/fakes/stub.ts";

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

test("the estimate reads the sizes of 100 replicas, and a new node has nothing yet", async () => {
  const has = jest.fn(async (keys: unknown[]) => keys.map(() => ({ state: "present", sizeBytes: 1 })));
  const next = { ...tables.next, nodes: ["a", "new"].map((uuid) => ({ uuid, points: 8 })) };
  const { nodes } = await placementJson(
    stub({
      cluster: { uuid: "a" },
      coordinator: { tables: async () => ({ ...tables, next }) },
      placements: {},
      antiEntropy: { status: () => ({ inventory: { keys: 101 } }) },
      localPeer: { keysIn: async () => ({ keys: Array(101).fill("k") }), has },
    }),
  );
  expect(has.mock.lastCall?.[0]).toHaveLength(100);
  expect(nodes.map(({ now, next: then }) => [now.partitions, then.partitions])).toEqual([
    [4_096, 4_096],
    [4_096, 0],
    [0, 4_096],
  ]);
});
