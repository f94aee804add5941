import { notReadyBecause } from "../../../src/serving/status/readiness.ts";
import { stub } from "../../support/fakes/stub.ts";

test.each([
  { others: ["alive", "dead", "dead", "dead"], needsMajority: true, isReady: false },
  { others: ["dead", "dead"], needsMajority: true, isReady: false },
  { others: ["alive", "alive", "dead", "dead"], needsMajority: true, isReady: true },
  { others: ["dead", "suspect"], needsMajority: true, isReady: true },
  { others: ["dead", "left"], needsMajority: true, isReady: true },
  { others: ["dead"], needsMajority: true, isReady: true },
  { others: ["dead", "dead"], needsMajority: false, isReady: true },
  { others: ["dead", "dead"], needsMajority: true, staleReads: "always", isReady: true },
])(
  "a voter is unready only if the voters that it can't reach may serve without it: %j",
  ({ others, needsMajority, staleReads = "auto", isReady }) => {
    const members = new Map(others.map((state, i) => [`node${i}`, { state }]));
    const reason = notReadyBecause(
      stub({
        cluster: { joined: true, member: (uuid: string) => members.get(uuid) },
        replicator: { needsMajority, staleReads, voting: () => ({ voters: ["self", ...members.keys()] }) },
        writes: {},
        put: { outcomes: {} },
        declaredBuckets: {},
      }),
    );
    expect(reason).toBe(isReady ? null : "is cut off from most of the cluster");
  },
);
