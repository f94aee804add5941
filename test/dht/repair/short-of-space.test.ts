import { keyOfBytes } from "../../../src/core/key.ts";
import { isShortOf, type Shortage } from "../../../src/core/space-policy.ts";
import type { ReplicaStatus } from "../../../src/dht/peer/peer.ts";
import { planFor } from "../../../src/dht/repair/repair-plan.ts";
import { FakePeer } from "../../support/fakes/fake-peer.ts";
import { NO_REFUSALS } from "../../support/fakes/unwired.ts";
import { type ViewOptions, viewOf } from "../../support/fakes/views.ts";

const KEY = keyOfBytes(Buffer.from("a"));
const PRESENT: ReplicaStatus = { state: "present", sizeBytes: 1, verifiedAtMs: null, store: "s" };

/** `order` has one letter for each node, in upper case if it has a replica. */
function plan(order: string, shortages: Record<string, Shortage>, options: Partial<ViewOptions> = {}) {
  const names = [...order.toLowerCase()];
  const readOnly = names.filter((name) => isShortOf("upload", shortages[name]));
  const peers = names.map((name) => new FakePeer(name));
  const view = viewOf({ peers, replication: 3, shortages, readOnly, ...options });
  const statusOf = (name: string): ReplicaStatus => (order.includes(name) ? { state: "absent" } : PRESENT);
  const { targets, postponed } = planFor(KEY, view, new Map(names.map((name) => [name, statusOf(name)])), NO_REFUSALS);
  return {
    targets: targets.map(({ node, purpose }) => `${purpose} ${node.uuid}`),
    postponed: postponed.map(({ uuid }) => uuid),
  };
}

test("a node stands in for an absent one only while it has room for rebalancing", () => {
  expect(plan("ABcd", { d: "extra-replica" }, { dead: ["c"] })).toEqual({ targets: ["rebalance d"], postponed: [] });
  expect(plan("ABcd", { d: "rebalance" }, { dead: ["c"] })).toEqual({ targets: [], postponed: ["d"] });
});

test("a nearly full node catches up on the uploads that it missed, but leaves room for new ones", () => {
  expect(plan("ABc", { c: "rebalance" })).toEqual({ targets: ["repair c"], postponed: [] });
  expect(plan("ABc", { c: "repair" })).toEqual({ targets: [], postponed: ["c"] });
});

test("a blob with enough replicas does not move to a nearly full owner", () => {
  expect(plan("aBCD", { a: "rebalance" })).toEqual({ targets: [], postponed: [] });
});

test("the next node stands in for an owner without room", () => {
  expect(plan("aBCd", { a: "repair" })).toEqual({ targets: ["rebalance d"], postponed: [] });
});

test("a nearly full drive takes no second replica for its machine, unless there is only one machine", () => {
  expect(plan("ABc", { c: "rebalance" }, { zones: { a: "x", b: "y", c: "x" } }).targets).toEqual([]);
  expect(plan("ABc", { c: "rebalance" }, { zones: { a: "x", b: "x", c: "x" } }).targets).toEqual(["repair c"]);
});

test("a nearly full machine gets a blob whose three replicas are on two other machines", () => {
  const zones = { a: "x", b: "y", c: "z", d: "z" };
  expect(plan("aBCD", { a: "rebalance" }, { zones }).targets).toEqual(["repair a"]);
  expect(plan("aBCD", { a: "repair" }, { zones }).postponed).toEqual(["a"]);
});

test("the share of a full drive goes to the other drive of its machine", () => {
  const zones = { a: "x", b: "y", c: "z", d: "y", e: "x" };
  expect(plan("aBCde", { a: "upload" }, { zones })).toEqual({ targets: ["rebalance e"], postponed: [] });
  expect(plan("aBCDe", { a: "upload" }, { zones }).targets).toEqual(["rebalance e"]);
});

test("a blob whose replicas are all on one machine is rescued", () => {
  const options = { zones: { a: "x", b: "y", c: "z", d: "y", e: "y" }, dead: ["a"] };
  expect(plan("aBcD", { c: "rebalance" }, options).targets).toEqual(["rescue c"]);
  expect(plan("aBcDE", { c: "rebalance" }, options).targets).toEqual(["rescue c"]);
});

test("a blob on one machine takes no space from uploads while another machine is expected to return", () => {
  const options = { zones: { a: "x", b: "y", c: "z", d: "y" }, awaited: ["a"] };
  expect(plan("aBcd", { c: "upload" }, options).targets).toEqual(["rebalance d"]);
});

test("a drain may put a second replica on a nearly full machine if no other one is left", () => {
  const options = { zones: { a: "x", b: "y", c: "z", d: "y" }, draining: ["a"] };
  expect(plan("ABCd", { d: "rebalance" }, options).targets).toEqual(["repair d"]);
});

describe("the last replica of a blob", () => {
  test("is copied once, even to a node that refuses uploads", () => {
    expect(plan("Abc", { b: "upload", c: "upload" })).toEqual({ targets: ["rescue b"], postponed: ["c"] });
  });

  test("is copied to another machine if possible", () => {
    const zones = { a: "x", b: "x", c: "y" };
    expect(plan("Abc", { b: "upload", c: "upload" }, { zones }).targets).toEqual(["rescue c"]);
  });

  test("is only repaired while that is possible, because a node behind the owners may have another one", () => {
    expect(plan("Abcd", { b: "rebalance" }, { awaited: ["c", "d"] }).targets).toEqual(["repair b"]);
  });

  test("waits if no node has room even for that", () => {
    expect(plan("Ab", { b: "rescue" })).toEqual({ targets: [], postponed: ["b"] });
  });

  test("takes no space from uploads while another owner restarts, or if one replica is all that is wanted", () => {
    expect(plan("Abc", { c: "upload" }, { awaited: ["b"] }).targets).toEqual([]);
    expect(plan("bA", { b: "upload" }, { replication: 1 }).targets).toEqual([]);
  });
});

test("nothing is rescued because a full node does not respond", () => {
  const peers = ["a", "b", "c"].map((name) => new FakePeer(name));
  const view = viewOf({ peers, replication: 3, readOnly: ["b", "c"], shortages: { b: "upload", c: "upload" } });
  const statuses = new Map<string, ReplicaStatus>().set("a", PRESENT).set("c", { state: "absent" });
  expect(planFor(KEY, view, statuses, NO_REFUSALS)).toMatchObject({ targets: [], unsure: true });
});
