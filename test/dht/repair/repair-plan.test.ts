import type { ViewNode } from "../../../src/dht/cluster/cluster-view.ts";
import type { ReplicaStatus } from "../../../src/dht/peer/peer.ts";
import { ownersOf, planRepair } from "../../../src/dht/repair/repair-plan.ts";
import { FakePeer } from "../../support/fakes/fake-peer.ts";
import { viewOf } from "../../support/fakes/views.ts";

const has: ReplicaStatus = { state: "present", sizeBytes: 1, verifiedAtMs: null, store: "s" };
const absent: ReplicaStatus = { state: "absent" };
const lost: ReplicaStatus = { state: "unknown", reason: "in quarantine", lacking: true };
const unsure: ReplicaStatus = { state: "unknown", reason: "EIO" };

/**
 * One letter for each node in the order of the preference list, with its response and its state.
 */
interface Situation {
  /** The first node by default. */
  readonly self?: string;
  readonly says: Readonly<Record<string, ReplicaStatus | "silent">>;
  readonly readOnly?: string[];
  readonly draining?: string[];
  readonly awaited?: string[];
  readonly replication?: number;
  readonly max?: number;
}

function plan({ says, self, readOnly = [], draining = [], awaited = [], replication = 3, max = 4 }: Situation) {
  const names = Object.keys(says);
  const view = viewOf({ peers: names.map((name) => new FakePeer(name)), readOnly, draining, awaited });
  const order = names.map((name) => view.node(name) as ViewNode);
  const answers = Object.entries(says).filter(([, holding]) => holding !== "silent");
  const statuses = new Map(answers as Array<[string, ReplicaStatus]>);
  const made = planRepair({
    order,
    self: self ?? (names[0] as string),
    statuses,
    replication,
    keptReplicas: max,
    hasRefused: () => false,
  });
  return { ...made, lacking: names_(made.targets.map(({ node }) => node)), holders: names_(made.holders) };
}

const names_ = (nodes: readonly ViewNode[]) => nodes.map(({ uuid }) => uuid).join("");

describe("a replica is sent to", () => {
  const cases: Array<[string, Situation, string]> = [
    ["no node if each owner has one", { says: { a: has, b: has, c: has, d: absent } }, ""],
    ["the writeable owners that lack one", { says: { a: has, b: absent, c: absent, d: absent } }, "bc"],
    ["the owners only, even if other nodes have one", { says: { a: has, b: has, c: absent, d: has } }, "c"],
    [
      "no other node in place of a read-only one that has a replica",
      { says: { a: has, b: has, c: has, d: absent }, readOnly: ["b"] },
      "",
    ],
    [
      "the next node in place of a read-only one without a replica",
      { says: { a: has, b: absent, c: has, d: absent }, readOnly: ["b"] },
      "d",
    ],
    ["the next node in place of a draining one", { says: { a: has, b: has, c: has, d: absent }, draining: ["b"] }, "d"],
    ["this node if it lacks one", { says: { a: lost, b: has, c: has, d: absent } }, "a"],
    ["a rebuilding node that lacks one", { says: { a: has, b: lost, c: has } }, "b"],
    [
      "no other node in place of a temporarily down one",
      { says: { a: has, b: "silent", c: has, d: absent }, awaited: ["b"] },
      "",
    ],
    [
      "no other node in place of a temporarily down one if more than one replica is left",
      { says: { a: has, b: has, c: "silent", d: absent, e: absent }, awaited: ["c"], replication: 4 },
      "d",
    ],
    [
      "other nodes in place of a temporarily down one if only one replica is left",
      { says: { a: has, b: "silent", c: absent, d: absent }, awaited: ["b"] },
      "cd",
    ],
    [
      "other nodes if the only replica left is on a draining node",
      { says: { a: has, b: "silent", c: absent, d: absent, e: absent }, awaited: ["b"], draining: ["a"] },
      "cde",
    ],
    [
      "no other node if the remaining owners are all temporarily down",
      { says: { a: has, b: "silent", c: "silent" }, awaited: ["b", "c"] },
      "",
    ],
    [
      "no other node while a writeable owner is silent, which is asked again first",
      { says: { a: has, b: "silent", c: has, d: absent } },
      "",
    ],
    ["the next node in place of one that returned unknown", { says: { a: has, b: unsure, c: has, d: absent } }, "d"],
    ["the first owner if the replication is 1", { says: { a: absent, b: has }, replication: 1, max: 1 }, "a"],
  ];
  test.each(cases)("%s", (_name, situation, lacking) => {
    expect(plan(situation).lacking).toBe(lacking);
  });
});

describe("a key is checked again", () => {
  test.each([
    ["if an owner is silent", { a: has, b: "silent", c: has }, true],
    ["if an owner returned unknown", { a: has, b: unsure, c: has }, true],
    ["but not if only a node behind the owners is silent", { a: has, b: has, c: has, d: "silent" }, false],
    ["but not if all responded", { a: has, b: absent, c: lost }, false],
  ] as Array<[string, Situation["says"], boolean]>)("%s", (_name, says, expected) => {
    expect(plan({ says }).unsure).toBe(expected);
  });
});

describe("the local replica is over-replicated", () => {
  const cases: Array<[string, Situation, boolean]> = [
    [
      "if the maximum number of nodes before this one have a replica",
      { self: "e", says: { a: has, b: has, c: has, d: has, e: has } },
      true,
    ],
    ["but not with one replica fewer", { self: "d", says: { a: has, b: has, c: has, d: has } }, false],
    ["but not if this node has no replica", { self: "e", says: { a: has, b: has, c: has, d: has, e: absent } }, false],
    [
      "but not if one of the others is draining",
      { self: "e", says: { a: has, b: has, c: has, d: has, e: has }, draining: ["b"] },
      false,
    ],
    [
      "but not if one of the others returned unknown",
      { self: "e", says: { a: has, b: unsure, c: has, d: has, e: has } },
      false,
    ],
    [
      "but not if one of the others is temporarily down",
      { self: "e", says: { a: has, b: "silent", c: has, d: has, e: has }, awaited: ["b"] },
      false,
    ],
    [
      "but not if one of the others comes after this node",
      { self: "c", says: { a: has, b: has, c: has, d: has, e: has, f: has } },
      false,
    ],
  ];
  test.each(cases)("%s", (_name, situation, surplus) => {
    expect(plan(situation).surplus).toBe(surplus);
  });
});

test("a blob can be fetched from every node that has a replica, even a draining one", () => {
  expect(plan({ says: { a: absent, b: has, c: unsure, d: has }, draining: ["b"] }).holders).toBe("bd");
});

describe("the owners", () => {
  const view = (options: { readOnly?: string[]; draining?: string[]; awaited?: string[] }) =>
    viewOf({ peers: ["a", "b", "c", "d", "e"].map((name) => new FakePeer(name)), ...options });
  const owners = (options: Parameters<typeof view>[0]) => names_(ownersOf(view(options).nodes, 3));

  test.each([
    ["are the first nodes of the preference list", {}, "abc"],
    ["include another node for each read-only one", { readOnly: ["a", "c"] }, "abcde"],
    ["do not include draining nodes", { draining: ["b"] }, "acd"],
    ["include temporarily down nodes", { awaited: ["b"] }, "abc"],
    ["are all nodes if there are too few", { readOnly: ["a", "b", "c"] }, "abcde"],
  ])("%s", (_name, options, expected) => {
    expect(owners(options)).toBe(expected);
  });
});

test("a temporarily down node is not replaced if no other owner lacks a replica", () => {
  expect(plan({ says: { a: has, b: "silent", c: absent }, awaited: ["b"], replication: 2 }).lacking).toBe("");
});
