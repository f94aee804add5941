import type { DatabaseSync } from "node:sqlite";
import { silentLogger } from "../../../../src/core/log.ts";
import { SystemRandom } from "../../../../src/core/random.ts";
import { Buckets } from "../../../../src/model/buckets/buckets.ts";
import { Expiry, endExpired } from "../../../../src/model/buckets/expiry.ts";
import { partsOf } from "../../../../src/model/metadata/internal-objects.ts";
import { SYSTEM_BUCKET } from "../../../../src/model/metadata/object-version.ts";
import { decodePublication } from "../../../../src/model/metadata/store/format/codec.ts";
import type { StoredDetails } from "../../../../src/model/metadata/store/format/stored-row.ts";
import { UNFINISHED } from "../../../../src/model/metadata/store/format/stored-row.ts";
import { MetadataStore } from "../../../../src/model/metadata/store/metadata-store.ts";
import { openTable } from "../../../../src/model/metadata/store/table.ts";
import { ManualClock } from "../../../support/fakes/manual-clock.ts";
import { stub } from "../../../support/fakes/stub.ts";
import { unwiredNode } from "../../../support/fakes/unwired-node.ts";
import { addObject } from "../../../support/metadata/rows.ts";

/** A bucket with 500 expired files. Other nodes need `spreadMs` for each step. */
async function expiredFiles(spreadMs = 0, log = silentLogger()) {
  const clock = new ManualClock();
  const metastore = await MetadataStore.open({
    hooks: unwiredNode().metastore,
    path: ":memory:",
    clock,
    random: new SystemRandom(),
    log,
  });
  const buckets = new Buckets(metastore);
  await buckets.set("docs", { ttlSeconds: 60 });
  for (let i = 0; i < 500; i++) await addObject(metastore, "docs", `file ${i}`);
  await clock.advance(120_000);
  const replicator = { write: () => clock.advance(spreadMs) } as never;
  return {
    metastore,
    end: (ttlSeconds: number | null) => endExpired({ metastore, buckets, replicator, clock }, "docs", ttlSeconds),
    left: () => buckets.totals()[0]?.files ?? 0,
  };
}

test.each([
  [null, 0],
  [61, 0],
  [60, 500],
])("ends expired objects before a ttl of 60 becomes %s only if they would return", async (ttlSeconds, expected) => {
  const { end, left } = await expiredFiles();
  await end(ttlSeconds);
  expect(left()).toBe(expected);
});

test("refuses to remove a ttl after 20 seconds of work, which the next request continues", async () => {
  const { end, left } = await expiredFiles(10_000);
  await expect(end(null)).rejects.toMatchObject({ code: "DONT_KNOW" });
  expect(left()).toBe(100);
  await end(null);
  expect(left()).toBe(0);
});

test("lists an object as deleted while its deletion waits for a node that is down", async () => {
  const { metastore } = await expiredFiles();
  await metastore.write("putDeleteMarker", "docs", "file 7", metastore.newId());
  expect(metastore.table.listDeleted("docs", { limit: 10 }).files).toMatchObject([{ name: "file 7" }]);
});

test("ends objects whose ids clock skew has moved into the future", async () => {
  const { metastore, end, left } = await expiredFiles();
  await metastore.write("putDeleteMarker", "other", "name", "0f".padEnd(32, "0"));
  await addObject(metastore, "docs", "with a later id");
  await end(null);
  expect(left()).toBe(0);
});

test("does not date an object by the id of an upload that failed", async () => {
  const { metastore } = await expiredFiles();
  const id = "0f".padEnd(32, "0");
  await metastore.write("begin", { id, bucket: "docs", name: "a", expiresMs: null, sizeBytes: 0, details: "{}" });
  await metastore.write("abandon", id);
  await addObject(metastore, "docs", "a");
  expect(metastore.find("docs", "a")?.publication).toMatchObject({ isRecorded: true, atMs: metastore.clock.wallMs() });
});

test("an object expires at its millisecond, and an older release's TTL spares older objects", () => {
  const expiry = new Expiry(
    { rule: () => ({ ttlSeconds: 2, coversLegacyObjects: false }), history: () => ({}) },
    { certainMs: () => 2_005 },
  );
  const files: Partial<StoredDetails>[] = [
    { modifiedMs: 5, shownMs: 5 },
    { modifiedMs: 6, shownMs: 6 },
    { modifiedMs: 5 },
  ];
  expect(
    files.map((details) =>
      expiry.isOver(stub({ expiresMs: null, details, publication: decodePublication("", details) })),
    ),
  ).toEqual([true, false, false]);
});

/** Changes a row as a failing disk would. */
function damage({ table }: MetadataStore, name: string, from: string, to: string): void {
  const sql = "UPDATE versions SET details = replace(details, ?, ?) WHERE name = ?";
  (table as unknown as { db: DatabaseSync }).db.prepare(sql).run(from, to, name);
}

test("ends the expired objects behind one whose time is damaged", async () => {
  const { metastore, end, left } = await expiredFiles();
  await addObject(metastore, "docs", "new");
  damage(metastore, "new", '"modifiedMs":0', '"modifiedMs":-1');
  await end(null);
  expect(left()).toBe(1);
});

test.each(["buckets/docs", "bucket-ttl/docs", "bucket-max-bytes/docs"])(
  "applies no rule that deletes files while the row %s is damaged",
  async (name) => {
    const { metastore } = await expiredFiles();
    const buckets = new Buckets(metastore);
    const rules = { ttlSeconds: 9_000, maxBytes: 9_000 };
    await buckets.set("docs", rules);
    const intact = [...metastore.table.changes({})].filter((row) => row.name === name && row.state === "live");
    damage(metastore, name, ":9000", ":1000");
    expect(buckets.settings("docs")).toMatchObject({ ttlSeconds: null, maxBytes: null });
    await metastore.write("restoreDamaged", intact);
    expect(buckets.settings("docs")).toMatchObject(rules);
  },
);

test("does not copy a damaged setting into a new row", async () => {
  const { metastore } = await expiredFiles();
  damage(metastore, "bucket-ttl/docs", ":60", ":20");
  await new Buckets(metastore).set("docs", { cors: [] });
  const { details } = metastore.find(SYSTEM_BUCKET, "buckets/docs")!;
  expect(JSON.parse(details.metadata["settings"]!)).toMatchObject({ ttlSeconds: 60 });
});

test.each([
  ["keeps", "in parts", 86_399_999, -1],
  ["removes", "in parts", 86_400_000, -1],
  ["removes", "in parts", 0, 0],
  ["removes", "in one piece", 0, -1],
])("%s the bytes of a deleted upload %s after %i ms, if all have %i more changes", async (does, how, ageMs, more) => {
  const table = openTable(":memory:", "own");
  const details = JSON.stringify({ parts: [], sha1: how === "in parts" ? "" : "a".repeat(40) });
  table.nowMs = 1_000;
  table.begin({ id: "01", bucket: "docs", name: "a", expiresMs: null, sizeBytes: 1, details });
  table.publish("01");
  table.remove("docs", "a");
  table.nowMs += ageMs;
  const settled = { own: table.versionVector()["own"]! + more, other: 100 };
  expect(table.beginRemoval(table.nowMs, 10, 0, settled)).toHaveLength(does === "removes" ? 1 : 0);
});

test("keeps the parts of an aborted upload until no member can have completed it", () => {
  const table = openTable(":memory:", "own");
  const id = "1".repeat(32);
  const key = `sha1:${"a".repeat(40)}`;
  table.begin({
    id,
    bucket: "docs",
    name: "a",
    expiresMs: null,
    sizeBytes: UNFINISHED,
    details: '{"parts":[],"sha1":""}',
  });
  const details = JSON.stringify({ parts: [{ key }], sha1: "a".repeat(40) });
  table.begin({
    id: "02",
    bucket: SYSTEM_BUCKET,
    name: `${partsOf(id).prefix}00001`,
    expiresMs: null,
    sizeBytes: 1,
    details,
  });
  table.publish("02");
  const beforeAbort = table.versionVector();
  table.endAll([id]);
  table.nowMs += 30 * 86_400_000;
  expect(table.beginRemoval(table.nowMs, 10, 0, beforeAbort)).toEqual([]);
  expect(table.beginRemoval(table.nowMs, 10, 0, table.versionVector())).toHaveLength(2);
  expect(table.all("SELECT key FROM deleted_blobs")).toEqual([{ key }]);
});

test("reports damaged settings, and replaces them only with new rules", async () => {
  const error = jest.fn();
  const { metastore } = await expiredFiles(0, stub({ error }));
  const buckets = new Buckets(metastore);
  damage(metastore, "buckets/docs", ":60", ":20");
  for (const some of [{ cors: [] }, { ttlSeconds: 5 }, { maxBytes: 5 }]) {
    await expect(buckets.set("docs", some)).rejects.toMatchObject({ code: "DONT_KNOW" });
  }
  await buckets.set("docs", { ttlSeconds: 5, maxBytes: null });
  expect(buckets.settings("docs").ttlSeconds).toBe(5);
  expect(error.mock.calls).toEqual([[{ record: "buckets/docs" }, expect.stringContaining("damaged")]]);
});
