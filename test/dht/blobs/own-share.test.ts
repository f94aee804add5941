import { keyOfBytes } from "../../../src/core/key.ts";
import { BlobCounter } from "../../../src/dht/blobs/counter.ts";
import { countOwnShare } from "../../../src/dht/blobs/own-share.ts";
import type { Peer } from "../../../src/dht/peer/peer.ts";
import { ManualClock } from "../../support/fakes/manual-clock.ts";
import { spyLog, stub } from "../../support/fakes/stub.ts";
import { type ViewOptions, viewOf } from "../../support/fakes/views.ts";

const { signal } = new AbortController();
const REPORT = { halvings: [], blobs: ["x", "y"].map((text) => [keyOfBytes(Buffer.from(text)), 10] as const) };

/** The nodes a to d are the preference list of both blobs. Each node sees the cluster as `viewAt` says. */
function setUp(holders: string, viewAt: (uuid: string) => Partial<ViewOptions>, behind = "") {
  const clock = new ManualClock();
  const sample = jest.fn(async (uuid: string) => (holders.includes(uuid) ? REPORT : { halvings: [], blobs: [] }));
  const optionsOf = (self: string) => ({
    view: () => viewOf({ peers, self, replication: 3, writeQuorum: 2, ...viewAt(self) }),
    ownSample: { answer: async () => (holders.includes(self) ? REPORT : { halvings: [], blobs: [] }), stop: jest.fn() },
    isCaughtUp: () => self !== behind,
    clock,
  });
  const share = (uuid: string) => countOwnShare(optionsOf(uuid), signal);
  const peers: Peer[] = [..."abcd"].map((uuid) => stub({ uuid, share: () => share(uuid), sample: () => sample(uuid) }));
  const counter = new BlobCounter({
    ...optionsOf("d"),
    rebuilding: () => [],
    ownShare: () => share("d"),
    log: spyLog(),
  });
  return { counter, sample };
}

test.each([
  ["a fourth replica", "abcd", {}],
  ["the first owner down", "bc", { awaited: ["a"] }],
  ["a full first owner that has them", "abc", { readOnly: ["a"] }],
  ["a full first owner that lacks them", "bcd", { readOnly: ["a"] }],
])("with %s, the shares count each blob once, and no sample is sent", async (_what, holders, view) => {
  const { counter, sample } = setUp(holders, () => view);
  expect(await counter.sums()).toEqual({ count: 2, bytes: 20, estimated: false });
  expect(sample).not.toHaveBeenCalled();
});

test.each([
  ["a new first owner still waits for them", "bcd", () => ({}), "b"],
  ["all their owners are full", "abc", () => ({ readOnly: [..."abc"] }), ""],
  ["the nodes differ in who is full", "abc", (uuid: string) => ({ readOnly: uuid === "b" ? ["a"] : [] }), ""],
])("if %s, the samples are merged", async (_what, holders, viewAt, behind) => {
  expect(await setUp(holders, viewAt, behind).counter.sums()).toEqual({ count: 2, bytes: 20, estimated: false });
});

test("there is no sum while the nodes that are down may have other blobs", async () => {
  expect(await setUp("c", () => ({ awaited: ["a", "b"] })).counter.sums()).toBeNull();
});
