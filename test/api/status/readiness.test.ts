import type { StatusContext } from "../../../src/api/serving/context.ts";
import { notReadyBecause } from "../../../src/api/status/readiness.ts";
import { majorityOf } from "../../../src/model/metadata/quorums.ts";
import { stub } from "../../support/fakes/stub.ts";

const CUT_OFF = "is cut off from most of the cluster";

function voterAmong(
  others: string[],
  { leastQuorum = majorityOf(others.length + 1), staleReads = "auto" },
): StatusContext {
  const members = new Map(others.map((state, i) => [`node${i}`, { state }]));
  return stub({
    cluster: { joined: true, member: (uuid: string) => members.get(uuid) },
    replicator: {
      staleReads,
      provides: () => true,
      voting: () => ({ voters: ["self", ...members.keys()], leastQuorum }),
    },
    access: { closedBecause: null },
    writes: {},
    put: { outcomes: {} },
    declaredBuckets: {},
  });
}

test.each([
  { others: ["alive", "dead", "dead", "dead"], isReady: false },
  { others: ["dead", "dead"], isReady: false },
  { others: ["alive", "alive", "dead", "dead"], isReady: true },
  { others: ["dead", "suspect"], isReady: true },
  { others: ["dead", "left"], isReady: true },
  { others: ["dead"], isReady: true },
  { others: ["dead", "dead"], leastQuorum: 3, isReady: true },
])(
  "a voter is unready only if the voters that it can't reach may serve without it: %j",
  ({ others, leastQuorum, isReady }) => {
    expect(notReadyBecause(voterAmong(others, { leastQuorum }), "s3")).toBe(isReady ? null : CUT_OFF);
  },
);

test.each([
  { staleReads: "auto", main: null, s3: CUT_OFF },
  { staleReads: "always", main: null, s3: null },
  { staleReads: "never", main: CUT_OFF, s3: CUT_OFF },
])("the last machine stays ready on each port that serves downloads: $staleReads", ({ staleReads, main, s3 }) => {
  const last = voterAmong(["dead", "dead"], { staleReads });
  expect(notReadyBecause(last, "main")).toBe(main);
  expect(notReadyBecause(last, "s3")).toBe(s3);
});

test("a node that doubts its own data is unready like one that is cut off", () => {
  const doubting = voterAmong(["alive", "alive"], {});
  Object.assign(doubting.replicator, { isStuckInDoubt: true });
  expect(notReadyBecause(doubting, "s3")).toMatch(/^has lost changes of its own/);
  expect(notReadyBecause(doubting, "main")).toBeNull();
});
