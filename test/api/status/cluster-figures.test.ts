import { ClusterFigures } from "../../../src/api/status/cluster-figures.ts";
import type { Peer } from "../../../src/dht/peer/peer.ts";
import { ManualClock } from "../../support/fakes/manual-clock.ts";
import { spyLog, stub } from "../../support/fakes/stub.ts";
import { viewOf } from "../../support/fakes/views.ts";

const BLOBS = { count: 1, bytes: 2, estimated: false };

/** One of the nodes a to j, which are in this order on the ring. */
function setUp(self: string, { failing = "", ofOldRelease = "" } = {}) {
  const clock = new ManualClock();
  const asked: string[] = [];
  const ask = async (uuid: string) => {
    asked.push(uuid);
    if (failing.includes(uuid)) throw new Error("overloaded");
    return { notices: {}, space: null, blobs: BLOBS };
  };
  const peers = [..."abcdefghij"].map((uuid) => stub<Peer>({ uuid, member: { ask: () => ask(uuid) } }));
  const view = viewOf({ peers, self });
  const member = (uuid: string) => ({ nodeInfo: { epoch: ofOldRelease.includes(uuid) ? undefined : "1" } });
  const figures = new ClusterFigures(
    stub({ cluster: { view: () => view, member }, replicator: { provides: () => true }, clock, log: spyLog() }),
  );
  const measure = jest.fn(async () => ({ notices: {}, space: null, blobs: BLOBS }));
  Object.assign(figures, { measure });
  async function scrape(count: number) {
    for (let i = 0; i < count; i++) {
      await Promise.all([figures.read(), figures.read()]);
      await clock.advance(6_000);
    }
  }
  return { clock, asked, figures, measure, scrape };
}

test("the gauges of a scrape share one request to the first node that can report", async () => {
  const { asked, measure, scrape } = setUp("j", { ofOldRelease: "a" });
  await scrape(2);
  expect(asked.join("")).toBe("bb");
  expect(measure).not.toHaveBeenCalled();
});

test("if all reporters fail, the other nodes still do not measure", async () => {
  const { asked, measure, scrape } = setUp("d", { failing: "abc" });
  await scrape(5);
  expect(asked.join("")).toBe("abcab");
  expect(measure).not.toHaveBeenCalled();
});

test("the second reporter measures for a minute after the first has failed", async () => {
  const { asked, measure, scrape } = setUp("b", { failing: "a" });
  await scrape(11);
  expect(asked.join("")).toBe("aa");
  expect(measure).toHaveBeenCalledTimes(9);
});

test("while a measurement takes long, a reporter answers with the one before, if that is recent", async () => {
  const { clock, figures, measure } = setUp("a");
  await figures.report();
  await clock.advance(6_000);
  measure.mockReturnValue(new Promise(() => undefined));
  const report = figures.report();
  await clock.advance(1_400);
  expect((await report).blobs).toEqual(BLOBS);
  await clock.advance(120_000);
  const later = figures.report();
  await clock.advance(1_400);
  expect((await later).blobs).toBeNull();
});
