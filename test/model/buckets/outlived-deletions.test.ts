import { accessSettingsOf, protectionsOf } from "../../../src/model/buckets/restrictions.ts";
import type { BucketSettings } from "../../../src/model/buckets/settings.ts";
import { POLICY } from "../../../src/model/buckets/settings-records.ts";
import { settingsOfPolicy } from "../../../src/model/iam/policy/bucket-policy.ts";
import { etagOf, type ObjectVersion } from "../../../src/model/metadata/object-version.ts";
import { idAt } from "../../../src/model/metadata/store/order.ts";
import { restoreVersion } from "../../../src/model/objects/restore.ts";
import { allow, deny, forEverybody } from "../../support/access/policies.ts";
import { streamOf, stub } from "../../support/fakes/stub.ts";
import { bodyOf, OBJECT, type ObjectNode, openObjectNodes } from "../../support/metadata/object-nodes.ts";

const DENIAL = deny("GetObject", "docs/secret/*");
const GRANT = allow("GetObject", "docs/*");
const BLOCK = {
  BlockPublicAcls: true,
  IgnorePublicAcls: false,
  BlockPublicPolicy: false,
  RestrictPublicBuckets: false,
};
const PROTECTIONS = {
  versioning: "Enabled",
  objectLock: { byDefault: { mode: "GOVERNANCE", days: 1 } },
  publicAccessBlock: BLOCK,
  ownership: "BucketOwnerEnforced",
} as const;

const UNVERSIONED = { versioning: undefined, objectLock: undefined };

const policyOf = (...statements: object[]) => settingsOfPolicy(forEverybody(...statements), "docs");
const settingsAt = (node: ObjectNode) => node.objects.buckets.settings("docs");
const effectsAt = (node: ObjectNode) =>
  JSON.parse(settingsAt(node).policy ?? '{"Statement":[]}').Statement.map(({ Effect }: { Effect: string }) => Effect);

function idsFrom(firstMs: number): () => string {
  let ms = firstMs;
  return () => idAt(ms++).padEnd(32, "0");
}

/** A restricted bucket on three nodes. */
async function openBucket(more: Partial<BucketSettings> = {}) {
  const nodes = await openObjectNodes({ names: "abc" });
  const { a, network, finish } = nodes;
  await finish(a.objects.bucketRequests.create("docs", { ...policyOf(DENIAL, GRANT), ...PROTECTIONS, ...more }));
  const reunite = async () => {
    network.apart = "";
    for (let count = 0; count < 3; count++) await finish(network.round());
  };
  await reunite();
  return { ...nodes, reunite };
}

/** Node b stores the deletion, and crashes before any peer has it. The bucket then gets an object. */
async function openWithLateDeletion() {
  const nodes = await openBeforeLateDeletion();
  await nodes.finish(nodes.a.put("confidential"));
  return nodes;
}

/** Node b publishes an object, and is silent while the bucket is deleted. */
async function openWithLateObject(more: Partial<BucketSettings> = {}) {
  const nodes = await openBucket(more);
  const { a, b, finish } = nodes;
  await nodes.partition();
  const upload = { id: b.metastore.newId(), object: OBJECT, follows: b.objects.buckets.deleted.followed("docs") };
  const { row } = await finish(b.objects.uploads.store(upload, bodyOf("confidential")));
  await finish(b.metastore.write("publish", row.id));
  await finish(a.objects.bucketRequests.remove("docs"));
  return nodes;
}

/** Node b has stored the deletion, and no peer has it yet. */
async function openBeforeLateDeletion(more: Partial<BucketSettings> = {}) {
  const nodes = await openBucket(more);
  await nodes.partition();
  await nodes.finish(nodes.b.objects.buckets.remove("docs"));
  await nodes.clock.advance(60_000);
  return nodes;
}

describe.each([
  { late: "deletion", open: openWithLateDeletion },
  { late: "object", open: openWithLateObject },
])("a bucket that has outlived its deletion because of a late $late", ({ open }) => {
  test("keeps its restrictions on all nodes, but not its grants", async () => {
    const { a, b, reunite } = await open();
    await reunite();
    for (const node of [a, b]) {
      expect(await node.textOf(node.current())).toBe("confidential");
      expect(settingsAt(node)).toMatchObject(PROTECTIONS);
      expect(effectsAt(node)).toEqual(["Deny"]);
    }
  });

  test("locks new objects", async () => {
    const { b, reunite, finish } = await open();
    await reunite();
    const { version } = await finish(b.put("next"));
    expect(version.details).toMatchObject({ isVersioned: true, retention: { mode: "GOVERNANCE" } });
  });

  test("makes a request begin again that was authorized before its node had both", async () => {
    const { a, b, network, finish } = await open();
    network.apart = "";
    const deleter = [a, b].find((node) => !node.current()) as ObjectNode;
    const reading = finish(deleter.objects.find("docs", "a"));
    if (deleter === b) await expect(reading).rejects.toThrow("has just got its restrictions back");
    else await reading.catch(() => undefined); // Its quorum need not include the node with the object.
    expect(deleter.current() === null || effectsAt(deleter).includes("Deny")).toBe(true);
  });

  test("gets them as ordinary settings, which older releases know", async () => {
    const { a, b, reunite, finish } = await open();
    await reunite();
    const before = settingsAt(b);
    await finish(a.objects.buckets.takeOverOutlived());
    await reunite();
    expect(b.objects.buckets.deleted.outlivedNames()).toEqual([]);
    expect(b.metastore.records.get(POLICY, "docs")).toMatchObject({ value: { settings: { policy: before.policy } } });
    expect(accessSettingsOf(settingsAt(b))).toEqual(accessSettingsOf(before));
    expect(settingsAt(b)).toMatchObject(PROTECTIONS);
  });

  test("lets its owner lift one of them for good, and keeps the others", async () => {
    const { a, b, reunite, finish } = await open();
    await reunite();
    await finish(b.objects.bucketRequests.set("docs", policyOf(GRANT)));
    await finish(a.metastore.write("setAttributes", a.current()?.id as string, { tags: { seen: "again" } }));
    await reunite();
    for (const node of [a, b]) {
      expect(effectsAt(node)).toEqual(["Allow"]);
      expect(settingsAt(node)).toMatchObject(PROTECTIONS);
    }
  });
});

test("a new bucket of the name keeps its own restrictions, and does not publish the late object", async () => {
  const { a, b, reunite, finish } = await openWithLateObject();
  const own = policyOf(deny("DeleteObject", "docs/*"), allow("ListBucket", "docs"));
  await finish(a.objects.bucketRequests.create("docs", { ...own, acl: "public-read" }));
  await reunite();
  expect(effectsAt(b)).toEqual(["Deny", "Deny"]);
  expect(b.objects.buckets.isPublic(OBJECT)).toBe(false);
});

describe.each([
  { by: "CreateBucket", create: (node: ObjectNode) => node.objects.bucketRequests.create("docs", {}) },
  { by: "an upload", create: (node: ObjectNode) => node.put("of the new owner", { name: "first" }) },
])("a bucket that was created by $by after the deletion of one with a compliance retention", ({ create }) => {
  async function openSuccessor() {
    const nodes = await openWithLateObject({ objectLock: { byDefault: { mode: "COMPLIANCE", years: 10 } } });
    await nodes.finish<unknown>(create(nodes.a));
    await nodes.reunite();
    return nodes;
  }

  test.each([false, true])("gets neither its lock nor its versioning (taken over: %s)", async (isTakenOver) => {
    const { a, b, reunite, finish } = await openSuccessor();
    if (isTakenOver) await finish(a.objects.buckets.takeOverOutlived());
    await reunite();
    for (const node of [a, b]) {
      expect(protectionsOf(settingsAt(node))).toEqual({});
      expect(effectsAt(node)).toEqual(["Deny"]);
      const { version } = await finish(node.put("later", { name: "later" }));
      expect(version.details.retention).toBeUndefined();
      expect(version.details.isVersioned).toBeUndefined();
    }
  });

  test("lets its owner delete the late object, although that has the retention", async () => {
    const { a, finish } = await openSuccessor();
    const late = a.current() as ObjectVersion;
    expect(late.details.retention).toMatchObject({ mode: "COMPLIANCE" });
    await finish(a.objects.history.change(late, { kind: "destroy", mayBypass: false }));
    expect(a.current()).toBeNull();
  });
});

test("a bucket that has outlived its deletion keeps its objects locked after further uploads and settings", async () => {
  const { a, b, reunite, finish } = await openWithLateDeletion();
  await reunite();
  await finish(b.put("next", { name: "next" }));
  await finish(b.objects.bucketRequests.set("docs", { isEncrypted: true }));
  await reunite();
  const destroying = a.objects.history.change(a.current() as ObjectVersion, { kind: "destroy", mayBypass: false });
  await expect(finish(destroying)).rejects.toMatchObject({ code: "FORBIDDEN" });
  expect(settingsAt(a)).toMatchObject(PROTECTIONS);
});

test("an upload after a completed deletion starts a new bucket, also for a node that learns of both at once", async () => {
  const { a, b, reunite, finish, partition } = await openBucket();
  await partition();
  await finish(a.objects.bucketRequests.remove("docs"));
  await finish(a.put("in a new bucket"));
  await reunite();
  expect(effectsAt(b)).toEqual([]);
  expect(settingsAt(b).objectLock).toBeUndefined();
});

test("an object of an older release, which names no deletion, brings no restrictions back", async () => {
  const { a, b, reunite, finish } = await openBucket();
  await finish(a.objects.bucketRequests.remove("docs"));
  const { row } = await finish(b.objects.uploads.store({ id: b.metastore.newId(), object: OBJECT }, bodyOf("new")));
  await finish(b.metastore.write("publish", row.id));
  await reunite();
  expect(await a.textOf(a.current())).toBe("new");
  expect(effectsAt(a)).toEqual([]);
});

test("an upload is not published if its node hears of the deletion after the upload's last check", async () => {
  const { a, b, clock, reunite, finish, partition } = await openBucket();
  await partition();
  await finish(a.objects.bucketRequests.remove("docs"));
  await clock.advance(1_000); // The id of the upload is greater than that of the deletion.
  const upload = { id: b.metastore.newId(), object: OBJECT, follows: b.objects.buckets.deleted.followed("docs") };
  const { row } = await finish(b.objects.uploads.store(upload, bodyOf("late")));
  await reunite();
  expect(await finish(b.metastore.write("publish", row.id))).toBeNull();
});

test("a bucket whose only object has expired stays deleted", async () => {
  const { a, b, clock, reunite, finish } = await openBucket(UNVERSIONED);
  await finish(a.put("short-lived", { expiresMs: clock.wallMs() + 1_000 }));
  await clock.advance(60_000);
  await reunite();
  await finish(a.objects.bucketRequests.remove("docs"));
  await reunite();
  expect(b.objects.buckets.deleted.outlivedNames()).toEqual([]);
  expect(effectsAt(b)).toEqual([]);
});

test("a bucket whose settings were changed before its deletion stays deleted", async () => {
  const { a, b, reunite, finish, partition } = await openBucket();
  await partition();
  await finish(a.objects.bucketRequests.set("docs", { isEncrypted: true }));
  await finish(a.objects.bucketRequests.remove("docs"));
  await reunite();
  expect(b.objects.buckets.exists("docs")).toBe(false);
});

test("a new bucket of the name gets no restrictions by a change of its settings", async () => {
  const { a, b, reunite, finish, partition } = await openBucket();
  await partition();
  await finish(a.objects.bucketRequests.remove("docs"));
  await finish(a.objects.bucketRequests.create("docs", {}));
  await finish(a.objects.bucketRequests.set("docs", policyOf(GRANT)));
  await reunite();
  expect(effectsAt(b)).toEqual(["Allow"]);
  expect(settingsAt(b).objectLock).toBeUndefined();
});

test("a setting is refused if the deletion has reached the database, but not yet the cached settings", async () => {
  const { a, b, reunite, finish } = await openBucket();
  const follows = b.objects.buckets.deleted.followed("docs");
  await finish(a.objects.bucketRequests.remove("docs"));
  await reunite();
  jest.spyOn(b.objects.buckets.deleted, "followed").mockReturnValue(follows);
  await expect(finish(b.objects.buckets.set("docs", { acl: "public-read" }))).rejects.toThrow("is deleting the bucket");
  await reunite();
  expect(a.objects.buckets.exists("docs")).toBe(false);
});

test("a setting that has lost to the deletion leaves a new bucket alone, although its id is far ahead", async () => {
  const { a, b, clock, reunite, finish, partition } = await openBucket();
  await partition();
  jest.spyOn(b.metastore, "newId").mockImplementation(idsFrom(clock.wallMs() + 3_600_000));
  await finish(b.objects.buckets.set("docs", { isEncrypted: true }));
  await clock.advance(1_000);
  await finish(a.objects.bucketRequests.remove("docs"));
  await finish(a.objects.bucketRequests.create("docs", {}));
  await reunite();
  expect(settingsAt(a).objectLock).toBeUndefined();
  expect(effectsAt(b)).toEqual([]);
});

test("a deletion ends the settings that were made while the clocks were ahead", async () => {
  const { a, clock, reunite, finish } = await openBucket();
  const wallMs = clock.wallMs.bind(clock);
  const wrongClock = jest.spyOn(clock, "wallMs").mockImplementation(() => wallMs() + 600_000);
  await finish(a.objects.bucketRequests.set("docs", { isEncrypted: true }));
  wrongClock.mockRestore();
  await clock.advance(1_000);
  await finish(a.objects.bucketRequests.remove("docs"));
  await reunite();
  await finish(a.objects.bucketRequests.create("docs", {}));
  expect(settingsAt(a).objectLock).toBeUndefined();
});

test("a grant that outlives a late deletion leaves the restrictions, although the clocks were once ahead", async () => {
  const { a, b, clock, reunite, finish, partition } = await openBucket();
  const wallMs = clock.wallMs.bind(clock);
  const wrongClock = jest.spyOn(clock, "wallMs").mockImplementation(() => wallMs() + 600_000);
  await finish(b.objects.buckets.set("docs", { isEncrypted: true }));
  wrongClock.mockRestore();
  await reunite();
  await partition();
  await clock.advance(1_000);
  await finish(b.objects.buckets.remove("docs"));
  await clock.advance(60_000);
  await finish(a.objects.bucketRequests.set("docs", { acl: "public-read", publicAccessBlock: undefined }));
  await reunite();
  expect(effectsAt(a)).toContain("Deny");
  expect(settingsAt(a).objectLock).toBeDefined();
});

describe("before a late deletion arrives", () => {
  test.each([
    ["policy", policyOf(deny("DeleteObject", "docs/*")), ["Deny", "Deny"]],
    ["default encryption", { isEncrypted: true as const }, ["Deny"]],
    ["TTL", { ttlSeconds: 3_600 }, ["Deny"]],
  ])(
    "the %s of the empty bucket is set, and the bucket keeps its other restrictions",
    async (_what, change, effects) => {
      const { a, b, reunite, finish } = await openBeforeLateDeletion();
      await finish(a.objects.bucketRequests.set("docs", change));
      await reunite();
      for (const node of [a, b]) {
        expect(settingsAt(node)).toMatchObject(PROTECTIONS);
        expect(effectsAt(node)).toEqual(effects);
      }
    },
  );

  test("a quota is set, which does not keep the bucket", async () => {
    const { a, reunite, finish } = await openBeforeLateDeletion();
    await finish(a.objects.bucketRequests.set("docs", { quotaBytes: 1_000 }));
    await reunite();
    expect(a.objects.buckets.exists("docs")).toBe(false);
  });

  test("a multipart upload begins, and can't be completed afterwards", async () => {
    const { a, reunite, finish } = await openBeforeLateDeletion();
    const id = await finish(a.multipart.begin(OBJECT));
    const part = await finish(a.multipart.putPart({ id, number: 1 }, bodyOf("confidential")));
    await reunite();
    const parts = [{ number: 1, etag: etagOf(part) }];
    const completing = a.multipart.complete({ id, parts, expected: undefined, check: async () => undefined });
    await expect(finish(completing)).rejects.toThrow("the bucket was deleted during the upload");
    expect(a.current()).toBeNull();
  });

  test.each([
    ["an object", undefined],
    ["a multipart object", ""],
  ])("%s is restored with its former id, and keeps the restrictions", async (_kind, sha1) => {
    const { a, b, clock, reunite, finish } = await openBeforeLateDeletion();
    const body = { take: () => streamOf(Buffer.from("x")), end: async () => undefined };
    const saved = { id: a.metastore.newId(), shownMs: clock.wallMs(), isVersioned: true };
    const { signal } = new AbortController();
    await finish(
      restoreVersion({ ...OBJECT, sha1, partBytes: [1], modifiedMs: 5 }, saved, body, stub({ ...a, signal })),
    );
    await reunite();
    expect(await b.textOf(b.current())).toBe("x");
    expect(effectsAt(b)).toEqual(["Deny"]);
  });

  test("an object is stored, and is deleted afterwards as one of the living bucket", async () => {
    const { a, b, reunite, finish } = await openBeforeLateDeletion(UNVERSIONED);
    await finish(a.put("confidential"));
    await reunite();
    await finish(a.objects.remove("docs", "a"));
    await reunite();
    expect(b.objects.buckets.deleted.ownerOf(await finish(b.objects.findDeleted("docs", "a")))).toBeUndefined();
    expect(effectsAt(b)).toEqual(["Deny"]);
  });

  test("an object is stored and deleted, and belongs to the history of the deleted bucket", async () => {
    const { a, b, reunite, finish } = await openBeforeLateDeletion(UNVERSIONED);
    await finish(a.put("confidential"));
    await finish(a.objects.remove("docs", "a"));
    await reunite();
    const deleted = await finish(b.objects.findDeleted("docs", "a"));
    expect(b.objects.buckets.deleted.ownerOf(deleted)?.settings.policy).toContain("Deny");
  });
});
