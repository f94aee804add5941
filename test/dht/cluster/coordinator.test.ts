import { createLogger, LogRing } from "../../../src/core/log.ts";
import { Cluster } from "../../../src/dht/cluster/cluster.ts";
import { Coordinator } from "../../../src/dht/cluster/coordinator.ts";
import type { MemberState } from "../../../src/dht/cluster/membership.ts";
import { Placements } from "../../../src/dht/cluster/placements.ts";
import type { NodeInfo } from "../../../src/dht/peer/protocol.ts";
import { idOf, makeTables, PARTITIONS_COUNT, type PlacementTable, uuidsIn } from "../../../src/dht/placement/table.ts";
import { FakePeer } from "../../support/fakes/fake-peer.ts";
import { ManualClock } from "../../support/fakes/manual-clock.ts";
import { spyLog, stub } from "../../support/fakes/stub.ts";
import { unwired } from "../../support/fakes/unwired.ts";
import { TemporaryFolders } from "../../support/processes/temporary-folder.ts";

const GRACE_MS = 10_000;
const folders = new TemporaryFolders();
afterAll(() => folders.removeAll());

interface Options {
  readonly usesTable?: boolean;
  readonly zone?: string;
}

class TestNode {
  state: MemberState = "alive";
  isDraining = false;
  readonly uuid: string;
  readonly cluster: Cluster;
  readonly placements: Placements;
  readonly coordinator: Coordinator;

  constructor(
    uuid: string,
    { clock, at, placements, zone }: Options & { clock: ManualClock; at: TestNodes; placements: Placements },
  ) {
    const log = createLogger({ level: "info", ring: new LogRing(), output: { write: () => true } });
    this.uuid = uuid;
    this.placements = placements;
    this.cluster = new Cluster({
      ...unwired().cluster,
      self: {
        uuid,
        base_url: `http://${uuid}`,
        store: `store of ${uuid}`,
        version: "0.11.0",
        start_nonce: uuid,
        started_ms: 0,
        points: 64,
        zone: zone ?? "",
        gossip_address: "",
      },
      state: () => ({ writeable: true, incomplete: false, draining: this.isDraining, free_bytes: null }),
      hasData: () => false,
      placements,
      settings: { replication: 3, maxReplication: 3 },
      hasNeighbors: false,
      ownPeer: new FakePeer(uuid),
      repairGraceMs: 1_000,
      known: { members: [], forgotten: [], leastReplicas: null },
      isNew: true,
      save: async () => undefined,
      makePeer: ({ uuid: other }) => Object.assign(new FakePeer(other), { fetchTable: async () => at.tableOf(other) }),
      clock,
      log,
    });
    const { cluster } = this;
    const make = async (...args: Parameters<typeof makeTables>) => makeTables(...args);
    this.coordinator = new Coordinator({ cluster, placements, graceMs: GRACE_MS, makeTables: make, clock, log });
  }
}

/** Nodes that learn of each other's state and metadata with `gossip`. */
class TestNodes {
  readonly clock = new ManualClock();
  readonly all: TestNode[] = [];

  static async start(count: number, options: Options = {}): Promise<TestNodes> {
    const nodes = new TestNodes();
    for (let i = 0; i < count; i++) await nodes.add(options);
    return nodes;
  }

  async add({ usesTable = true, ...options }: Options = {}): Promise<TestNode> {
    const placements = await Placements.load(await folders.make(), usesTable);
    const node = new TestNode(`n${this.all.length}`, { ...options, placements, clock: this.clock, at: this });
    this.all.push(node);
    await this.gossip();
    return node;
  }

  get live(): TestNode[] {
    return this.all.filter(({ state }) => state === "alive");
  }

  tableOf(uuid: string): unknown {
    const node = this.all.find((each) => each.uuid === uuid);
    return JSON.parse(JSON.stringify(node?.placements.table ?? null));
  }

  async gossip(to: readonly TestNode[] = this.live): Promise<void> {
    for (const node of to) {
      for (const other of this.all) {
        const info: NodeInfo = other.cluster.nodeInfo();
        if (other !== node) await node.cluster.observed(info, other.state);
      }
    }
  }

  /** Lets each live node work once, after the grace period. */
  async work(afterMs = GRACE_MS): Promise<void> {
    await this.gossip();
    await this.clock.advance(afterMs);
    for (const node of this.live) await node.coordinator.step();
  }

  /** Until no node has anything to do. */
  async settle(): Promise<void> {
    for (let i = 0; i < 3; i++) await this.work();
  }

  versions(): Array<number | undefined> {
    return this.all.map(({ placements }) => placements.table?.version);
  }

  get table(): PlacementTable {
    expect(new Set(this.live.map(({ placements }) => placements.reported)).size).toBe(1);
    return this.live[0]?.placements.table as PlacementTable;
  }
}

const uuidsOf = ({ nodes }: PlacementTable) => nodes.map(({ uuid }) => uuid);

test("one node makes a table after the grace period, and all others fetch it", async () => {
  const nodes = await TestNodes.start(4);
  await nodes.work(GRACE_MS - 1);
  expect(nodes.versions()).toEqual([undefined, undefined, undefined, undefined]);
  await nodes.work(1);
  expect(nodes.versions().filter((version) => version === 1)).toHaveLength(1);
  await nodes.settle();
  expect(nodes.versions()).toEqual([1, 1, 1, 1]);
  expect(uuidsOf(nodes.table)).toEqual(["n0", "n1", "n2", "n3"]);
});

test("no table is made while nodes place blobs differently, or have other settings", async () => {
  const nodes = await TestNodes.start(3);
  await nodes.add({ usesTable: false });
  await nodes.settle();
  expect(nodes.versions()).toEqual([undefined, undefined, undefined, undefined]);
  const shown = nodes.live.map(({ cluster }) => cluster.view().disagreements.length);
  expect(shown).toEqual([1, 1, 1, 3]);
});

test("a minority makes no table", async () => {
  const nodes = await TestNodes.start(4);
  for (const node of nodes.all.slice(2)) node.state = "dead";
  await nodes.settle();
  expect(nodes.versions()).toEqual([undefined, undefined, undefined, undefined]);
});

test("a node that restarts while the first table is made gets its share", async () => {
  const nodes = await TestNodes.start(4);
  (nodes.all[1] as TestNode).state = "left";
  await nodes.settle();
  expect(uuidsOf(nodes.table)).toEqual(["n0", "n1", "n2", "n3"]);
});

test("a node that is down keeps its place, and a new one gets a part of every other's", async () => {
  const nodes = await TestNodes.start(4);
  await nodes.settle();
  const before = nodes.table;
  (nodes.all[1] as TestNode).state = "dead";
  await nodes.settle();
  expect(nodes.table).toBe(before);
  await nodes.add();
  await nodes.settle();
  expect(uuidsOf(nodes.table)).toEqual(["n0", "n1", "n2", "n3", "n4"]);
  const copies = uuidsIn(nodes.table).flat();
  for (const uuid of uuidsOf(nodes.table)) {
    expect(copies.filter((each) => each === uuid).length / PARTITIONS_COUNT).toBeCloseTo(3 / 5, 2);
  }
});

test("draining and removed nodes leave the table", async () => {
  const nodes = await TestNodes.start(5);
  await nodes.settle();
  (nodes.all[0] as TestNode).isDraining = true;
  await nodes.settle();
  expect(uuidsOf(nodes.table)).toEqual(["n1", "n2", "n3", "n4"]);
  const [removed] = nodes.all.splice(1, 1) as [TestNode];
  for (const { cluster } of nodes.live) await cluster.forget(removed.uuid);
  await nodes.settle();
  expect(uuidsOf(nodes.table)).toEqual(["n2", "n3", "n4"]);
});

test("two coordinators at the same time end with one table", async () => {
  const nodes = await TestNodes.start(4);
  await nodes.settle();
  const before = nodes.table;
  const [a, b, c] = nodes.all as [TestNode, TestNode, TestNode];
  const reversed = { ...before, partitions: [...before.partitions].reverse() };
  await Promise.all([a.coordinator.change(before), b.coordinator.change(reversed)]);
  expect(a.placements.reported).not.toBe(b.placements.reported);
  expect([a, b, c].map(({ placements }) => placements.table?.version)).toEqual([2, 2, 1]);
  await nodes.settle();
  expect(nodes.table.version).toBe(2);
});

test("a table given by an operator stays until the members change", async () => {
  const nodes = await TestNodes.start(4);
  await nodes.settle();
  const byHand = { ...nodes.table, version: 77, partitions: nodes.table.partitions.map(() => [0, 1, 2]) };
  await nodes.all[2]?.coordinator.change(byHand);
  await nodes.settle();
  expect(idOf(nodes.table)).toBe(idOf({ ...byHand, version: 2 }));
  await nodes.add();
  await nodes.settle();
  expect(new Set(uuidsIn(nodes.table).flat()).size).toBe(5);
});

test("zones count once every live node has one", async () => {
  const nodes = await TestNodes.start(2, { zone: "a" });
  await nodes.add({ zone: "b" });
  await nodes.add();
  await nodes.settle();
  expect(nodes.table.nodes.map(({ zone }) => zone)).toEqual([undefined, undefined, undefined, undefined]);
  (nodes.all[3] as TestNode).state = "dead";
  await nodes.settle();
  expect(nodes.table.nodes.map(({ zone }) => zone)).toEqual(["a", "a", "b", undefined]);
});

test("the grace period begins again when the members change", async () => {
  const nodes = await TestNodes.start(3);
  await nodes.settle();
  const { version } = nodes.table;
  await nodes.add();
  for (const { cluster } of nodes.all) cluster.view();
  await nodes.work(GRACE_MS - 1);
  expect(nodes.versions()).toEqual(Array(4).fill(version));
  await nodes.work(1);
  expect(nodes.versions()).toContain(version + 1);
});

test("the table of an operator is later than one that this node had not fetched yet", async () => {
  const nodes = await TestNodes.start(3);
  const first = await nodes.all[0]!.coordinator.change(null);
  await nodes.gossip();
  expect((await nodes.all[1]!.coordinator.change(first)).version).toBe(first.version + 1);
});

describe("a coordinator", () => {
  const TABLES = makeTables(null, { nodes: [{ uuid: "a", points: 1 }], copies: 1 });

  function setUp(usesTable = true) {
    const fetchTable = jest.fn();
    const view = { self: "a", replication: 1, order: () => [], node: () => ({ peer: { fetchTable } }) };
    const members = () =>
      ["alive", "dead"].map((state) => ({ state, nodeInfo: { base_url: "B", placement: idOf(TABLES.next) } }));
    const options = {
      cluster: { view: () => view, members, nodeInfo: () => ({}) },
      placements: { usesTable, reported: "0", adopt: jest.fn().mockResolvedValue(true) },
      makeTables: jest.fn().mockResolvedValue(TABLES),
      log: spyLog(),
    };
    return { ...options, fetchTable, coordinator: new Coordinator(stub(options)) };
  }

  test("shares the work for equal tables, unless it has failed", async () => {
    const { coordinator, makeTables } = setUp();
    makeTables.mockRejectedValueOnce(new Error("no thread"));
    await expect(coordinator.tables()).rejects.toThrow("no thread");
    await Promise.all([coordinator.tables(), coordinator.tables()]);
    expect(makeTables).toHaveBeenCalledTimes(2);
  });

  test("asks only live members for their table, and logs what it uses", async () => {
    const { coordinator, fetchTable, log } = setUp();
    const { signal } = new AbortController();
    fetchTable.mockRejectedValueOnce(new Error("silent")).mockResolvedValueOnce(TABLES.next);
    await coordinator.step(signal);
    expect(fetchTable.mock.calls).toEqual([[signal]]);
    await coordinator.change(null);
    expect([...log.warn.mock.calls, ...log.info.mock.calls].map(([, text]) => text)).toEqual([
      "could not use the placement table of B, will retry: silent",
      `placement table ${idOf(TABLES.next)} from B is in use now`,
      `new placement table ${idOf(TABLES.next)}: 0 replicas of partitions move`,
    ]);
  });

  test("gives the first table of an operator the version 1, and rejects if it can't be saved", async () => {
    const { coordinator, placements, cluster } = setUp();
    Object.assign(cluster, { members: () => [], nodeInfo: () => ({ uuid: "a", points: 1 }) });
    placements.adopt.mockRejectedValue(new Error("full"));
    await expect(coordinator.change(TABLES.next)).rejects.toThrow("full");
    expect(placements.adopt.mock.calls[0][0].version).toBe(1);
    await expect(setUp(false).coordinator.change(null)).rejects.toThrow("set CASK_PLACEMENT=table");
  });
});
