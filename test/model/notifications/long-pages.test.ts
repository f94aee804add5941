import { Pacer } from "../../../src/core/async/steps.ts";
import { COUNTED_MAX_COUNT, FEED_PAGE_MAX_COUNT } from "../../../src/model/notifications/change-feed.ts";
import { IDLE } from "../../support/fakes/unwired.ts";
import { Site } from "../../support/sim/events/site.ts";
import type { NamesNode } from "../../support/sim/protocol/names-node.ts";
import { BUCKET } from "../../support/sim/protocol/world.ts";

const NAMES = Array.from({ length: COUNTED_MAX_COUNT + 20 }, (_, i) => `object${i}`);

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
  const readPage = async () => {
    const { events } = await site.finish(feed.next(cursor, QUERY));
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

test("the change feed counts only a few events before it waits for memory, and still fills its page", async () => {
  const { metastore, readPage } = await withEvents();
  const countEvents = jest.spyOn(metastore.table, "countEvents");
  expect(await readPage()).toEqual(NAMES);
  expect(Math.max(...countEvents.mock.results.map(({ value }) => value))).toBe(COUNTED_MAX_COUNT);
});
