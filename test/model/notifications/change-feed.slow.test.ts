import { textOfCursor } from "../../../src/model/notifications/feed-cursor.ts";
import { IDLE } from "../../support/fakes/unwired.ts";
import { Site, type SiteOptions } from "../../support/sim/events/site.ts";
import type { NamesNode } from "../../support/sim/protocol/names-node.ts";
import { BUCKET } from "../../support/sim/protocol/world.ts";

const QUERY = { ...IDLE.feedQuery, limit: 20, signal: new AbortController().signal, select: <T>(all: T) => all };
const EXPIRED = { code: "CURSOR_EXPIRED" };
const DAY_MS = 86_400_000;

async function started(options: Partial<SiteOptions> = {}) {
  const site = new Site({ nodes: 1, quorum: 1, removeEveryMs: 500, keepMs: DAY_MS, ...options });
  await site.untilComplete();
  const { world } = site;
  const host = site.world.host(1);
  const node = () => host.node as NamesNode;
  const put = (name: string) => site.finish(site.put(name));
  const now = async (bucket = BUCKET) => textOfCursor(await site.finish(node().objects.feed.open(bucket, "now")));
  const cursors: string[] = [];
  const read = async (from: string | number, { bucket = BUCKET, waitMs = 0 } = {}): Promise<string[]> => {
    const { feed } = node().objects;
    const page = await site.finish(feed.open(bucket, from).then((cursor) => feed.next(cursor, { ...QUERY, waitMs })));
    const cursor = textOfCursor(page.cursor);
    cursors.push(cursor);
    return [...page.events.map(({ version }) => version.name), ...(page.hasMore ? await read(cursor) : [])];
  };
  const restart = async (changes: Partial<typeof host> = {}) => {
    world.stop(host);
    world.start(Object.assign(host, changes));
    await site.untilComplete();
    await world.pass(4_000);
  };
  const putAndDelete = async () => {
    await put("gone");
    await site.finish(site.remove("gone"));
    await world.pass(8_000);
  };
  return { site, node, put, now, read, cursors, restart, putAndDelete, time: () => Math.ceil(node().process.wallMs()) };
}

/** Keeps the fields that commit 23d609a1 has in a cursor. */
function ofOlderRelease(cursor: string): string {
  const { bucket, passed, completeMs, fromMs } = JSON.parse(Buffer.from(cursor, "base64url").toString());
  return textOfCursor({ bucket, passed, completeMs, fromMs });
}

test.each([
  ["a longer CASK_FILES_KEEP", { nodes: 1, quorum: 1 }, { keepMs: 30 * DAY_MS }],
  ["a new disk", { nodes: 3, quorum: 2 }, { disk: undefined }],
])("after %s, exactly the cursors before a purged event are refused", async (_what, cluster, changes) => {
  const { put, now, read, restart, putAndDelete, time } = await started({ ...cluster, keepMs: 500 });
  const all = async () => [time(), await now(), ofOlderRelease(await now())];
  const before = await all();
  const quiet = await now("quiet");
  await putAndDelete();
  const after = await all();
  await restart(changes);
  for (const cursor of before) await expect(read(cursor, { waitMs: 1_000 })).rejects.toMatchObject(EXPIRED);
  await put("a");
  for (const cursor of before) await expect(read(cursor)).rejects.toMatchObject(EXPIRED);
  for (const cursor of after) expect(await read(cursor)).toEqual(["a"]);
  expect(await read(quiet, { bucket: "quiet" })).toEqual([]);
});

test("a clock jump ends only the cursors whose events it has purged", async () => {
  const { put, now, read, restart, putAndDelete } = await started();
  const before = await now();
  await putAndDelete();
  const after = await now();
  await put("a");
  for (const wallErrorMs of [3 * DAY_MS, 0]) {
    await restart({ wallErrorMs });
    await expect(read(before)).rejects.toMatchObject(EXPIRED);
    expect(await read(after)).toEqual(["a"]);
  }
});

test("events that an older release has purged count too", async () => {
  const { node, put, now, read, restart, putAndDelete, time } = await started({ keepMs: 500 });
  const before = [time(), ofOlderRelease(await now())];
  await putAndDelete();
  const after = [time(), ofOlderRelease(await now())];
  await put("a");
  node().table.exec("DROP TRIGGER events_purged; DROP TRIGGER events_overwritten; DROP TABLE purged_events");
  await restart();
  for (const cursor of before) await expect(read(cursor)).rejects.toMatchObject(EXPIRED);
  for (const cursor of after) expect(await read(cursor)).toEqual(["a"]);
});

test("a data folder that is put back ends the cursors that have passed a lost event", async () => {
  const { node, put, now, read, restart } = await started();
  await put("a");
  const disk = node().table.serialize();
  const before = await now();
  await put("lost");
  const after = await now();
  const quiet = await now("quiet");
  await restart({ disk });
  await put("b");
  for (const cursor of [after, ofOlderRelease(after)]) await expect(read(cursor)).rejects.toMatchObject(EXPIRED);
  expect([await read(before), await read(quiet, { bucket: "quiet" })]).toEqual([["b"], []]);
});

test("a cursor of another cluster is refused", async () => {
  const own = await started();
  const other = await started({ seed: 2 });
  await expect(own.read(await other.now())).rejects.toMatchObject(EXPIRED);
});

test.each([20, 200])("a cursor stays short over 200 starts that are retired %i at a time", async (count) => {
  const { node, read, cursors, time } = await started();
  const { table, metastore } = node();
  const sinceMs = time();
  const { owner } = table;
  const names = Array.from({ length: 200 }, (_, i) => `object-${i}`);
  for (const [i, name] of names.entries()) {
    Object.assign(table, { owner: `start-${i}.`, nowMs: sinceMs + i });
    table.putDeleteMarker(BUCKET, name, metastore.newId());
    if ((i + 1) % count === 0) table.retire(`retired-${i}`, table.versionVector());
  }
  table.owner = owner;
  expect(await read(sinceMs)).toEqual(names);
  expect(await read(sinceMs + 150)).toEqual(names.slice(150));
  expect(Math.max(...cursors.map(({ length }) => length))).toBeLessThan(500);
});

test("an object that expires again keeps the events of its first delete marker", async () => {
  const { site, node, now, read, time } = await started();
  await site.finish(node().objects.bucketRequests.set(BUCKET, { versioning: "Enabled" }));
  const cursor = await now();
  await site.finish(site.put("a", { expiresMs: time() + 500 }));
  await site.world.pass(3_000);
  const { events } = node().table.eventPage(BUCKET, {}, node().table.versionVector(), 2);
  await site.finish(node().objects.history.change(events[1]!.version, { kind: "destroy", mayBypass: false }));
  await site.world.pass(3_000);
  expect(await read(cursor)).toHaveLength(4);
});
