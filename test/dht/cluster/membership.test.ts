import * as fc from "fast-check";
import { MEMBERS_MAX_COUNT } from "../../../src/core/limits.ts";
import { type KnownMember, type MemberState, Membership } from "../../../src/dht/cluster/membership.ts";
import type { NodeInfo } from "../../../src/dht/peer/protocol.ts";
import { nodeInfoOf } from "../../support/gossip/node-infos.ts";

const empty = () => new Membership([], 0);

test("returns the last state that gossip reported for a member, and since when", () => {
  const members = empty();
  expect(members.observed(nodeInfoOf("a"), "alive", 5)).toMatchObject({ uuid: "a", from: "unknown", to: "alive" });
  expect(members.observed(nodeInfoOf("a", { writeable: false }), "alive", 6)).toBeNull();
  expect(members.get("a")).toMatchObject({ state: "alive", stateSinceMs: 5, nodeInfo: { writeable: false } });
  expect(members.observed(nodeInfoOf("a"), "suspect", 7)).toMatchObject({ from: "alive", to: "suspect" });
  expect(members.observed(nodeInfoOf("a"), "dead", 8)).toMatchObject({ from: "suspect", to: "dead" });
  expect(members.get("a")).toMatchObject({ state: "dead", stateSinceMs: 8 });
});

test("keeps dead members and those that left, because a 404 needs their answers too", () => {
  const members = empty();
  members.observed(nodeInfoOf("a"), "dead", 0);
  members.observed(nodeInfoOf("b"), "left", 0);
  expect(members.known().map(({ uuid }) => uuid)).toEqual(["a", "b"]);
});

describe("the volume id of a known member", () => {
  test("changes only after the node acknowledged its new disk", () => {
    const members = empty();
    members.observed(nodeInfoOf("a", { store: "old" }), "alive", 0);
    const wiped = nodeInfoOf("a", { store: "new", start_nonce: "2", started_ms: 2_000 });
    members.observed(wiped, "alive", 1);
    expect(members.get("a")?.knownStore).toBe("old");
    expect(members.known()).toMatchObject([{ store: "old" }]);
    members.observed({ ...wiped, incomplete: true }, "alive", 2);
    expect(members.get("a")?.knownStore).toBe("new");
    members.observed(wiped, "alive", 3);
    expect(members.get("a")?.knownStore).toBe("new");
  });
});

describe("members read from disk", () => {
  const known: KnownMember = {
    uuid: "a",
    baseUrl: "http://a",
    store: "s",
    points: 128,
    zone: "",
    replication: 2,
    leastReplicas: 2,
  };

  test("are dead until gossip sees them, and otherwise unchanged", () => {
    const members = new Membership([known], 50);
    expect(members.get("a")).toMatchObject({ state: "dead", stateSinceMs: 50, knownStore: "s" });
    expect(members.known()).toEqual([known]);
    expect(members.observed(nodeInfoOf("a"), "alive", 60)).toMatchObject({ from: "unknown", to: "alive" });
  });

  test("can be removed by an operator", () => {
    const members = new Membership([known], 0);
    const { version } = members;
    expect(members.forget("a")).toBe(true);
    expect(members.forget("a")).toBe(false);
    expect(members.forgotten()).toEqual(["a"]);
    expect(members.all()).toEqual([]);
    expect(members.version).toBeGreaterThan(version);
  });
});

test("limits the number of members without dropping existing ones", () => {
  const members = empty();
  for (let i = 0; i < MEMBERS_MAX_COUNT; i++) members.observed(nodeInfoOf(`n${i}`), "alive", 0);
  const oneMore = () => members.observed(nodeInfoOf("one-more"), "alive", 0);
  expect(oneMore).toThrow(expect.objectContaining({ code: "OVERLOADED" }));
  members.observed(nodeInfoOf("n0", { writeable: false }), "alive", 1);
  expect(members.get("n0")?.nodeInfo.writeable).toBe(false);
});

test("increases its version only when something in the view changes", () => {
  const members = empty();
  members.observed(nodeInfoOf("a"), "alive", 0);
  const grows = (said: Partial<NodeInfo>, state: MemberState = "alive") => {
    const { version } = members;
    members.observed(nodeInfoOf("a", said), state, 1);
    return members.version > version;
  };
  expect(grows({})).toBe(false);
  expect(grows({ free_bytes: 5, neighbors: [{ uuid: "b", base_url: "http://b", store: "", replication: 3 }] })).toBe(
    false,
  );
  expect(grows({ writeable: false })).toBe(true);
  expect(grows({ writeable: false, points: 17 })).toBe(true);
  expect(grows({ writeable: false, points: 17, replication: 2 })).toBe(true);
  const moved = { writeable: false, points: 17, replication: 2, base_url: "http://moved" };
  expect(grows(moved)).toBe(true);
  expect(grows(moved, "suspect")).toBe(true);
});

test("reports changes without gaps: each starts from the state in which the previous one ended", async () => {
  const event = fc.record({
    uuid: fc.constantFrom("a", "b"),
    state: fc.constantFrom<MemberState>("alive", "suspect", "dead", "left"),
  });
  await fc.assert(
    fc.property(fc.array(event, { maxLength: 60 }), (events) => {
      const members = empty();
      const states = new Map<string, string>();
      for (const { uuid, state } of events) {
        const change = members.observed(nodeInfoOf(uuid), state, 0);
        expect(change !== null).toBe(states.get(uuid) !== state);
        if (change) expect(change).toMatchObject({ from: states.get(uuid) ?? "unknown", to: state });
        states.set(uuid, state);
      }
    }),
  );
});

test("a member that others report is new once, has not joined, and counts for the limit", () => {
  const members = empty();
  const pull = (uuid: string) => members.heardOf({ uuid, base_url: "http://a", store: "", replication: 2 }, 0);
  expect(pull("0")).toBe(true);
  expect(pull("0")).toBe(false);
  expect(members.version).toBe(1);
  expect(members.get("0")?.nodeInfo.joined).toBe(false);
  for (let i = 1; i < 1_000; i++) pull(`${i}`);
  expect(() => pull("more")).toThrow("1000 members already");
  expect(() => members.knownOnceObserved(nodeInfoOf("more"))).toThrow("1000 members already");
});

test("a repeated removal counts as the latest one", () => {
  const members = empty();
  for (const uuid of ["a", "b", "a"]) members.forget(uuid);
  expect(members.forgotten()).toEqual(["b", "a"]);
});
