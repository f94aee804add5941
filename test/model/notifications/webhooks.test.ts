import { setImmediate as turn } from "node:timers/promises";
import { type HeldEvents, SHORT_PAGE_COUNT } from "../../../src/model/notifications/delivery.ts";
import type { Webhooks } from "../../../src/model/notifications/webhooks.ts";
import { IDLE } from "../../support/fakes/unwired.ts";
import { Site, type SiteOptions } from "../../support/sim/events/site.ts";
import type { NamesNode } from "../../support/sim/protocol/names-node.ts";
import { BUCKET } from "../../support/sim/protocol/world.ts";

const QUERY = {
  ...IDLE.feedQuery,
  limit: 10,
  waitMs: 0,
  signal: new AbortController().signal,
  select: <T>(all: T) => all,
};

async function started(options: Partial<SiteOptions> = {}) {
  const site = new Site({ nodes: 3, quorum: 2, ...options });
  await site.untilComplete();
  await site.finish(site.setRules({ one: [""] }));
  const node = site.nodes.at(-1) as NamesNode; // not the sender, if there are several
  const put = async (...names: string[]) => {
    for (const name of names) await site.finish(site.put(name));
    await site.world.pass(4_000);
  };
  const arrived = () => site.judge.arrived.map(({ event }) => event.version.name).sort();
  return { site, node, put, arrived, world: site.world, webhooks: site.webhooks.get(node) as Webhooks };
}

test("every node shows a refused event, and skips only that one", async () => {
  const { site, world, webhooks, put, arrived } = await started();
  site.modeOf = (_target, _from, name) => (name === "bad" ? "refusing" : "up");
  await put("a", "bad", "b");
  await world.pass(60_000);
  const stuck = { backlog: 2, sender: "1", last_error: { name: "bad", message: "refusing" } };
  expect(webhooks.status().queues).toMatchObject([stuck]);
  expect(webhooks.status().queues[0]?.oldest_age_seconds).toBeGreaterThan(60);
  await site.finish(webhooks.skip({ bucket: BUCKET }, false));
  await expect(site.finish(webhooks.skip({ bucket: BUCKET }, false))).rejects.toThrow("no event");
  await put();
  expect(arrived()).toEqual(["a", "b"]);
  expect(webhooks.status().queues).toMatchObject([{ backlog: 0, last_error: null }]);
});

test("an operator can give up the backlog of a removed rule", async () => {
  const { site, node, webhooks, put } = await started({ nodes: 1, quorum: 1 });
  site.modeOf = () => "down";
  await put("a", "b");
  await site.finish(site.setRules({}));
  await put("c");
  expect(webhooks.status().queues).toMatchObject([{ state: "removed", backlog: 2 }]);
  await site.finish(webhooks.skip({ bucket: BUCKET }, true));
  await put();
  expect(node.table.eventSources()).toEqual([]);
});

test("a replay sends the events since its time once more, and ends", async () => {
  const { site, node, webhooks, put, arrived } = await started();
  await put("a");
  const sinceMs = node.process.wallMs() - 100;
  await put("b");
  await site.finish(webhooks.replay({ bucket: BUCKET }, sinceMs));
  await put("c");
  expect(arrived()).toEqual(["a", "b", "b", "c"]);
  expect(node.table.eventSources()).toEqual([BUCKET]);
});

test("the node that reaches the target takes over", async () => {
  const { site, world, put, arrived } = await started();
  site.modeOf = (_target, { uuid }) => (uuid === "3" ? "up" : "down");
  await put("a");
  await world.pass(80_000);
  expect(arrived()).toEqual(["a"]);
});

test("a sender that stops and returns repeats no event", async () => {
  const { site, world, put, arrived } = await started();
  await site.finish(site.put("a"));
  await site.finish((site.webhooks.get(site.nodes[0] as NamesNode) as Webhooks).stop());
  world.stop(world.host(1), 12_000);
  for (const name of "bcde") await put(name);
  expect(arrived()).toEqual([..."abcde"]);
});

test("events are given up and counted only after CASK_EVENTS_KEEP", async () => {
  const { site, world, put, arrived, webhooks } = await started({ nodes: 1, quorum: 1, eventsKeepMs: 60_000 });
  site.modeOf = () => "down";
  await put("a", "b");
  await world.pass(40_000);
  await put("c");
  await world.pass(20_000);
  site.modeOf = () => "up";
  await world.pass(11_000);
  expect(site.counts.expired).toBe(2);
  const expired = webhooks.status().expired;
  expect(expired).toMatchObject([{ count: 2 }]);
  expect(arrived()).toEqual(["c"]);
});

test("the events behind those that are given up are still offered to the target", async () => {
  const { site, world, arrived } = await started({ nodes: 1, quorum: 1, eventsKeepMs: 20_000, pageCount: 250 });
  site.modeOf = (_target, _from, name) => (name.startsWith("bad") ? "refusing" : "up");
  const names = [...Array.from({ length: 20 }, (_, i) => `bad${i}`), "a", "b"];
  await site.finish(Promise.all(names.map((name) => site.put(name))));
  await world.pass(40_000);
  expect(site.counts.expired).toBe(20);
  expect(arrived()).toEqual(["a", "b"]);
});

test("queues whose target fails hold only short pages once their memory is full", async () => {
  const { site, node, put, arrived } = await started({ nodes: 1, quorum: 1, pageCount: 250 });
  const webhooks = site.webhooks.get(node) as unknown as { heldEvents: HeldEvents };
  site.modeOf = () => "down";
  const names = Array.from({ length: 20 }, (_, i) => `name${i}`).sort();
  await put(...names);
  const OTHERS_COUNT = 1_000_000;
  webhooks.heldEvents.count += OTHERS_COUNT;
  site.modeOf = (_target, _from, name) => (name === "name12" ? "refusing" : "up");
  await site.world.pass(60_000);
  expect(webhooks.heldEvents.count - OTHERS_COUNT).toBe(SHORT_PAGE_COUNT);
  site.modeOf = () => "up";
  await site.world.pass(60_000);
  expect([...new Set(arrived())]).toEqual(names);
  expect(webhooks.heldEvents.count).toBe(OTHERS_COUNT);
});

test("a sender whose requests wait for a connection is not replaced", async () => {
  const { world, put, arrived } = await started({ queueingMs: 45_000 });
  await put("a");
  await world.pass(100_000);
  expect(arrived()).toEqual(["a"]);
});

test("a rule and a waiting reader leave an idle cluster idle", async () => {
  const { site, world, node, put } = await started();
  await put("a");
  const { feed } = node.objects;
  const cursor = await site.finish(feed.open(BUCKET, "now"));
  await world.pass(130_000);
  const requestsCount = world.requestsCount;
  const seen = node.table.versionVector();
  for (const waitMs of [25_000, 25_000]) await site.finish(feed.next(cursor, { ...QUERY, waitMs }));
  expect(world.requestsCount - requestsCount).toBeLessThanOrEqual(3); // each node fetches once a minute
  expect(node.table.versionVector()).toEqual(seen);
});

test("an object that max_bytes evicts is reported, and its row is forgotten only then", async () => {
  const { site, world, node, put } = await started({ nodes: 1, quorum: 1, removeEveryMs: 500 });
  site.modeOf = () => "down";
  await put("a");
  const { id } = node.table.find(BUCKET, "a") as { id: string };
  await site.finish(node.metastore.write("shrink", BUCKET, -1));
  await put();
  site.modeOf = () => "up";
  await world.pass(15_000);
  expect(site.judge.arrived.map(({ event }) => event.kind)).toEqual([
    "s3:ObjectCreated:Put",
    "s3:ObjectRemoved:Delete",
  ]);
  expect(node.table.version(id)).toBeNull();
});

test("new rules of one bucket make no node read those of another", async () => {
  const { site, node, put } = await started();
  await put("a");
  const reads = site.nodes.map(({ table }) => jest.spyOn(table, "queuesOf"));
  const eventRules = [{ id: "", arn: "one", target: "one", events: ["s3:ObjectCreated:*"], prefix: "", suffix: "" }];
  await site.finish(node.objects.bucketRequests.set("other", { eventRules }));
  await put();
  for (const { mock } of reads) expect(new Set(mock.calls.flat())).toEqual(new Set(["other"]));
});

test("other requests run between queues that wake together and are slow to read", async () => {
  const { site, node, put } = await started({ nodes: 1, quorum: 1 });
  const eventRules = [{ id: "", arn: "one", target: "one", events: ["s3:ObjectCreated:*"], prefix: "", suffix: "" }];
  const others = ["second", "third", "fourth"];
  for (const bucket of others) await site.finish(node.objects.bucketRequests.set(bucket, { eventRules }));
  await put();
  const reads = jest.spyOn(node.table, "queuesOf");
  const startMs = node.process.nowMs();
  jest.spyOn(node.process, "nowMs").mockImplementation(() => startMs + 10 * reads.mock.calls.length);
  node.objects.events.changeSignal.wake();
  await turn();
  expect(reads.mock.calls.length).toBeLessThan(others.length);
  for (const _bucket of others) await turn();
  expect(new Set(reads.mock.calls.flat())).toEqual(new Set([BUCKET, ...others]));
});
