import { DAY_MS } from "../../../../src/core/limits.ts";
import type { LifecycleRule } from "../../../../src/model/buckets/lifecycle-rules.ts";
import { Keyring } from "../../../../src/model/encryption/keyring.ts";
import { type Version, versionIdOf } from "../../../../src/model/metadata/object-version.ts";
import { storedFormOf } from "../../../../src/model/metadata/store/format/codec.ts";
import type { Listing } from "../../../../src/model/metadata/store/lists.ts";
import { openTable } from "../../../../src/model/metadata/store/table.ts";
import { History } from "../../../../src/model/objects/versions/history.ts";
import { LifecycleWorker } from "../../../../src/model/objects/versions/lifecycle.ts";
import { SeededRandom } from "../../../support/fakes/seeded-random.ts";
import type { NamesNode } from "../../../support/sim/protocol/names-node.ts";
import { World } from "../../../support/sim/protocol/world.ts";

const bucket = "docs";

/** The first of some simulated nodes. If it is alone, its clock can skip days. */
async function start(settings = {}, nodes = 1) {
  const world = new World({ nodes, quorum: nodes });
  await world.pass(3_000);
  const host = world.host(1);
  const node = host.node as NamesNode;
  const { objects, metastore, replicator, table } = node;
  async function run<T>(work: () => Promise<T>): Promise<T> {
    const running = new Promise<T>((resolve) => node.process.timer(0, () => resolve(work())));
    let isOver = false;
    void running.catch(() => undefined).then(() => (isOver = true));
    while (!isOver) await world.pass(50).then(() => new Promise(setImmediate));
    return running;
  }
  await run(() => objects.bucketRequests.set(bucket, { createdMs: 1, ...settings }));
  const put = (name: string, etag: string, more = {}) => {
    const file = {
      bucket,
      name,
      type: null,
      headers: {},
      metadata: {},
      expiresMs: null,
      ...more,
    };
    return run(async () => (await objects.put(file, { complete: async () => ({ etag }) } as never)).version);
  };
  const worker = new LifecycleWorker({
    metastore,
    buckets: objects.buckets,
    replicator,
    history: objects.history,
    isFirst: () => true,
  });
  /** Returns all versions after so many more days. */
  const after = async (days: number) => {
    host.wallErrorMs += days * DAY_MS;
    while ((await run(() => worker.step())) !== "idle");
    await run(() => node.collector.step(new AbortController().signal));
    return table
      .listVersions(bucket, { limit: 1_000 })
      .files.map(storedFormOf)
      .map(({ name, details }) => details.etag ?? `no ${name}`);
  };
  return {
    host,
    options: { metastore, replicator, buckets: objects.buckets },
    objects,
    table,
    metastore,
    run,
    put,
    after,
  };
}

const rules = (...given: Partial<LifecycleRule>[]) => ({
  lifecycle: { rules: given.map((rule, i) => ({ id: String(i), isEnabled: true, form: "filter", ...rule })) },
});

test("a rule expires the objects that it matches, after the midnight that follows their days", async () => {
  const { put, after } = await start(
    rules({ prefix: "logs/", days: 2 }, { tags: [["tmp", "1"]], days: 5 }, { isEnabled: false, days: 1 }),
  );
  await put("logs/a", "log");
  await put("other", "other");
  await put("tagged", "tagged", { tags: { tmp: "1" } });
  expect([await after(1.9), await after(1.1), await after(3)]).toEqual([
    ["log", "other", "tagged"],
    ["other", "tagged"],
    ["other"],
  ]);
});

test("with versioning, rules add a marker, end noncurrent versions and then the marker, but no locked version", async () => {
  const { put, after, metastore } = await start({
    versioning: "Enabled",
    objectLock: {},
    ...rules({ days: 10, oldDays: 2 }),
  });
  await put("a", "a1");
  await put("a", "a2");
  await put("b", "b1", { retention: { mode: "GOVERNANCE", untilMs: metastore.clock.wallMs() + 100 * DAY_MS } });
  expect(await after(3)).toEqual(["a2", "b1"]);
  expect(await after(8)).toEqual(["no a", "a2", "no b", "b1"]);
  expect(await after(3)).toEqual(["no a", "no b", "b1"]);
  expect(await after(10)).toEqual(["no b", "b1"]);
  expect([await after(100), await after(1)]).toEqual([["no b"], []]);
});

test("a rule keeps the newest noncurrent versions, also of an object that fills several pages", async () => {
  const { put, after } = await start({ versioning: "Enabled", ...rules({ oldDays: 1, oldKeptCount: 2 }) });
  for (let i = 0; i < 230; i++) await put("a", `v${i}`);
  expect(await after(2)).toEqual(["v229", "v228", "v227"]);
});

test("a rule ends unfinished uploads", async () => {
  const { run, after, metastore, table } = await start(rules({ prefix: "tmp/", uploadDays: 1 }));
  for (const name of ["tmp/a", "b"]) {
    const details = JSON.stringify({ parts: [], sha1: "", modifiedMs: metastore.clock.wallMs() - 2 * DAY_MS });
    await run(() =>
      metastore.write("begin", { id: metastore.newId(), bucket, name, expiresMs: null, sizeBytes: -2, details }),
    );
  }
  await after(0);
  expect(table.uploads(bucket).map(({ name }) => name)).toEqual(["b"]);
});

test("an unfinished upload lasts as long as its rule says, and otherwise a day", async () => {
  const { run, after, metastore, table } = await start(rules({ prefix: "slow/", uploadDays: 7 }));
  for (const name of ["slow/a", "b"]) {
    const details = JSON.stringify({ parts: [], sha1: "", modifiedMs: metastore.clock.wallMs() });
    await run(() =>
      metastore.write("begin", { id: metastore.newId(), bucket, name, expiresMs: null, sizeBytes: -2, details }),
    );
  }
  const left = () => table.uploads(bucket).map(({ name }) => name);
  expect([await after(6.9).then(left), await after(1.2).then(left)]).toEqual([["slow/a"], []]);
});

describe("on a single node whose clock was a year ahead", () => {
  const WEEK = { keep: { seconds: 7 * 86_400, sinceMs: 0 } };

  test("a rollback leaves alone what was stored then, and knows what was stored afterwards", async () => {
    const { host, objects, put, run, after: skipDays, metastore } = await start(WEEK);
    host.wallErrorMs += 365 * DAY_MS;
    for (const name of ["once", "twice"]) await put(name, "ahead");
    const changesSince = async (ms: number) =>
      (await run(() => objects.history.listChanges(bucket, { limit: 9 }, ms))).files.map(
        (f) => `${f.name} ${f.change}`,
      );
    host.wallErrorMs -= 365 * DAY_MS;
    await put("twice", "right");
    const atMs = metastore.clock.wallMs();
    host.wallErrorMs += 1; // an upload may take no simulated time
    await put("added", "later");
    expect(await changesSince(atMs)).toEqual(["added added", "once unknown"]);
    await expect(run(() => objects.history.findAt(bucket, "once", atMs))).rejects.toMatchObject({ code: "DONT_KNOW" });
    await skipDays(0);
    const correctedMs = metastore.clock.wallMs();
    await skipDays(1);
    expect(await changesSince(correctedMs)).toEqual([]);
  });

  test("a purge of that time removes nothing that is deleted afterwards, also when its time comes", async () => {
    const { host, objects, put, run, after: skipDays, metastore, table } = await start(WEEK);
    const isKept = async (name: string) => {
      const { details } = await put(name, "precious");
      await run(() => objects.remove(bucket, name));
      return () => !table.isDeleted(details.parts[0]!.key);
    };
    const beforeMs = metastore.clock.wallMs();
    host.wallErrorMs += 365 * DAY_MS;
    const purged = await isKept("purged");
    await run(() => objects.history.purgeDeleted());
    await skipDays(0);
    await skipDays(-365);
    const soon = await isKept("soon");
    await skipDays(1);
    expect(objects.history.keptSinceMs(bucket)).toBeGreaterThan(beforeMs);
    expect(objects.history.keptSinceMs(bucket)).toBeLessThan(beforeMs + 60_000);
    expect(purged()).toBe(false);
    expect(soon()).toBe(true);
    await skipDays(363);
    const late = await isKept("late");
    await skipDays(2);
    expect(late()).toBe(true);
  });

  test("a clock that falls behind the birth makes no deleted object older", async () => {
    const { objects, put, run, after: skipDays, table } = await start(WEEK);
    const { details } = await put("a", "precious");
    await run(() => objects.remove(bucket, "a"));
    await skipDays(-365);
    expect(objects.status().begins_in_future).toBe(true);
    await skipDays(366);
    expect(objects.status().begins_in_future).toBe(false);
    expect(table.isDeleted(details.parts[0]!.key)).toBe(false);
  });
});

test("with versioning, an object whose time is over stays behind a marker", async () => {
  const { put, after, metastore } = await start({ versioning: "Enabled" });
  await put("a", "old");
  await put("a", "short", { expiresMs: metastore.clock.wallMs() + DAY_MS });
  expect(await after(2)).toEqual(["no a", "short", "old"]);
});

test.each([1, 2, 3, 4, 5, 6])(
  "knows what a name showed at each time, and lists each version once, with seed %i",
  async (seed) => {
    const { objects, put, run, after, metastore, table } = await start({ keep: { seconds: 1e6, sinceMs: 0 } });
    const random = new SeededRandom(seed);
    const pick = <T>(list: readonly T[]) => list[Math.floor(random.next() * list.length)] as T;
    const steps = {
      put: (i: number) => put("a", `v${i}`),
      putIf: (i: number) =>
        put("a", `v${i}`, { expected: objects.findUnguarded(bucket, "a")?.details.etag ?? "absent" }),
      delete: () => run(() => objects.remove(bucket, "a")),
      endMarkers: () => after(0),
      destroy: async () => {
        const version = pick(table.listVersions(bucket, { limit: 2 }).files);
        if (version) await run(() => objects.history.change(version, { kind: "destroy", mayBypass: false }));
      },
    };
    const shown = new Map<number, string | undefined>();
    for (let i = 0; i < 60; i++) {
      if (i >= 30 && i % 10 === 0)
        await run(() => objects.bucketRequests.set(bucket, { versioning: pick(["Enabled", "Suspended"]) }));
      await pick(Object.values(steps))(i);
      shown.set(metastore.clock.wallMs(), objects.findUnguarded(bucket, "a")?.details.etag);
      await run(async () => undefined);
      const all = table.listVersions(bucket, { limit: 99 }).files;
      const behind = all.map(
        (each) => table.listVersions(bucket, { limit: 1, below: { name: "a", id: versionIdOf(each) } }).files,
      );
      expect(behind.flat()).toEqual(all.slice(1));
    }
    const found = [...shown.keys()].map((atMs) => table.listAt(bucket, { limit: 9, atMs }).files[0]?.details.etag);
    expect(found).toEqual([...shown.values()]);
  },
);

test("an object that a conditional write creates after a deletion is the latest in its history", async () => {
  // A single node orders conditions by its clock.
  const { objects, put, run, after, metastore, table } = await start({ keep: { seconds: 1e6, sinceMs: 0 } }, 3);
  const remove = () => run(() => objects.remove(bucket, "a")).then(() => after(0));
  await put("a", "first");
  await remove();
  const { publication } = await put("a", "second", { expected: "absent" });
  expect(publication.order.baseMs).toBe(0);
  const atMs = metastore.clock.wallMs();
  const etags = ({ files: listed }: Listing<Version>) => listed.map((each) => storedFormOf(each).details.etag);
  expect(etags(table.listVersions(bucket, { limit: 9, withEnded: true }))).toEqual(["second", undefined, "first"]);
  expect(etags(table.listVersions(bucket, { limit: 9, below: { name: "a", id: "null" } }))).toEqual([]);
  expect(etags(table.listChanges(bucket, { limit: 9, atMs, isKept: true }))).toEqual([]);
  await run(async () => undefined);
  await remove();
  expect(etags(table.listAt(bucket, { limit: 9, atMs }))).toEqual(["second"]);
  expect(etags(table.listDeleted(bucket, { limit: 9 }))).toEqual(["second"]);
});

test("a longer period for keeping does not make the forgotten past look empty", async () => {
  const { objects, put, run, after, metastore, options } = await start();
  await put("a", "forgotten");
  const atMs = metastore.clock.wallMs();
  await run(async () => undefined);
  await put("a", "current");
  await after(1);
  const restarted = new History({ ...options, keyring: new Keyring(), onRemoval: jest.fn(), keepMs: 7 * DAY_MS });
  for (const history of [objects.history, restarted]) {
    expect((await run(() => history.listChanges(bucket, { limit: 9 }, atMs))).files).toMatchObject([
      { change: "unknown" },
    ]);
  }
});

test("a database ignores a peer that ends noncurrent versions", async () => {
  const { put, table, objects, run } = await start();
  await put("a", "null");
  await run(() => objects.bucketRequests.set(bucket, { versioning: "Enabled" }));
  const { id } = await put("a", "one");
  await put("a", "two");
  const other = openTable(":memory:", "other");
  const rows = [...table.changes({})].map((row) => (row.id === id ? { ...row, state: "gone" as const } : row));
  other.transaction(() => other.apply(rows, { seen: table.versionVector(), purged: {}, isComplete: false } as never));
  expect(other.listVersions(bucket, { limit: 9 }).files.map((each) => storedFormOf(each).details.etag)).toEqual([
    "two",
    "one",
    "null",
  ]);
  expect(other.totals()).toEqual([{ bucket, files: 1, bytes: 1, old: { files: 2, bytes: 2 } }]);
});

test("a bucket keeps replaced objects for its own period, also if it is deleted", async () => {
  const { put, after, table, objects, run } = await start({ keep: { seconds: 3 * 86_400, sinceMs: 0 } });
  const replaced = [await put("a", "1"), await put("a", "1", { bucket: "other" })];
  await run(() => Promise.all([objects.remove(bucket, "a"), objects.remove("other", "a")]));
  await run(() => objects.bucketRequests.remove(bucket));
  const areRemoved = () => replaced.map(({ details }) => details.parts.every(({ key }) => table.isDeleted(key)));
  expect([await after(2).then(areRemoved), await after(2).then(areRemoved)]).toEqual([
    [false, true],
    [true, true],
  ]);
});

test("a new keep period is dated by the time that most clocks have reached, not by one that is ahead", async () => {
  const { objects, metastore } = await start({ keep: { seconds: 60, sinceMs: 0 } });
  const nowMs = metastore.clock.wallMs() + DAY_MS;
  jest.spyOn(metastore.clock, "certainMs").mockReturnValue(nowMs);
  jest.spyOn(metastore.clock, "wallMs").mockReturnValue(nowMs + DAY_MS);
  expect(objects.history.keepSetting(bucket, 600)).toEqual({ seconds: 600, sinceMs: nowMs - 60_000 });
});
