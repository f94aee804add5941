import { type AccessKey, digestKeys, NO_KEYS, readAccessKeys } from "../../../src/core/access-key.ts";
import { announcedKeys, compareKeys, ownDigestsOf } from "../../../src/dht/cluster/key-comparison.ts";
import type { Member, MemberState } from "../../../src/dht/cluster/membership.ts";
import { nodeInfoOf } from "../../support/gossip/node-infos.ts";

const member = (uuid: string, access_keys: string, state: MemberState = "alive"): Member => ({
  nodeInfo: nodeInfoOf(uuid, { base_url: `http://${uuid}`, access_keys }),
  state,
  stateSinceMs: 0,
  knownStore: "",
  isMet: true,
});
const A = member("a", "aa");
const B = member("b", "aa");
const NONE = member("none", NO_KEYS);
const OLD = member("old", "");

describe("a node without access keys", () => {
  test.each([
    ["the other node has some", [A]],
    ["most nodes have some", [A, B, NONE]],
    ["most nodes have some, but are down", [{ ...A, state: "dead" as const }, B, NONE]],
    ["the nodes with keys were stopped", [{ ...A, state: "left" as const }]],
    ["the only node that reports its keys has some", [A, OLD, OLD]],
    ["only one of many nodes has some", [A, NONE, NONE, NONE]],
  ])("closes if %s", (_when, members) => {
    expect(compareKeys([NO_KEYS], members).closedBecause).toMatch(/^this node has no access keys, but http:\/\/a/);
  });

  test("stays open if no node has any", () => {
    expect(compareKeys([NO_KEYS], [NONE, OLD])).toEqual({ closedBecause: null, differing: [] });
  });

  test.each([
    { keys: "anonymous::write", isClosed: false },
    { keys: "anonymous::admin", isClosed: false },
    { keys: "anonymous::read", isClosed: true },
    { keys: "anonymous::write:docs", isClosed: true },
    { keys: "anonymous::write:@blobs", isClosed: true },
    { keys: "anonymous::write,boss:secret-of-boss:admin", isClosed: true },
  ])("beside a member with $keys is closed: $isClosed", ({ keys, isClosed }) => {
    const [announced = ""] = ownDigestsOf(readAccessKeys(keys), ["secret"]);
    const other = member("other", announced);
    expect(compareKeys([NO_KEYS], [other]).closedBecause !== null).toBe(isClosed);
    expect(announcedKeys(NO_KEYS, [other]) !== NO_KEYS).toBe(isClosed);
  });

  test("closes beside a member whose keys happen to have the digest of open ones", () => {
    const digest = digestKeys(readAccessKeys("anonymous::write"), "secret");
    expect(compareKeys([NO_KEYS], [member("a", digest)]).closedBecause).toContain("http://a");
  });

  test("stays closed without members and without a cluster secret, and says how to open it", () => {
    expect(compareKeys(ownDigestsOf([], []), [], { needsKeys: true }).closedBecause).toContain("anonymous::write");
  });

  test("closes if it meets only a node that is closed, and passes that on", () => {
    const closed = member("closed", announcedKeys(NO_KEYS, [A]));
    expect(compareKeys([NO_KEYS], [closed, OLD]).closedBecause).toContain("other nodes have some");
    expect(announcedKeys(NO_KEYS, [closed, OLD])).toBe(closed.nodeInfo.access_keys);
    expect(compareKeys(["aa"], [closed]).differing).toEqual([expect.stringContaining("has no access keys")]);
  });
});

test("a node with keys names nodes with others or none, and stays open", () => {
  const { closedBecause, differing } = compareKeys(["aa", "bb"], [A, member("b", "bb"), member("c", "cc"), NONE, OLD]);
  expect(closedBecause).toBeNull();
  expect(differing).toEqual([
    expect.stringMatching(/^http:\/\/c has different access keys/),
    expect.stringMatching(/^http:\/\/none has no access keys/),
  ]);
});

test("a node with open keys agrees with a member of 0.11 that has the same ones", () => {
  const keys = readAccessKeys("anonymous::write");
  const older = member("older", digestKeys(keys, "secret"));
  expect(compareKeys(ownDigestsOf(keys, ["secret"]), [older])).toEqual({ closedBecause: null, differing: [] });
});

test("the digest depends on the secret and on each key, not on their order", () => {
  const key = (name: string, bucket: string | null): AccessKey => ({
    name,
    secret: "s",
    right: "read",
    buckets: bucket === null ? null : [bucket],
  });
  const digests = [
    digestKeys([key("a", null), key("b", null)], "secret"),
    digestKeys([key("b", null), key("a", null)], "secret"),
    digestKeys([key("a", null), key("b", "docs")], "secret"),
    digestKeys([key("a", null), key("b", null)], "other"),
    digestKeys([], "secret"),
  ];
  expect(digests[0]).toBe(digests[1]);
  expect(new Set(digests).size).toBe(4);
  for (const digest of digests) expect(digest.length).toBeLessThanOrEqual(2);
});

test("a node without a digest compares nothing", () => {
  expect(compareKeys([], [A])).toEqual({ closedBecause: null, differing: [] });
});
