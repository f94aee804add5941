import type { ViewNode } from "../../../src/dht/cluster/cluster-view.ts";
import { type RequestKind, SlowPeers } from "../../../src/dht/cluster/slow-peers.ts";
import { ManualClock, settle } from "../../support/fakes/manual-clock.ts";

const FAILED = Number.POSITIVE_INFINITY;

function setUp(machines = "abc") {
  const clock = new ManualClock();
  const peers = new SlowPeers(clock);
  const nodes = [...machines].map((machine, i) => ({ uuid: `n${i}`, zone: "", machine }) as ViewNode);
  const once = (times: number[], kind: RequestKind = "announcement") =>
    peers.compare(kind, "n0", () => times.map((tookMs, i) => ({ node: nodes[i] as ViewNode, tookMs })));
  const repeat = async (count: number, times: number[], { gapMs = 500, kind = "announcement" as RequestKind } = {}) => {
    for (let i = 0; i < count; i++) {
      once(times, kind);
      await settle();
      await clock.advance(gapMs);
    }
  };
  const slow = () => nodes.map(({ uuid }) => uuid).filter((uuid) => peers.has(uuid));
  return { clock, once, repeat, slow };
}

test.each([
  ["one node is far away", "abc", [0, 2, 100], ["n2"]],
  ["one drive of a machine is slow", "aaa", [1, 60, 2], ["n1"]],
  ["two of five nodes are far away", "abcde", [0, 90, 2, 3, 100], ["n1", "n4"]],
  ["all nodes are far apart", "abc", [0, 100, 190], []],
  ["the difference is small", "abc", [0, 1, 20], []],
  ["only the drives of one machine are faster", "aab", [0, 1, 100], []],
  ["a node fails", "abc", [0, 1, FAILED], []],
  ["the majority needs the distant node", "abc", [0, FAILED, 100], []],
  ["this node is the slow one", "abc", [100, 1, 1], []],
])("if %s (%s, %j ms), the slow peers are %j", async (_, machines, times, expected) => {
  const { repeat, slow } = setUp(machines);
  await repeat(4, times);
  expect(slow()).toEqual(expected);
});

test("a peer is not slow because of a hiccup, however many requests it delays", async () => {
  const { once, repeat, slow } = setUp();
  for (let i = 0; i < 100; i++) once([0, 1, 2_000]);
  await settle();
  expect(slow()).toEqual([]);
  await repeat(1, [0, 1, 1]);
  await repeat(10, [0, 1, 50], { gapMs: 50 });
  expect(slow()).toEqual([]);
});

test("a peer is fast again after four good comparisons of the kind in which it lagged", async () => {
  const { repeat, slow } = setUp();
  await repeat(4, [0, 1, 100]);
  await repeat(8, [0, 1, 1], { kind: "fetch" });
  await repeat(3, [0, 1, 1]);
  expect(slow()).toEqual(["n2"]);
  await repeat(1, [0, 1, 1]);
  expect(slow()).toEqual([]);
});

test("a verdict lapses without traffic, and one late answer does not bring it back", async () => {
  const { clock, repeat, slow } = setUp();
  await repeat(4, [0, 1, 100]);
  await clock.advance(30_000);
  expect(slow()).toEqual([]);
  await repeat(1, [0, 1, 100]);
  expect(slow()).toEqual([]);
});
