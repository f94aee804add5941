import { keyOfBytes } from "../../../src/core/key.ts";
import { MEMBERS_MAX_COUNT } from "../../../src/core/limits.ts";
import { createLogger, LogRing } from "../../../src/core/log.ts";
import { Cluster, type ClusterOptions } from "../../../src/dht/cluster/cluster.ts";
import { Departures } from "../../../src/dht/cluster/departures.ts";
import type { KnownCluster } from "../../../src/dht/cluster/known-members.ts";
import type { KnownMember, MembershipChange } from "../../../src/dht/cluster/membership.ts";
import { Placements } from "../../../src/dht/cluster/placements.ts";
import { ALL_NODES } from "../../../src/dht/peer/protocol.ts";
import { StateFile } from "../../../src/dht/storage/fs/state-file.ts";
import { FakePeer } from "../../support/fakes/fake-peer.ts";
import { ManualClock, settle } from "../../support/fakes/manual-clock.ts";
import { spyLog, stub } from "../../support/fakes/stub.ts";
import { unwired } from "../../support/fakes/unwired.ts";
import { nodeInfoOf } from "../../support/gossip/node-infos.ts";

const REMEMBER_TIMEOUT_MS = 500;
const KEY = keyOfBytes(Buffer.from("x"));
const made: Cluster[] = [];
afterEach(() => Promise.all(made.splice(0).map((cluster) => cluster.stop())));

const noMembers: KnownCluster = { members: [], forgotten: [], leastReplicas: null };

const SELF = {
  uuid: "self",
  base_url: "http://self",
  store: "own-store",
  version: "0.11.0",
  start_nonce: "own-nonce",
  started_ms: 5_000,
  points: 128,
  zone: "",
  gossip_address: "10.0.0.1:7946",
};

function setUp({ members = [], ...options }: Partial<ClusterOptions> & { members?: readonly KnownMember[] } = {}) {
  const clock = new ManualClock();
  const ring = new LogRing();
  const changes: MembershipChange[] = [];
  const saved: Array<readonly KnownMember[]> = [];
  const self = { writeable: true };
  const cluster = new Cluster({
    ...unwired().cluster,
    self: SELF,
    state: () => ({ ...self, incomplete: false, draining: false, free_bytes: 77 }),
    hasData: () => false,
    settings: { replication: undefined, maxReplication: undefined },
    hasNeighbors: false,
    ownPeer: new FakePeer("self"),
    known: { ...noMembers, members },
    isNew: true,
    save: async (known) => void saved.push(known.members),
    repairGraceMs: 600_000,
    makePeer: ({ uuid, base_url }) => new FakePeer(uuid, base_url),
    onChange: (change) => changes.push(change),
    clock,
    log: createLogger({ level: "info", ring, output: { write: () => true } }),
    ...options,
  });
  made.push(cluster);
  return { cluster, clock, ring, changes, saved, self };
}

const known = (said: Partial<KnownMember> = {}): KnownMember => ({
  uuid: "b",
  baseUrl: "http://b",
  store: "s",
  points: 16,
  zone: "",
  replication: 3,
  leastReplicas: 3,
  ...said,
});

describe("the replication", () => {
  test("is 1 for a node without neighbors that has met no member, and 3 otherwise", async () => {
    const { cluster } = setUp();
    expect(cluster.replication).toBe(1);
    expect(cluster.maxReplication).toBe(2);
    expect(setUp({ hasNeighbors: true }).cluster.replication).toBe(3);
    await cluster.observed(nodeInfoOf("b"), "alive");
    expect(cluster.replication).toBe(3);
    expect(cluster.maxReplication).toBe(4);
    expect(cluster.view().replication).toBe(3);
  });

  test("is 3 after a restart of a node that knows members, even before any of them responded", () => {
    expect(setUp({ members: [known()] }).cluster.replication).toBe(3);
  });

  test("is the configured one if there is one", () => {
    const { cluster } = setUp({ settings: { replication: 2, maxReplication: 5 }, hasNeighbors: true });
    expect(cluster.replication).toBe(2);
    expect(cluster.maxReplication).toBe(5);
    expect(cluster.nodeInfo()).toMatchObject({ replication: 2, max_replication: 5 });
  });
});

describe("with CASK_REPLICATION=all", () => {
  const settings = { replication: ALL_NODES, maxReplication: undefined };

  test("the replication is the number of members, dead or alive, and no replica is surplus", async () => {
    const { cluster } = setUp({ settings });
    expect(cluster.view()).toMatchObject({ replication: 1, maxReplication: 1, writeQuorum: 1 });
    for (const uuid of ["b", "c"]) await cluster.observed(nodeInfoOf(uuid), "alive");
    await cluster.observed(nodeInfoOf("c"), "dead");
    expect(cluster.view()).toMatchObject({ replication: 3, maxReplication: 3, writeQuorum: 3 });
    await cluster.forget("c");
    expect(cluster.view().replication).toBe(2);
  });

  test("a draining member does not count", async () => {
    const { cluster } = setUp({ settings });
    await cluster.observed(nodeInfoOf("b"), "alive");
    await cluster.observed(nodeInfoOf("c", { draining: true }), "alive");
    expect(cluster.view()).toMatchObject({ replication: 2, maxReplication: 3 });
  });

  test("a node that has met no neighbor yet expects another replica", () => {
    expect(setUp({ settings, hasNeighbors: true }).cluster.view().writeQuorum).toBe(2);
  });

  test("nodes that know different members agree, and others are reported", async () => {
    const { cluster } = setUp({ settings });
    const all = { replication: ALL_NODES, max_replication: ALL_NODES };
    await cluster.observed(nodeInfoOf("b", all), "alive");
    await cluster.observed(nodeInfoOf("c", all), "alive");
    expect(cluster.nodeInfo()).toMatchObject(all);
    expect(cluster.view().disagreements).toEqual([]);
    await cluster.observed(nodeInfoOf("d"), "alive");
    expect(cluster.view().disagreements).toEqual([
      expect.stringContaining("keeps 3 to 4 replicas, this node a replica on every node"),
    ]);
  });
});

describe("the number of replicas that every acknowledged blob has", () => {
  const settings = { replication: 3, maxReplication: undefined };
  const least = (cluster: Cluster) => cluster.view().leastReplicas;

  test("is the lowest write quorum of all members ever met, dead or alive", async () => {
    const { cluster } = setUp({ settings });
    expect(least(cluster)).toBe(3);
    await cluster.observed(nodeInfoOf("b", { write_quorum: 3 }), "alive");
    expect(least(cluster)).toBe(3);
    await cluster.observed(nodeInfoOf("c", { write_quorum: 2 }), "alive");
    expect(least(cluster)).toBe(2);
    await cluster.observed(nodeInfoOf("c", { write_quorum: 2 }), "dead");
    expect(least(cluster)).toBe(2);
  });

  test("stays 1 when a single node joins others, until a complete comparison found no missing replica", async () => {
    let disk = noMembers;
    const save = async (known: KnownCluster) => {
      disk = known;
    };
    const alone = setUp({ save }).cluster;
    await alone.start();
    // The node restarts with neighbors, and needs three replicas from now on.
    const { cluster } = setUp({ known: disk, isNew: false, hasNeighbors: true, save });
    for (const uuid of ["b", "c"]) await cluster.observed(nodeInfoOf(uuid), "alive");
    expect(cluster.replication).toBe(3);
    expect(least(cluster)).toBe(1);
    expect(cluster.nodeInfo()).toMatchObject({ write_quorum: 3, least_replicas: 1 });
    await cluster.noteFullyReplicated();
    expect(least(cluster)).toBe(3);
    expect(disk.leastReplicas).toBe(3);
  });

  test("is what the members of an older version had, which did not record it", () => {
    expect(least(setUp({ settings, members: [known({ leastReplicas: 2 })] }).cluster)).toBe(2);
  });

  test("is at most the number of nodes", async () => {
    const { cluster } = setUp({ settings, known: { ...noMembers, leastReplicas: 1 } });
    await cluster.observed(nodeInfoOf("b"), "alive");
    await cluster.noteFullyReplicated();
    expect(least(cluster)).toBe(2);
  });

  test("decreases by one when a member is removed, because it may have held one of them", async () => {
    const { cluster } = setUp({ settings });
    for (const uuid of ["b", "c", "d"]) await cluster.observed(nodeInfoOf(uuid), "alive");
    await cluster.observed(nodeInfoOf("d"), "dead");
    await cluster.forget("d");
    expect(least(cluster)).toBe(2);
    await cluster.forget("d"); // a repeated request
    expect(least(cluster)).toBe(2);
    await cluster.noteFullyReplicated();
    expect(least(cluster)).toBe(3);
  });

  test("may be 1 in the data folder of a version that did not record it", () => {
    expect(least(setUp({ settings, isNew: false }).cluster)).toBe(1);
  });

  test("includes members that are dead when the node restarts", () => {
    expect(least(setUp({ settings, members: [known({ leastReplicas: 1 })] }).cluster)).toBe(1);
  });

  test("includes this node's earlier uploads when it starts on the data folder of another node", async () => {
    const members = [known({ uuid: "self", store: "former-store", leastReplicas: 1 }), known()];
    const folderOfB = { ...noMembers, members, leastReplicas: 3 };
    const { cluster } = setUp({ settings, known: folderOfB, isNew: false });
    expect(least(cluster)).toBe(1);
    expect(cluster.nodeInfo().least_replicas).toBe(1);
    await cluster.observed(nodeInfoOf("b"), "alive");
    await cluster.observed(nodeInfoOf("c"), "alive");
    await cluster.noteFullyReplicated();
    expect(least(cluster)).toBe(3);
  });
});

describe("the view", () => {
  test("is the same object until something in it changes", async () => {
    const { cluster, self } = setUp();
    await cluster.observed(nodeInfoOf("b"), "alive");
    const view = cluster.view();
    expect(cluster.view()).toBe(view);
    await cluster.observed(nodeInfoOf("b", { free_bytes: 3 }), "alive");
    expect(cluster.view()).toBe(view);
    self.writeable = false;
    expect(cluster.view()).not.toBe(view);
    expect(cluster.view().ownNode.writeable).toBe(false);
    self.writeable = true;
    expect(cluster.view().ownNode.writeable).toBe(true);
  });

  test("is replaced when a member becomes read-only, suspect or dead; the old view does not change", async () => {
    const { cluster } = setUp();
    await cluster.observed(nodeInfoOf("b"), "alive");
    const before = cluster.view();
    await cluster.observed(nodeInfoOf("b", { writeable: false }), "alive");
    expect(cluster.view().node("b")).toMatchObject({ writeable: false, live: true, suspect: false });
    await cluster.observed(nodeInfoOf("b"), "alive");
    await cluster.observed(nodeInfoOf("b"), "suspect");
    expect(cluster.view().node("b")).toMatchObject({ writeable: true, live: true, suspect: true });
    await cluster.observed(nodeInfoOf("b"), "dead");
    expect(cluster.view().node("b")).toMatchObject({ writeable: false, live: false, suspect: false });
    expect(before.node("b")).toMatchObject({ writeable: true, live: true, suspect: false });
  });

  test("includes dead members and those that left, but not in preference lists", async () => {
    const { cluster } = setUp({ members: [known({ uuid: "dead", baseUrl: "http://dead" })] });
    await cluster.observed(nodeInfoOf("b"), "alive");
    await cluster.observed(nodeInfoOf("left"), "left");
    const view = cluster.view();
    expect(view.nodes.map(({ uuid, live }) => [uuid, live])).toEqual([
      ["self", true],
      ["dead", false],
      ["b", true],
      ["left", false],
    ]);
    expect(
      view
        .order(KEY)
        .map(({ uuid }) => uuid)
        .sort(),
    ).toEqual(["b", "self"]);
    expect(view.nodes.map(({ uuid, peer }) => peer.uuid === uuid)).toEqual([true, true, true, true]);
  });

  test("uses the current address of a member, and keeps its connections while the address stays the same", async () => {
    const { cluster } = setUp();
    await cluster.observed(nodeInfoOf("b"), "alive");
    const { peer } = cluster.view().node("b") as { peer: unknown };
    await cluster.observed(nodeInfoOf("b", { writeable: false }), "alive");
    expect(cluster.view().node("b")?.peer).toBe(peer);
    await cluster.observed(nodeInfoOf("b", { base_url: "http://moved" }), "alive");
    expect(cluster.view().node("b")?.peer).not.toBe(peer);
    expect(cluster.view().node("b")?.baseUrl).toBe("http://moved");
  });

  test("places each node by its own virtual nodes", async () => {
    const { cluster } = setUp();
    await cluster.observed(nodeInfoOf("b", { points: 1 }), "alive");
    const led = Array.from({ length: 500 }, (_, i) => cluster.view().order(keyOfBytes(Buffer.from(`${i}`)))[0]?.uuid);
    expect(led.filter((uuid) => uuid === "b").length).toBeLessThan(50);
  });
});

describe("joining", () => {
  test("is complete from the start for a node without neighbors, and after the first response for one with neighbors", async () => {
    expect(setUp().cluster.joined).toBe(true);
    const { cluster } = setUp({ hasNeighbors: true });
    expect(cluster.joined).toBe(false);
    expect(cluster.view().joined).toBe(false);
    await cluster.observed(nodeInfoOf("b"), "alive");
    expect(cluster.joined).toBe(false);
    cluster.noteMeeting();
    expect(cluster.joined).toBe(true);
    expect(cluster.view().joined).toBe(true);
    expect(cluster.nodeInfo().joined).toBe(true);
  });
});

describe("the node info", () => {
  test("describes the node", () => {
    const { cluster } = setUp();
    expect(cluster.nodeInfo()).toEqual({
      removals: { removed: {}, alive: {}, retired: {} },
      uuid: "self",
      zone: "",
      has_data: false,
      seeds: [],
      placement: "",
      access_keys: "",
      base_url: "http://self",
      writeable: true,
      version: "0.11.0",
      store: "own-store",
      start_nonce: "own-nonce",
      started_ms: 5_000,
      joined: true,
      incomplete: false,
      draining: false,
      replication: 1,
      write_quorum: 1,
      least_replicas: 1,
      max_replication: 2,
      points: 128,
      free_bytes: 77,
      neighbors: [],
      gossip_address: "10.0.0.1:7946",
    });
  });

  test("lists all members that may hold blobs, including those that left", async () => {
    const { cluster } = setUp({ members: [known()] });
    await cluster.observed(nodeInfoOf("c"), "alive");
    await cluster.observed(nodeInfoOf("left"), "left");
    expect(cluster.nodeInfo().neighbors).toEqual([
      { uuid: "b", base_url: "http://b", store: "s", replication: 3 },
      { uuid: "c", base_url: "http://c:8080", store: "store-of-c", replication: 3 },
      { uuid: "left", base_url: "http://left:8080", store: "store-of-left", replication: 3 },
    ]);
  });
});

test("nodes with another number of replicas are reported, and logged once each time they appear", async () => {
  const { cluster, ring } = setUp({ settings: { replication: 3, maxReplication: 4 } });
  const lines = () => ring.lines.filter(({ message }) => /keeps . to 4 replicas, this node 3 to 4/.test(message));
  await cluster.observed(nodeInfoOf("b", { replication: 2 }), "alive");
  await cluster.observed(nodeInfoOf("c"), "alive");
  expect(cluster.view().disagreements).toHaveLength(1);
  expect(lines()).toHaveLength(1);
  await cluster.observed(nodeInfoOf("b"), "alive");
  expect(cluster.view().disagreements).toEqual([]);
  await cluster.observed(nodeInfoOf("b", { replication: 1 }), "alive");
  expect(lines()).toHaveLength(2);
});

test("nodes that were started from copies of one disk image are reported", async () => {
  const { cluster } = setUp({ hasNeighbors: true });
  await cluster.observed(nodeInfoOf("b", { store: "own-store" }), "alive");
  await cluster.observed(nodeInfoOf("c"), "alive");
  expect(cluster.view().disagreements).toEqual([
    expect.stringMatching(/^http:\/\/self and http:\/\/b:8080 have copies of one data folder.*delete cask.json/),
  ]);
  await cluster.observed(nodeInfoOf("b"), "alive");
  expect(cluster.view().disagreements).toEqual([]);
});

describe("members that other nodes report", () => {
  test("are added, stored on disk, and considered dead until gossip sees them alive", async () => {
    const { cluster, saved } = setUp({ hasNeighbors: true });
    await cluster.learn([
      { uuid: "down", base_url: "http://down", store: "", replication: 2 },
      { uuid: "self", base_url: "http://self", store: "", replication: 1 },
    ]);
    expect(cluster.members().map(({ nodeInfo, state }) => [nodeInfo.uuid, state])).toEqual([["down", "dead"]]);
    expect(saved.at(-1)?.map(({ uuid }) => uuid)).toEqual(["down"]);
    // Its quorum counts only since it joined. One such member, lost permanently, makes no 404
    // uncertain.
    expect(cluster.view().leastReplicas).toBe(2);
    await cluster.observed(nodeInfoOf("down"), "alive");
    await cluster.learn([{ uuid: "down", base_url: "http://elsewhere", store: "", replication: 1 }]);
    expect(cluster.member("down")).toMatchObject({ state: "alive", nodeInfo: { base_url: "http://down:8080" } });
  });

  test("do not include this node, even if its data folder lists it as a member of another node", () => {
    const { cluster } = setUp({ members: [known({ uuid: "self" }), known()] });
    expect(cluster.members().map(({ nodeInfo }) => nodeInfo.uuid)).toEqual(["b"]);
  });
});

describe("members", () => {
  test("are stored on disk with each change, and listeners are notified", async () => {
    const { cluster, changes, saved, ring } = setUp();
    await cluster.observed(nodeInfoOf("b", { replication: 2 }), "alive");
    await cluster.observed(nodeInfoOf("b", { replication: 2 }), "left");
    expect(changes.map(({ from, to }) => `${from} > ${to}`)).toEqual(["unknown > alive", "alive > left"]);
    expect(saved.at(-1)).toEqual([
      {
        uuid: "b",
        baseUrl: "http://b:8080",
        store: "store-of-b",
        points: 16,
        zone: "",
        replication: 2,
        leastReplicas: 2,
        version: "0.11.0",
      },
    ]);
    expect(ring.lines.map(({ message }) => message)).toEqual([
      "node b at http://b:8080 is alive (was unknown)",
      expect.stringContaining("http://b:8080 keeps 2 to 4 replicas"),
      "node b at http://b:8080 is left (was alive)",
    ]);
  });

  test("are not logged as dead if they were only reported by others or read from disk", async () => {
    const { cluster, changes } = setUp({ members: [known()] });
    await cluster.learn([{ uuid: "c", base_url: "http://c:8080", store: "", replication: 2 }]);
    for (const uuid of ["b", "c"]) await cluster.observed(nodeInfoOf(uuid), "alive");
    await cluster.observed(nodeInfoOf("b"), "dead");
    await cluster.observed(nodeInfoOf("b"), "alive");
    expect(changes.map(({ uuid, from, to }) => `${uuid}: ${from} > ${to}`)).toEqual([
      "b: unknown > alive",
      "c: unknown > alive",
      "b: alive > dead",
      "b: dead > alive",
    ]);
  });

  test("are on disk before uploads use them, so that replica placement is known after a crash", async () => {
    const written: Array<{ known: readonly KnownMember[]; done: () => void }> = [];
    const save = ({ members: known }: KnownCluster) =>
      new Promise<void>((done) => {
        written.push({ known, done });
      });
    const { cluster } = setUp({ save });
    const heard = [cluster.observed(nodeInfoOf("b"), "alive"), cluster.observed(nodeInfoOf("c"), "alive")];
    await settle();
    expect([cluster.members(), cluster.view().nodes.length]).toEqual([[], 1]);
    expect(written.map(({ known }) => known.map(({ uuid }) => uuid))).toEqual([["b"], ["b", "c"]]);
    for (const { done } of written) done();
    await Promise.all(heard);
    expect(cluster.view().nodes.map(({ uuid }) => uuid)).toEqual(["self", "b", "c"]);
  });

  test("are accepted after a short delay even if the disk hangs", async () => {
    const { cluster, clock, ring } = setUp({ save: () => new Promise(() => undefined) });
    const heard = cluster.observed(nodeInfoOf("b"), "alive");
    await clock.advance(REMEMBER_TIMEOUT_MS);
    await heard;
    expect(cluster.view().node("b")?.live).toBe(true);
    expect(ring.lines[0]).toMatchObject({ level: "warn", message: expect.stringContaining("not written within") });
    expect(clock.pendingTimers).toBe(0);
  });

  test("are accepted even if the state file cannot be written, which is logged as an error", async () => {
    const save = () => Promise.reject(new Error("no space left"));
    const { cluster, ring } = setUp({ save });
    await cluster.observed(nodeInfoOf("b"), "alive");
    expect(cluster.view().node("b")?.live).toBe(true);
    expect(ring.lines.some(({ level, message }) => level === "error" && message.includes("no space left"))).toBe(true);
  });

  test("that could not be removed permanently are reported to the operator", async () => {
    const save = () => Promise.reject(new Error("no space left"));
    await expect(setUp({ members: [known()], save }).cluster.forget("b")).rejects.toThrow("no space left");
    const { cluster, saved } = setUp({ members: [known()] });
    expect(await cluster.forget("b")).toBe(true);
    expect(await cluster.forget("b")).toBe(false);
    expect([saved.at(-1), cluster.member("b")]).toEqual([[], undefined]);
  });
});

describe("mismatched settings are reported and change the view", () => {
  const goNode = nodeInfoOf("go", { version: "unknown", start_nonce: "", replication: 1, store: "" });
  const told = (cluster: Cluster) => cluster.view().disagreements;

  test("if a Go member expects another number of virtual nodes", async () => {
    const { cluster } = setUp();
    await cluster.observed(goNode, "alive");
    expect(told(cluster)).toEqual([expect.stringMatching(/^http:\/\/go:8080 is a Go node.*CASK_VNODES=16/)]);
    await cluster.observed(goNode, "dead");
    expect(told(cluster)).toEqual([]);
    const fitting = setUp({ self: { ...SELF, points: 16 } }).cluster;
    await fitting.observed(goNode, "alive");
    expect(told(fitting)).toEqual([]);
  });

  test("if a live member uses the ring and this node the table, or the other way round", async () => {
    const table = setUp({
      placements: new Placements(new StateFile("/nowhere", "placement.json")),
      self: { ...SELF, points: 16 },
    }).cluster;
    await table.observed(nodeInfoOf("b", { placement: "3.abc" }), "alive");
    expect(told(table)).toEqual([]); // tables become equal by themselves
    await table.observed(goNode, "alive");
    expect(told(table)).toEqual([expect.stringMatching(/go:8080 places blobs by the ring, this node by the table/)]);
    const { cluster } = setUp();
    await cluster.observed(nodeInfoOf("b", { placement: "0" }), "alive");
    expect(told(cluster)).toEqual([expect.stringMatching(/b:8080 places blobs by the table, this node by the ring/)]);
  });

  test("if a live member has another number of replicas", async () => {
    const { cluster, clock } = setUp({ settings: { replication: 3, maxReplication: 4 } });
    await cluster.observed(nodeInfoOf("b"), "alive");
    expect(told(cluster)).toEqual([]);
    const before = cluster.view().stableSinceMs;
    await clock.advance(1_000);
    await cluster.observed(nodeInfoOf("b", { max_replication: 3 }), "alive");
    expect(told(cluster)).toEqual([expect.stringContaining("http://b:8080 keeps 3 to 3 replicas, this node 3 to 4")]);
    expect(cluster.view().stableSinceMs).toBe(before + 1_000);
    await cluster.observed(nodeInfoOf("b", { max_replication: 3 }), "dead");
    expect(told(cluster)).toEqual([]);
  });
});

test("a dead member that kept more replicas than this node is reported until it is removed", async () => {
  const { cluster } = setUp({ settings: { replication: 1, maxReplication: 2 } });
  const told = () => cluster.view().disagreements;
  await cluster.observed(nodeInfoOf("b", { replication: 2, max_replication: 4 }), "dead");
  expect(told()).toEqual([]); // this node keeps two replicas as well
  await cluster.observed(nodeInfoOf("c"), "left");
  expect(told()).toEqual([
    expect.stringMatching(/^http:\/\/c:8080 is down and guaranteed 3 replicas, this node keeps only 2:/),
  ]);
  await cluster.forget("c");
  expect(told()).toEqual([]);
});

describe("a removed member", () => {
  const neighbor = { uuid: "b", base_url: "http://b", store: "", replication: 3 };

  test("is not added back by outdated nodes or late messages about its death, even after a restart", async () => {
    let disk = noMembers;
    const save = async (known: KnownCluster) => {
      disk = known;
    };
    const { cluster } = setUp({ members: [known()], save });
    await cluster.forget("b");
    const restarted = setUp({ known: disk }).cluster;
    for (const each of [cluster, restarted]) {
      await each.learn([neighbor]);
      for (const state of ["suspect", "dead", "left"] as const) await each.observed(nodeInfoOf("b"), state);
      expect(each.member("b")).toBeUndefined();
      expect(each.hasForgotten("b")).toBe(true);
    }
  });

  test("is added back when it is alive again, and stays a member after a restart", async () => {
    let disk = noMembers;
    const save = async (known: KnownCluster) => {
      disk = known;
    };
    const { cluster } = setUp({ members: [known()], save });
    await cluster.forget("b");
    await cluster.observed(nodeInfoOf("b"), "alive");
    expect(cluster.member("b")?.state).toBe("alive");
    expect(cluster.hasForgotten("b")).toBe(false);
    const restarted = setUp({ known: disk }).cluster;
    expect(restarted.member("b")?.state).toBe("dead");
    expect(restarted.hasForgotten("b")).toBe(false);
  });

  test("is remembered up to a limit, after which the oldest entries are dropped", async () => {
    const { cluster } = setUp();
    for (let i = 0; i <= MEMBERS_MAX_COUNT; i++) await cluster.forget(`n${i}`);
    expect(cluster.hasForgotten("n0")).toBe(false);
    expect(cluster.hasForgotten("n1")).toBe(true);
  });
});

describe("a removal", () => {
  const x = nodeInfoOf("x");
  const tell = (from: Cluster, to: Cluster) => to.learnRemovals(from.nodeInfo().removals!, from.nodeInfo().neighbors);

  async function removedOnOne() {
    const { cluster: remover, clock } = setUp();
    const { cluster: other } = setUp();
    for (const cluster of [remover, other]) await cluster.observed(x, "dead");
    await clock.advance(3_600_000); // clock skew
    await remover.forget("x");
    return { remover, other, clock };
  }

  test("reaches a node that missed it, and one that never knew the member", async () => {
    const { remover, other } = await removedOnOne();
    const { cluster: empty } = setUp();
    await tell(other, remover);
    await tell(remover, other);
    await tell(other, empty);
    for (const each of [remover, other, empty]) expect([each.members(), each.hasForgotten("x")]).toEqual([[], true]);
  });

  test.each([true, false])(
    "gives way to a return, after which the member died (removal known: %s)",
    async (isKnown) => {
      const { remover, other, clock } = await removedOnOne();
      if (isKnown) await tell(remover, other);
      const returned = isKnown ? x : { ...x, started_ms: clock.wallMs() + 1 };
      await other.observed(returned, "alive");
      await other.observed(returned, "dead");
      await tell(remover, other);
      await tell(other, remover);
      expect(other.member("x")?.state).toBe("dead");
      expect(remover.member("x")?.state).toBe("dead");
    },
  );

  test("spares a live member, and any member if its time is unknown", async () => {
    const { remover, other } = await removedOnOne();
    await other.observed(x, "alive");
    await tell(remover, other);
    const { cluster } = setUp({ members: [known()] });
    await tell(setUp({ known: { ...noMembers, forgotten: ["b"] } }).cluster, cluster);
    expect(other.members().length).toBe(1);
    expect(cluster.members().length).toBe(1);
  });

  test.each([
    [true, true, "dead", true],
    [true, true, "alive", false],
    [true, false, "dead", false],
    [false, true, "dead", false],
  ] as const)(
    "of a node (retired: %s, drained: %s, %s) is automatic: %s",
    async (retired, drained, state, expected) => {
      const { cluster, clock } = setUp();
      await cluster.observed({ ...x, drained }, state);
      if (retired) await cluster.retire(["x"]);
      const parts = { cluster, forget: cluster, identity: { markRetired: jest.fn() }, clock, log: spyLog() };
      await new Departures(stub(parts)).step(new AbortController().signal);
      expect(cluster.hasForgotten("x")).toBe(expected);
    },
  );
});
