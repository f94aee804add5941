import { DAY_MS } from "../../../../src/core/limits.ts";
import { PURGED_PLACES } from "../../../../src/model/metadata/store/versions/purged-places.ts";
import { KEEP_MS, type ObjectNode, openObjectNodes } from "../../../support/metadata/object-nodes.ts";

const { signal } = new AbortController();

async function setUp(options: Parameters<typeof openObjectNodes>[0] = {}) {
  const nodes = await openObjectNodes(options);
  const { a, clock, drives, finish } = nodes;
  const later = async <T>(work: () => Promise<T>) => {
    await clock.advance(1_000);
    return finish(work());
  };
  return {
    ...nodes,
    put: (name: string, text: string) => later(() => a.put(text, { name })),
    remove: (name: string) => later(() => a.objects.remove("docs", name)),
    purge: (name: string) => later(() => a.objects.placePurges.purgeObjects({ bucket: "docs", name })),
    collect: (node: ObjectNode = a) => later(() => node.collector.step(signal)),
    isStored: (text: string) => [...drives[0].blobs.values()].some((bytes) => Buffer.from(bytes).includes(text)),
  };
}

test("the purge of a key removes its deleted and overwritten versions, and nothing else", async () => {
  const { put, remove, purge, collect, isStored } = await setUp();
  await put("env", "first secret");
  await put("env", "second secret");
  await remove("env");
  await put("env", "current text");
  for (const name of ["env-example", "env/below"]) {
    await put(name, `text of ${name}`);
    await remove(name);
  }
  const { versions } = await purge("env");
  await collect();

  expect(versions).toEqual({ deleted: 2, current: 1, noncurrent: 0, incomplete: false });
  expect(["first secret", "second secret"].filter(isStored)).toEqual([]);
  const others = ["current text", "text of env-example", "text of env/below"];
  expect(others.filter(isStored)).toEqual(others);
});

test("the purge of a prefix removes more than a page of versions, but none that is deleted later", async () => {
  const { a, put, remove, purge, collect, isStored } = await setUp();
  for (let i = 0; i < 150; i++) {
    await a.put("a secret", { name: `old/${i}` });
    await a.objects.remove("docs", `old/${i}`);
  }
  await put("old/late", "deleted later");
  await purge("old/");
  await remove("old/late");
  await collect();

  expect(isStored("a secret")).toBe(false);
  expect(isStored("deleted later")).toBe(true);
});

test("a purge does not count as carried out before most clocks have reached its time", async () => {
  const { a, clock, put, remove, purge, collect, isStored } = await setUp();
  await put("env", "a secret");
  const beforeDeletionMs = clock.wallMs();
  await remove("env");
  await purge("env");
  const certainMs = jest.spyOn(a.metastore.clock, "certainMs").mockReturnValue(beforeDeletionMs);
  expect(await collect()).toHaveProperty("afterMs");
  expect(a.collector.collectedPurgeMark).toBe(0);

  certainMs.mockRestore();
  await collect();
  expect(isStored("a secret")).toBe(false);
  expect(a.collector.collectedPurgeMark).toBe(a.metastore.table.purgeMark());
});

test("a rollback deletes no object whose earlier version was purged, but still undoes others", async () => {
  const { a, clock, put, purge, collect, finish } = await setUp();
  await put("env", "a secret");
  await put("report", "right");
  await clock.advance(1_000);
  const atMs = clock.wallMs();
  for (const name of ["env", "report", "added"]) await put(name, "later");
  await purge("env");
  await collect();

  const { files } = await finish(a.objects.history.listChanges("docs", { limit: 10 }, atMs));
  const changes = Object.fromEntries(files.map(({ name, change }) => [name, change]));
  expect(changes).toEqual({ env: "unknown", report: "replaced", added: "added" });
});

test("only the removal of purged data gives a node more to erase", async () => {
  const { a, clock, put, remove, purge, collect, isStored } = await setUp();
  for (const name of ["env", "other"]) {
    await put(name, `text of ${name}`);
    await remove(name);
  }
  await purge("env");
  const atPurge = a.metastore.table.erasureTask();
  await collect();
  const afterRemoval = a.metastore.table.erasureTask();
  await clock.advance(2 * KEEP_MS);
  await collect();

  expect(afterRemoval).not.toBe(atPurge);
  expect(isStored("text of other")).toBe(false);
  expect(a.metastore.table.erasureTask()).toBe(afterRemoval);
});

test("the record of a purge goes after the keep period, but not before all members have finished", async () => {
  const { a, b, clock, network, put, remove, purge, collect } = await setUp();
  const finishOn = async ({ metastore, replicator }: ObjectNode) => {
    await metastore.write("finishErasure", metastore.table.erasureTask() as string, replicator.self, []);
    await network.round();
  };
  const stateOfRecord = () => a.metastore.records.get(PURGED_PLACES, "docs/env").state;
  await put("env", "a secret");
  await remove("env");
  await purge("env");
  await collect();
  await finishOn(a);
  await clock.advance(KEEP_MS + 2 * DAY_MS);
  await collect();
  expect(stateOfRecord()).toBe("present");

  await collect(b);
  await finishOn(b);
  await collect();
  expect(stateOfRecord()).toBe("absent");
});
