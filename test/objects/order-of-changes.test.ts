import type { Upload } from "../../src/blobs/put.ts";
import { endExpired } from "../../src/buckets/expiry.ts";
import { CaskError, type ErrorCode } from "../../src/core/errors.ts";
import { keyOfBytes } from "../../src/core/key.ts";
import { StoredKeys } from "../../src/iam/stored-keys.ts";
import type { ObjectVersion } from "../../src/metadata/object-version.ts";
import { ABORTED, UNFINISHED } from "../../src/metadata/object-version.ts";
import { MetadataStore } from "../../src/metadata/store/metadata-store.ts";
import type { TableCall } from "../../src/metadata/store/writer/thread.ts";
import { CacheObjects } from "../../src/objects/cache-objects.ts";
import { GarbageCollector } from "../../src/objects/gc/garbage-collector.ts";
import { MultipartUploads } from "../../src/objects/multipart/multipart-uploads.ts";
import { Objects } from "../../src/objects/objects.ts";
import { restoreObject } from "../../src/objects/restore.ts";
import { UniqueObjects } from "../../src/objects/unique-objects.ts";
import type { MetadataQuery } from "../../src/peer/metadata-protocol.ts";
import { Steps } from "../conformance/steps.ts";
import { PUT_NOWHERE } from "../support/fakes/fake-put.ts";
import { ManualClock } from "../support/fakes/manual-clock.ts";
import { SeededRandom } from "../support/fakes/seeded-random.ts";
import { spyLog, streamOf, stub } from "../support/fakes/stub.ts";
import { replicatorStub } from "../support/metadata/replicator.ts";
import { recordsOf } from "../support/metadata/rows.ts";

const KEY = keyOfBytes(Buffer.from("a"));
const { signal } = new AbortController();
const [NOW_MS, DAY_MS] = [1e12, 86_400_000];
const NAME = { bucket: "docs", name: "a" };
const DETAILS = { parts: [{ key: KEY, sizeBytes: 1, blobBytes: 1 }], sha1: "ab", modifiedMs: 5, metadata: {} };
const FILE = stub<ObjectVersion>({ ...NAME, id: "id", state: "live", expiresMs: null, sizeBytes: 1, details: DETAILS });
const PUBLISHED = { row: { ...FILE, details: JSON.stringify(DETAILS) } };
const NOTHING = { files: [], folders: [], next: null, last: "" };
const failure = (code: ErrorCode) => new CaskError(code, "as the test wants");
const returning = (value: unknown) => jest.fn((..._args: unknown[]) => value);

function setUp() {
  const steps = new Steps();
  const table = {
    find: returning(null),
    version: returning(FILE),
    deletedVersion: returning(FILE),
    hasDeleteMarker: returning(false),
    knownDeletion: returning(undefined),
    expired: returning([]),
    ended: returning([]),
    list: returning(NOTHING),
    listVersions: returning(NOTHING),
    uploads: returning([]),
    versionVector: returning({}),
    purgedMs: returning(0),
    lastPurgeMs: returning(0),
    hasEnded: returning(true),
    hasOpenProposal: returning(false),
    deletedByKey: returning([]),
    deletedBlobs: returning([]),
  };
  const metastore = {
    beginSlice: () => () => false,
    table,
    find: table.find,
    newId: () => "id",
    allCurrent: () => [],
    isDeleted: returning(false),
    clock: {
      wallMs: () => NOW_MS,
      certainMs: () => NOW_MS,
      exactMs: returning(NOW_MS),
      newMs: () => NOW_MS,
      isOwnWrong: false,
    },
    write: (name: string, ...args: unknown[]) => steps.take(name, args, name === "publish" ? PUBLISHED : true),
    endObjects: (ids: string[]) => steps.take("endAll", [ids], undefined),
    records: recordsOf(steps),
  };
  const buckets = {
    rule: returning({ ttlSeconds: null }),
    settings: returning({ maxBytes: null }),
    list: () => ["docs"],
    history: () => ({}),
    allowedAcl: () => undefined,
    ownKeepMs: () => new Map(),
    hasVersioning: () => false,
    encrypts: () => false,
    isPublic: () => false,
    checkQuota: jest.fn(),
    deleted: { isOrphaned: () => false },
    ...steps.slow({ set: null, remove: null }),
  };
  const ownNode = { uuid: "a", version: "0.2.0", live: true };
  const view = () => ({ self: "a", ownNode, nodes: [ownNode], order: () => [], writeQuorum: 2, leastReplicas: 2 });
  const opened = { kind: "stream", sizeBytes: 1, chunks: streamOf(), ...steps.instant("close") };
  const parts = {
    metastore,
    replicator: replicatorStub(steps),
    buckets,
    view,
    log: spyLog(),
    clock: new ManualClock(),
    put: {
      ...PUT_NOWHERE,
      ...steps.slow({ receive: PUT_NOWHERE.receive, store: { success: true, copies: [{}, {}], wanted: 3 } }),
    },
    get: steps.slow({ open: opened, openRange: opened }),
    ...steps.instant("onRemoval"),
  };
  return { ...parts, steps, table, objects: new Objects(stub(parts)) };
}

describe("objects", () => {
  test.each<[string, (objects: Objects) => Promise<unknown>, string]>([
    ["deleting a blob", (objects) => objects.deletedBlobs.add(KEY), "catchUp put onRemoval spread"],
    ["allowing a blob", (objects) => objects.deletedBlobs.allow(KEY), "catchUp delete spread"],
    ["a purge", (objects) => objects.history.purgeDeleted(), "catchUp correctPast put onRemoval spread"],
    [
      "new facts",
      (objects) => objects.setAttributes(async () => FILE, { acl: "private" }),
      "catchUp setAttributes spread",
    ],
    [
      "the end of a ttl",
      (objects) => objects.bucketRequests.set("docs", { ttlSeconds: null }),
      "catchUp endAll set spread",
    ],
    ["another setting", (objects) => objects.bucketRequests.set("docs", { maxBytes: 1 }), "catchUp set spread"],
    ["deleting a bucket", (objects) => objects.bucketRequests.remove("docs"), "catchUp endAll remove spread"],
    ["deleting no file", (objects) => objects.remove("docs", "a"), "catchUp spread"],
  ])("%s is acknowledged only when enough nodes have it", async (_name, change, expected) => {
    const { steps, objects, buckets, table } = setUp();
    buckets.rule.mockReturnValue({ ttlSeconds: 1 });
    table.expired.mockReturnValue(["old"]);
    expect(await steps.of(() => change(objects))).toBe(expected);
    steps.answer("spread", failure("TOO_FEW_COPIES"));
    expect(await steps.of(() => change(objects))).toBe(`${expected} !TOO_FEW_COPIES`);
  });

  test("invalid names are refused before any work", async () => {
    const { steps, objects, metastore } = setUp();
    const multipart = new MultipartUploads(stub({ objects, metastore }));
    for (const bad of [
      { ...NAME, bucket: "X" },
      { ...NAME, name: ".." },
    ]) {
      expect(await steps.of(() => objects.put(stub(bad), stub({})))).toBe("!BAD_REQUEST");
      expect(await steps.of(() => objects.remove(bad.bucket, bad.name))).toBe("!BAD_REQUEST");
      expect(await steps.of(() => multipart.begin(stub(bad)))).toBe("!BAD_REQUEST");
    }
    expect(await steps.of(() => objects.findDeleted("X", "a"))).toBe("!BAD_REQUEST");
    expect(await steps.of(() => objects.list("X", { limit: 1 }))).toBe("!BAD_REQUEST");
  });

  test("a small upload is noted first if it has a condition, and otherwise when it fails", async () => {
    const { steps, objects, buckets } = setUp();
    const put = (more = {}) =>
      steps.of(() => objects.put(stub({ ...NAME, ...more }), stub(steps.slow({ checkStaged: null })), signal));
    const stored = "catchUp+receive checkStaged note store";
    expect(await put()).toBe("catchUp+receive checkStaged store publish spread");
    expect(steps.result).toEqual({ version: FILE, isNew: true, copies: 2, replicas: 2, wanted: 3 });
    expect(steps.args["store"]?.[1]).toEqual({ signal });
    expect(buckets.checkQuota.mock.calls).toMatchObject([
      [NAME, 0],
      [NAME, 1],
    ]);
    steps.answer("decide", failure("PRECONDITION_FAILED"));
    expect(await put({ expected: "present" })).toBe(`${stored} decide abandon !PRECONDITION_FAILED`);
    steps.answer("publish", false);
    expect(await put()).toContain("checkStaged store publish note !INTERNAL");
    steps.answer("note", failure("NO_SPACE"));
    expect(await put({ expected: "present" })).toContain("checkStaged note abandon !NO_SPACE");
  });

  test("the body of an object that expires is not read while the time is uncertain", async () => {
    const { steps, objects, buckets, metastore } = setUp();
    buckets.rule.mockReturnValue({ ttlSeconds: 1 });
    metastore.clock.exactMs.mockImplementation(() => {
      throw failure("DONT_KNOW");
    });
    expect(await steps.of(() => objects.put(stub(NAME), stub({})))).toBe("catchUp !DONT_KNOW (unfinished)");
  });

  test("a deletion leaves a marker if there is an object, or unreachable nodes may know one", async () => {
    const { steps, objects, table } = setUp();
    const remove = async () => [await steps.of(() => objects.remove("docs", "a")), steps.result];
    expect(await remove()).toEqual(["catchUp spread", false]);
    table.find.mockReturnValueOnce(FILE);
    expect(await remove()).toEqual(["catchUp putDeleteMarker spread", true]);
    steps.answer("catchUp", ["b"]);
    expect(await remove()).toEqual(["catchUp putDeleteMarker spread", true]);
  });

  test("restoring ends an expired version, closes its source, and keeps a newer object", async () => {
    const { steps, objects, table } = setUp();
    const restore = () =>
      steps.of(async () => objects.copy(await objects.findDeleted("docs", "a"), { bucket: "docs", name: "a" }, signal));
    table.find.mockReturnValue({ ...FILE, expiresMs: NOW_MS });
    expect(await restore()).toBe("catchUp endAll open catchUp+receive store publish spread close");
    expect([steps.args["open"]?.[1], steps.args["store"]?.[1]]).toEqual([signal, { signal }]);
    table.find.mockReturnValue({ ...FILE, expiresMs: NOW_MS + 1 });
    expect(await restore()).toBe("catchUp spread !PRECONDITION_FAILED");
  });

  test("a node that is out of date asks another one whether a blob was deleted", async () => {
    const { steps, objects, replicator } = setUp();
    const check = () => steps.of(() => objects.deletedBlobs.assertAllowed(KEY));
    expect([objects.deletedBlobs.mayHave(KEY), await check()]).toEqual([false, ""]);
    replicator.mayBeNewer.mockImplementation((_bucket, name) => name === `blobs/${KEY}`);
    steps.answer("ask", { files: [FILE] }, NOTHING, null);
    expect([objects.deletedBlobs.mayHave(KEY), await check(), await check(), await check()]).toEqual([
      true,
      "ask !DELETED",
      "ask",
      "ask",
    ]);
    expect(steps.args["ask"]).toMatchObject([{ kind: "file", prefix: `blobs/${KEY}`, limit: 1 }]);
  });

  test.each(["file", "list"])("the node that asks for a %s learns who is silent", async (kind) => {
    const { steps, objects } = setUp();
    const query = stub<MetadataQuery>({ kind, bucket: "docs", prefix: "a", limit: 1 });
    expect(await objects.lookup.answer(query)).toEqual(NOTHING);
    steps.answer("catchUp", ["b", "c"]);
    await expect(objects.lookup.answer(query)).rejects.toThrow(": b, c");
    await expect(objects.listAll()).rejects.toThrow(": b, c");
  });

  test("expired objects are ended in batches, which need no quorum", async () => {
    const parts = setUp();
    parts.buckets.rule.mockReturnValue({ ttlSeconds: 2, isForAll: true });
    parts.table.expired.mockImplementationOnce((_bucket, _rule, limit) => Array(limit).fill("id"));
    expect(await parts.steps.of(() => endExpired(stub(parts), "docs", null))).toBe("endAll spread");
    expect(parts.steps.args["spread"]).toEqual([1]);
    expect(parts.table.expired.mock.lastCall?.[1]).toEqual({ untilMs: NOW_MS - 2_000, isForAll: true });
  });
});

describe("a multipart upload", () => {
  const OPENED = { ...FILE, state: "open", sizeBytes: UNFINISHED };
  function begun() {
    const parts = setUp();
    parts.table.version.mockReturnValue(OPENED);
    parts.table.list.mockReturnValue({ files: [{ ...FILE, name: "parts/id/00001" }] });
    return { ...parts, uploads: new MultipartUploads(stub(parts)) };
  }

  test("begins and ends on enough nodes", async () => {
    const { steps, uploads, table } = begun();
    table.list.mockReturnValue({ files: [], folders: [], next: null });
    expect(await steps.of(() => uploads.begin(stub(NAME)))).toBe("begin spread");
    expect(await steps.of(() => uploads.list("docs"))).toBe("catchUp");
    const aborted = { ...OPENED, state: "gone", sizeBytes: ABORTED, details: { sha1: "" } };
    table.version.mockReturnValue(aborted).mockReturnValueOnce(OPENED).mockReturnValueOnce(OPENED);
    expect(await steps.answer("endParts", false, true).of(() => uploads.abort("id"))).toBe(
      "abandon spread catchUp spread endParts endParts spread",
    );
  });

  test("is unknown only if all nodes say so", async () => {
    const { steps, uploads, table } = begun();
    expect(await steps.of(() => uploads.find("id"))).toBe("");
    table.version.mockReturnValueOnce(null);
    expect(await steps.of(() => uploads.find("id"))).toBe("catchUp");
    table.version.mockReturnValue(null);
    expect(await steps.of(() => uploads.abort("id"))).toBe("catchUp !NOT_FOUND");
    expect(await steps.answer("catchUp", ["b", "c"]).of(() => uploads.copyPart(stub({}), signal))).toBe(
      "catchUp !DONT_KNOW",
    );
    expect(String(steps.result)).toContain("b, c");
  });

  test("has durable parts with numbers from 1 to 10,000", async () => {
    const { steps, uploads, buckets } = begun();
    const put = (number: number) => steps.of(() => uploads.putPart({ id: "id", number }, stub({}), signal));
    for (const number of [0, 1.5, 10_001]) expect(await put(number)).toBe("!BAD_REQUEST");
    for (const number of [1, 10_000]) expect(await put(number)).toBe("catchUp+receive begin store publish spread");
    expect(steps.args["store"]?.[1]).toEqual({ signal });
    expect(buckets.checkQuota).toHaveBeenCalledWith(OPENED, 0);
  });

  test("keeps its parts until the object is acknowledged, also if a peer completed it", async () => {
    const { steps, uploads, table } = begun();
    const complete = (etag = "ab") =>
      steps.of(() =>
        uploads.complete(stub({ id: "id", parts: [{ number: 1, etag }], ...steps.slow({ check: undefined }) })),
      );
    expect(await complete()).toBe("catchUp check finish publish spread endParts");
    expect(await complete("other")).toBe("catchUp !BAD_REQUEST");
    steps.answer("catchUp", ["b"]);
    expect(await complete("other")).toBe("catchUp !DONT_KNOW");
    expect(await complete()).toContain("publish spread endParts");
    steps.answer("finish", false);
    expect(await complete()).toBe("catchUp check finish catchUp spread !NOT_FOUND");
    table.version.mockReturnValue(FILE).mockReturnValueOnce(OPENED);
    expect([await complete(), steps.result]).toEqual(["catchUp check finish spread endParts", FILE]);
  });

  test("from a backup is aborted if it fails, and checks the end of the body after the last part", async () => {
    const steps = new Steps();
    const putPart = (_part: unknown, upload: Upload) => upload.complete().then(() => FILE);
    const parts = steps.slow({ begin: "id", putPart, complete: null, abort: null, put: null, end: null });
    const restore = (sha1: string, partBytes: number[]) =>
      steps.of(() =>
        restoreObject(
          stub({ ...NAME, sha1, partBytes }),
          stub({ ...parts, take: () => [] }),
          stub({ objects: { ...parts, buckets: { hasVersioning: () => false } }, multipart: parts, signal }),
        ),
      );
    expect(await restore("", [1, 2])).toBe("begin putPart putPart end complete");
    expect(steps.args["putPart"]).toMatchObject([{ number: 2, isRestored: true }, { sizeBytes: 2 }, signal]);
    steps.answer("complete", failure("NO_SPACE"));
    expect(await restore("", [1])).toBe("begin putPart end complete abort !NO_SPACE");
    expect([await restore("ab", []), await restore("ab", [1, 2]), await restore("ab", [1])]).toEqual([
      "!BAD_REQUEST",
      "!BAD_REQUEST",
      "put",
    ]);
    expect(steps.args["put"]?.[2]).toBe(signal);
  });
});

test.each([
  ["public-read", "catchUp setAttributes spread"],
  ["private", "catchUp !DONT_KNOW"],
] as const)("with a low quorum and silent nodes, the ACL %s is set by: %s", async (acl, expected) => {
  const { steps, objects } = setUp();
  const set = () => objects.setAttributes(async () => stub({ details: { acl } }), { acl }); // silent nodes may have another one
  expect(await steps.answer("catchUp", ["b", "c"]).of(set)).toBe(expected);
});

test("an entry of a cache needs one node, and is abandoned if another upload was first", async () => {
  const parts = setUp();
  const { steps, table } = parts;
  const put = (isOnce: boolean, name = "a") =>
    steps.of(() => new CacheObjects(stub(parts)).put(stub({ ...NAME, name }), isOnce, stub({}), signal));
  expect(await put(false, "..")).toBe("!BAD_REQUEST");
  expect(await put(false)).toBe("receive note store publish spread");
  expect([steps.args["store"]?.[1], steps.args["spread"]]).toMatchObject([{ quorum: 1, signal }, [1]]);
  steps.answer("decide", failure("DONT_KNOW"), failure("PRECONDITION_FAILED"));
  expect(await put(true)).toBe("catchUp receive note store catchUp decide publish spread");
  expect(await put(true)).toBe("catchUp receive note store catchUp decide abandon !PRECONDITION_FAILED");
  steps.answer("publish", false);
  expect(await put(false)).toBe("receive note store publish spread");
  table.version.mockReturnValue(null);
  expect(await put(false)).toBe("receive note store publish !INTERNAL");
});

test("an object with a hash in its key is deleted even if its existence is uncertain", async () => {
  const parts = setUp();
  const { steps, table } = parts;
  const unique = new UniqueObjects(stub({ ...parts, bucket: "docs" }));
  const remove = (name = `a_${"0".repeat(40)}.txt`) => steps.of(() => unique.remove(name));
  expect(await remove()).toBe("catchUp !NOT_FOUND");
  steps.answer("catchUp", ["b"]);
  expect([await remove(), await remove("a.txt")]).toEqual(["catchUp putDeleteMarker spread", "catchUp !DONT_KNOW"]);
  for (const path of [".", "a/", "a".repeat(973)])
    expect(await steps.of(() => unique.put(path, undefined, stub({}), signal))).toBe("!BAD_REQUEST");
  table.hasDeleteMarker.mockReturnValue(false);
  await unique.put("a".repeat(972), undefined, stub({}), signal);
  expect(steps.args["store"]?.[1]).toEqual({ signal });
});

describe("removal", () => {
  function removing() {
    const parts = setUp();
    parts.steps.answer("beginRemoval", [FILE]).answer("purge", 0).answer("endDeleteMarkers", 0).answer("shrink", 1);
    const removal = new GarbageCollector(stub({ ...parts, keepMs: 7, ...parts.steps.slow({ removeReplica: null }) }));
    return { ...parts, step: () => parts.steps.of(() => removal.step(signal)) };
  }

  test("forgets a version after its bytes, and looks for replicas of earlier deletions once", async () => {
    const { steps, step, table } = removing();
    table.deletedByKey.mockReturnValue([KEY]);
    table.deletedBlobs.mockReturnValue([KEY]);
    const rest = "correctPast all endDeleteMarkers all beginRemoval removeReplica endRemoval purge";
    expect(await step()).toBe(`catchUp removeReplica majority removeReplica ${rest}`);
    expect(await step()).toBe(`removeReplica majority ${rest}`);
    expect(steps.args).toMatchObject({
      beginRemoval: [NOW_MS - 7, 200, 0, { a: 1 }],
      endRemoval: [["id"]],
      purge: [NOW_MS - 7 - DAY_MS, { a: 1 }, 200],
    });
    expect(table.ended).toHaveBeenLastCalledWith(NOW_MS, NOW_MS - DAY_MS, 200, expect.any(Function));
  });

  test.each([
    [198, "idle"],
    [199, "busy"],
  ])("after %i expired objects and one of a full bucket is %s", async (count, result) => {
    const { steps, step, table, buckets } = removing();
    buckets.rule.mockReturnValue({ ttlSeconds: 2 });
    buckets.settings.mockReturnValue({ maxBytes: 5 });
    table.expired.mockReturnValue(Array(count).fill("id"));
    expect(await step()).not.toContain("+");
    expect([steps.result, steps.args["spread"]]).toEqual([result, [1]]);
    expect(table.expired.mock.lastCall?.[1]).toEqual({ untilMs: NOW_MS - 2_000 });
  });

  test("reports a wrong clock once, and a replica that stays each time", async () => {
    const { steps, step, metastore, log } = removing();
    steps.answer("removeReplica", failure("STORAGE_FAILED"));
    const counts = [];
    for (const isWrong of [true, true, false, true]) {
      metastore.clock.isOwnWrong = isWrong;
      await step();
      counts.push(log.error.mock.calls.length);
    }
    expect([counts, log.warn.mock.calls.length, steps.args["endRemoval"]]).toEqual([[1, 1, 1, 2], 4, [[]]]);
  });
});

test("a stored key has limits, and is taken back if too few nodes note it", async () => {
  const parts = setUp();
  const { steps } = parts;
  const keys = new StoredKeys(
    stub({
      ...parts,
      random: new SeededRandom(1),
      view: () => ({ ...parts.view(), joined: true }),
      configured: [{ name: "root", right: "admin", buckets: null }],
      secrets: ["secret"],
    }),
  );
  const add = (name: string, count = 1, bucket = "docs") =>
    steps.of(() => keys.add({ name, right: "read", buckets: Array(count).fill(bucket) }));
  expect([await add("anonymous"), await add("a", 0), await add("a", 101), await add("a", 1, "X")]).toEqual(
    Array(4).fill("!BAD_REQUEST"),
  );
  expect([await add("root"), await add("a", 100), steps.args["spread"]]).toEqual([
    "!PRECONDITION_FAILED",
    "put put spread",
    ["majority"],
  ]);
  steps.answer("spread", new CaskError("TOO_FEW_COPIES", "b is full"), 1);
  expect(await add("a")).toBe("put put spread spread atomically deleteObserved !TOO_FEW_COPIES");
  expect(String(steps.result)).toContain("b is full. The key was not added");
});

test("a long answer is stored ten parts at a time, and discarded if it ends early", async () => {
  const steps = new Steps();
  const call = ({ name, args }: TableCall) => steps.take(name, [...args], 1);
  const table = {
    greatestId: () => null,
    has: () => true,
    isComplete: () => true,
    purged: () => ({}),
    ...steps.instant("close"),
  };
  const metastore = new MetadataStore(
    stub({ clock: new ManualClock(), random: new SeededRandom(1) }),
    stub(table),
    stub({ call, ...steps.slow({ close: null }) }),
  );
  const end = { versions: [], end: { seen: {}, purged: {} } };
  const apply = (count: number, ...last: object[]) =>
    steps.of(() => metastore.apply(streamOf(...Array(count).fill({ versions: [] }), ...last)));
  expect([await apply(0, end), steps.result]).toEqual(["", 0]);
  expect([await apply(11, end), metastore.recordChanges]).toEqual([`stage${"+stage".repeat(9)} stage apply`, 0]);
  expect(await apply(1)).toBe("stage discard !PEER_FAILED");
  expect(await steps.of(() => metastore.close())).toBe("close close");
});
