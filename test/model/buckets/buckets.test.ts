import { SMALLEST_BYTES, setBudget } from "../../../src/core/memory/budget.ts";
import { Buckets } from "../../../src/model/buckets/buckets.ts";
import { partsOf } from "../../../src/model/metadata/internal-objects.ts";
import type { ObjectLocation } from "../../../src/model/metadata/protocol/metadata-protocol.ts";
import type { ChangesPart } from "../../../src/model/metadata/protocol/replication-protocol.ts";
import type { MetadataStore } from "../../../src/model/metadata/store/metadata-store.ts";
import { openMetadataStore } from "../../conformance/metadata-store.ts";
import { outcomeOf } from "../../support/fakes/stub.ts";
import { failingAfter } from "../../support/metadata/rows.ts";

async function* later(parts: Iterable<ChangesPart>): AsyncGenerator<ChangesPart> {
  yield* parts;
}

test("changes of different settings through two nodes at the same moment both count", async () => {
  const metastores = [await openMetadataStore(":memory:"), await openMetadataStore(":memory:")] as const;
  const [a, b] = metastores;
  const buckets = [new Buckets(a), new Buckets(b)] as const;
  await buckets[0].set("photos", { createdMs: 1, acl: "public-read" });
  await b.apply(later(a.changes(b.table.versionVector())));
  await buckets[0].set("photos", { acl: "private" });
  await buckets[1].set("photos", { tags: { team: "web" } });
  await buckets[1].set("photos", { ttlSeconds: 60 });
  await b.apply(later(a.changes(b.table.versionVector())));
  await a.apply(later(b.changes(a.table.versionVector())));
  const expected = { createdMs: 1, acl: "private", tags: { team: "web" }, ttlSeconds: 60 };
  expect(buckets.map((each) => each.settings("photos"))).toMatchObject([expected, expected]);
  await buckets[0].remove("photos");
  expect(buckets[0].exists("photos")).toBe(false);
  expect(buckets[0].settings("photos").tags).toBeNull();
  for (const metastore of metastores) await metastore.close();
});

const CORS = [{ origins: ["*"], methods: ["GET"], headers: [], exposed: [] }];

/** Sets a ttl as version 0.1 does: in the common row, which has no stamp. */
async function setAsOlderVersion(metastore: MetadataStore, ttlSeconds: number): Promise<void> {
  const details = JSON.stringify({ parts: [], metadata: { settings: JSON.stringify({ ttlSeconds }) } });
  const row = { id: metastore.newId(), bucket: "", name: "buckets/photos", expiresMs: null, sizeBytes: 0, details };
  await metastore.write("restore", row);
  metastore.recordChanges++;
}

test.each([0, 1])("a rule stays removed if another node changes CORS at the same moment (order %i)", async (first) => {
  const a = await openMetadataStore(":memory:");
  const b = await openMetadataStore(":memory:");
  await setAsOlderVersion(a, 60);
  await b.apply(later(a.changes({})));
  const changes = [{ ttlSeconds: null }, { cors: CORS, maxBytes: 5 }];
  await new Buckets(a).set("photos", changes[first]!);
  await new Buckets(b).set("photos", changes[1 - first]!);
  await b.apply(later(a.changes(b.table.versionVector())));
  await a.apply(later(b.changes(a.table.versionVector())));
  for (const each of [a, b])
    expect(new Buckets(each).settings("photos")).toMatchObject({ ...changes[0], ...changes[1] });
});

test("a rule of an older release counts, and applies to older objects only when it is set again", async () => {
  const metastore = await openMetadataStore(":memory:");
  const buckets = new Buckets(metastore);
  await buckets.set("photos", { ttlSeconds: 1 });
  await setAsOlderVersion(metastore, 60);
  expect(buckets.rule("photos")).toMatchObject({ ttlSeconds: 60, coversLegacyObjects: false });
  await buckets.set("photos", { cors: CORS });
  expect(buckets.rule("photos")).toMatchObject({ ttlSeconds: 60, coversLegacyObjects: false });
  await buckets.set("photos", { ttlSeconds: 90 });
  expect(buckets.rule("photos")).toMatchObject({ ttlSeconds: 90, coversLegacyObjects: true });
  const common = metastore.table.find("", "buckets/photos")!.details.metadata["settings"]!;
  expect(JSON.parse(common)).toEqual({ ttlSeconds: 90, maxBytes: null, createdMs: null, cors: CORS });
});

test("a bucket is not listed for a deletion that waits for a node that is down", async () => {
  const metastore = await openMetadataStore(":memory:");
  await metastore.write("putDeleteMarker", "photos", "cat.jpg", metastore.newId());
  expect(new Buckets(metastore).list()).toEqual([]);
});

test("numbers are whole and above 0, and a ttl is at most a thousand years", async () => {
  const buckets = new Buckets(await openMetadataStore(":memory:"));
  await buckets.set("photos", { ttlSeconds: 31_557_600_000 });
  for (const changes of [{ ttlSeconds: 31_557_600_001 }, { maxBytes: 0 }, { quotaBytes: 1.5 }])
    await expect(buckets.set("photos", changes)).rejects.toMatchObject({ code: "BAD_REQUEST" });
});

test("a quota alone makes no bucket, and outlasts its removal", async () => {
  const buckets = new Buckets(await openMetadataStore(":memory:"));
  await buckets.set("photos", { quotaBytes: 5, acl: "private" });
  expect(buckets.hasSettings("photos")).toBe(true);
  await buckets.remove("photos");
  expect([buckets.hasSettings("photos"), buckets.list(), buckets.listWithQuotas()]).toEqual([false, [], ["photos"]]);
  expect([5, 6].map((size) => outcomeOf(() => buckets.checkQuota({ bucket: "photos", name: "a" }, size)))).toEqual([
    undefined,
    "QUOTA_EXCEEDED",
  ]);
});

test("an object in a bucket above its quota may be replaced by one that is not larger", async () => {
  const metastore = await openMetadataStore(":memory:");
  const buckets = new Buckets(metastore);
  const id = metastore.newId();
  const object = { bucket: "photos", name: "a" };
  await metastore.write("publish", id, { ...object, id, expiresMs: null, sizeBytes: 9, details: '{"parts":[]}' });
  await buckets.set("photos", { quotaBytes: 5 });
  expect([9, 10].map((size) => outcomeOf(() => buckets.checkQuota(object, size)))).toEqual([
    undefined,
    "QUOTA_EXCEEDED",
  ]);
});

test("a change of settings or the deletion of a bucket takes effect as a whole or not at all", async () => {
  const metastore = await openMetadataStore(":memory:");
  const buckets = new Buckets(metastore);
  const changes = { acl: "public-read", ownership: "BucketOwnerEnforced", ttlSeconds: 1 } as const;
  for (const [change, expected] of [
    [() => buckets.set("photos", changes), changes],
    [() => buckets.remove("photos"), { acl: "private", ttlSeconds: null }],
  ] as const) {
    const before = buckets.settings("photos");
    await expect(failingAfter(metastore, 0, change)).rejects.toThrow("full");
    expect(buckets.settings("photos")).toEqual(before);
    await failingAfter(metastore, 1, change);
    expect(buckets.settings("photos")).toMatchObject(expected);
  }
  await expect(buckets.set("X", {})).rejects.toMatchObject({ code: "BAD_REQUEST" });
});

test("the settings of 10,000 buckets stay in memory, but not those of any number", async () => {
  const metastore = await openMetadataStore(":memory:");
  metastore.records.get = () => ({ state: "absent" }); // saves the queries
  const buckets = new Buckets(metastore);
  const first = buckets.rule("0");
  const second = buckets.rule("1");
  for (let i = 2; i < 10_000; i++) buckets.rule(`${i}`);
  expect(buckets.rule("0")).toBe(first);
  for (let i = 10_000; i < 100_000; i++) buckets.rule(`${i}`);
  expect(buckets.rule("1")).not.toBe(second);
});

test("corrupt notification rules refuse uploads, whose events would be lost, until they are set again", async () => {
  const metastore = await openMetadataStore(":memory:");
  const eventRules = [{ id: "", arn: "a", target: "hook", events: ["s3:ObjectCreated:*"], prefix: "", suffix: "" }];
  const buckets = new Buckets(metastore);
  await buckets.set("photos", { eventRules });
  metastore.table.exec("UPDATE versions SET details = replace(details, 'hook', 'hooj')");
  const upload = () => outcomeOf(() => buckets.checkQuota({ bucket: "photos", name: "a" }, 1));
  expect(upload()).toBe("DONT_KNOW");
  await buckets.set("photos", { eventRules });
  expect(upload()).toBeUndefined();
});

test("uploads read a bucket's notification rules only once, even if those of all buckets exceed the cache", async () => {
  const metastore = await openMetadataStore(":memory:");
  setBudget(SMALLEST_BYTES);
  const buckets = new Buckets(metastore);
  setBudget(Number.POSITIVE_INFINITY);
  const prefix = "p".repeat(500_000);
  const eventRules = [{ id: "", arn: "a", target: "hook", events: ["s3:ObjectCreated:*"], prefix, suffix: "" }];
  const names = ["one", "two", "three", "four"];
  for (const bucket of names) await buckets.set(bucket, { eventRules });
  for (const bucket of names) buckets.checkQuota({ bucket, name: "a" }, 1);
  const get = jest.spyOn(metastore.records, "get");
  for (const bucket of names) buckets.checkQuota({ bucket, name: "a" }, 1);
  expect(get).not.toHaveBeenCalled();
  await metastore.close();
});

describe("the parts in a bucket with a quota", () => {
  async function withQuota(quotaBytes: number) {
    const metastore = await openMetadataStore(":memory:");
    const buckets = new Buckets(metastore);
    await buckets.set("photos", { quotaBytes });
    const rowOf = (location: ObjectLocation, sizeBytes: number) => {
      return { ...location, id: metastore.newId(), expiresMs: null, sizeBytes, details: '{"parts":[]}' };
    };
    const begin = async (bucket: string, name: string) => {
      const upload = rowOf({ bucket, name }, 0);
      await metastore.write("begin", upload);
      return partsOf(upload.id);
    };
    const add = async (part: ObjectLocation, sizeBytes: number, through = metastore) => {
      const row = rowOf(part, sizeBytes);
      await through.write("publish", row.id, row);
    };
    return { metastore, buckets, begin, add };
  }

  test("are not added up for each new one, even if another bucket has more than the quota", async () => {
    const { metastore, buckets, begin, add } = await withQuota(100);
    await add((await begin("other", "large")).at("1"), 1_000);
    const parts = await begin("photos", "film");
    const sums = jest.spyOn(metastore.table, "unfinishedBytes");
    for (let number = 1; number <= 100; number++) {
      buckets.checkQuota(parts.at(`${number}`), 1);
      await add(parts.at(`${number}`), 1);
    }
    expect(sums).toHaveBeenCalledTimes(1);
    expect(outcomeOf(() => buckets.checkQuota(parts.at("101"), 1))).toBe("QUOTA_EXCEEDED");
    expect(outcomeOf(() => buckets.checkQuota(parts.at("100"), 1))).toBeUndefined();
  });

  test("count when they arrive from a peer, and not after they have ended", async () => {
    const { metastore, buckets, begin, add } = await withQuota(10);
    const own = await begin("photos", "a");
    const other = await begin("photos", "b");
    buckets.checkQuota(own.at("1"), 10);
    const peer = await openMetadataStore(":memory:");
    await add(other.at("1"), 6, peer);
    await metastore.apply(later(peer.changes(metastore.table.versionVector())));
    expect(outcomeOf(() => buckets.checkQuota(own.at("1"), 5))).toBe("QUOTA_EXCEEDED");
    await metastore.write("remove", other.bucket, other.at("1").name);
    expect(outcomeOf(() => buckets.checkQuota(own.at("1"), 10))).toBeUndefined();
  });
});
