import { Pacer, SharedPacer } from "../../../src/core/async/steps.ts";
import { FEED_PAGE_MAX_COUNT } from "../../../src/model/notifications/change-feed.ts";
import { IDLE } from "../../support/fakes/unwired.ts";
import { Site } from "../../support/sim/events/site.ts";
import type { NamesNode } from "../../support/sim/protocol/names-node.ts";
import { BUCKET } from "../../support/sim/protocol/world.ts";

const NAMES = Array.from({ length: 50 }, (_, i) => `object${i}`);

const QUERY = {
  ...IDLE.feedQuery,
  limit: FEED_PAGE_MAX_COUNT,
  waitMs: 0,
  signal: new AbortController().signal,
  select: <T>(all: T) => all,
};

/** Returns a node with an event for each name, and a function that reads their names as one page of the change feed. */
async function withEvents() {
  const site = new Site({ nodes: 1, quorum: 1 });
  await site.untilComplete();
  const node = site.nodes[0] as NamesNode;
  const { feed } = node.objects;
  const cursor = await site.finish(feed.open(BUCKET, "now"));
  for (const name of NAMES) await site.finish(site.put(name));
  const readPage = async (query = {}) => {
    const { events } = await site.finish(feed.next(cursor, { ...QUERY, ...query }));
    return events.map(({ version }) => version.name);
  };
  return { metastore: node.metastore, readPage };
}

test("other requests run while a long page of events is read", async () => {
  const { metastore, readPage } = await withEvents();
  let nowMs = 0;
  const pacer = new Pacer({ nowMs: () => (nowMs += 1_000) });
  const pause = jest.spyOn(pacer, "pause");
  jest.spyOn(metastore, "pacer").mockReturnValue(pacer);
  expect(await readPage()).toEqual(NAMES);
  expect(pause.mock.calls.length).toBeGreaterThan(NAMES.length / 5);
});

test("a reader of the change feed is charged for the events that wait for it, which are counted in shared steps", async () => {
  const { readPage } = await withEvents();
  const run = jest.spyOn(SharedPacer.prototype, "run");
  const hold = jest.fn();
  expect(await readPage({ hold })).toEqual(NAMES);
  expect(hold.mock.calls).toEqual([[NAMES.length + 16]]);
  expect(await Promise.all(run.mock.results.map(({ value }) => value))).toContain(NAMES.length);
  run.mockRestore();
});
