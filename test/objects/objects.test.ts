import { CaskError } from "../../src/core/errors.ts";
import { keyOfBytes } from "../../src/core/key.ts";
import type { ObjectVersion } from "../../src/metadata/object-version.ts";
import { Objects } from "../../src/objects/objects.ts";
import { Steps } from "../conformance/steps.ts";
import { PUT_NOWHERE } from "../support/fakes/fake-put.ts";
import { ManualClock } from "../support/fakes/manual-clock.ts";
import { streamOf, stub } from "../support/fakes/stub.ts";
import { replicatorStub } from "../support/metadata/replicator.ts";
import { recordsOf } from "../support/metadata/rows.ts";

describe("the steps of a change", () => {
  const KEY = keyOfBytes(Buffer.from("a"));
  const FILE = { bucket: "docs", name: "a", type: null, headers: {}, metadata: {}, expiresMs: null };
  const VERSION = stub<ObjectVersion>({ ...FILE, id: "1", details: {} });
  const { signal } = new AbortController();

  const setAttributes = (objects: Objects) => objects.setAttributes(async () => VERSION, { tags: {} });
  const publish = (objects: Objects) => objects.uploads.publish({ expected: undefined, upload: async () => VERSION });

  function setUp() {
    const steps = new Steps();
    const table = {
      find: jest.fn().mockReturnValue(VERSION),
      version: () => VERSION,
      deletedVersion: () => VERSION,
      hasDeleteMarker: jest.fn(),
      knownDeletion: jest.fn(),
      expired: () => ["1"],
      list: () => ({ files: [] }),
      listVersions: () => ({ files: [] }),
    };
    const clock = { exactMs: jest.fn().mockReturnValue(1), certainMs: () => 1 };
    const metastore = {
      records: recordsOf(steps),
      ...steps.slow({ add: null }),
      write: (name: string, ...args: unknown[]) =>
        steps.take(name, args, name === "publish" ? { row: { ...VERSION, details: "{}" } } : true),
      endObjects: (ids: string[]) => steps.take("endAll", [ids], undefined),
      newId: () => "1",
      find: jest.fn().mockReturnValue(null),
      table,
      clock,
    };
    const nodes = ["b", "c"].map((baseUrl) => ({ baseUrl, version: "0.2.0" }));
    const objects = new Objects(
      stub({
        clock: new ManualClock(),
        replicator: replicatorStub(steps),
        metastore,
        ...steps.instant("onRemoval"),
        buckets: {
          ...steps.slow({ set: null, remove: null }),
          ...steps.instant("checkQuota"),
          deleted: { isOrphaned: () => false },
          rule: () => ({ ttlSeconds: 1 }),
          isPublic: () => false,
          list: () => [],
          settings: () => ({}),
          history: () => ({}),
          allowedAcl: () => undefined,
          encrypts: () => false,
          hasVersioning: () => false,
        },
        put: { ...PUT_NOWHERE, ...steps.slow({ receive: PUT_NOWHERE.receive, store: PUT_NOWHERE.store }) },
        view: () => ({ nodes }),
      }),
    );
    return { steps, objects, metastore, nodes };
  }

  it.each<[string, (objects: Objects) => Promise<unknown>, string]>([
    ["deleteBlob", (objects) => objects.deletedBlobs.add(KEY), "catchUp put onRemoval spread"],
    ["allowBlob", (objects) => objects.deletedBlobs.allow(KEY), "catchUp delete spread"],
    ["purgeDeleted", (objects) => objects.history.purgeDeleted(), "catchUp correctPast put onRemoval spread"],
    ["setAttributes", (objects) => setAttributes(objects), "catchUp setAttributes spread"],
    ["setBucket", (objects) => objects.bucketRequests.set("docs", { ttlSeconds: null }), "catchUp endAll set spread"],
    ["removeBucket", (objects) => objects.bucketRequests.remove("docs"), "catchUp endAll remove spread"],
    ["remove", (objects) => objects.remove("docs", "a"), "catchUp putDeleteMarker spread"],
    ["findDeleted of an expired file", (objects) => objects.findDeleted("docs", "a"), "catchUp endAll"],
  ])("wait for each other in %s", async (_name, change, expected) => {
    const { steps, objects } = setUp();
    expect(await steps.of(() => change(objects))).toBe(expected);
  });

  it("do not begin with an invalid bucket or object key", async () => {
    const { steps, objects } = setUp();
    for (const change of [
      () => objects.put({ ...FILE, bucket: "A" }, stub({})),
      () => objects.put({ ...FILE, name: "" }, stub({})),
      () => objects.remove("A", "a"),
      () => objects.remove("docs", ""),
      () => objects.findDeleted("A", "a"),
      () => objects.list("A", { limit: 1 }),
    ])
      expect(await steps.of(change)).toBe("!BAD_REQUEST");
  });

  it("check the quota and the time before the body is read", async () => {
    const { steps, objects, metastore } = setUp();
    const put = () => steps.of(() => objects.put(FILE, stub({}), signal));
    expect(await put()).toBe("catchUp+checkQuota+receive checkQuota store publish spread");
    expect(steps.args).toMatchObject({ checkQuota: [{ bucket: "docs", name: "a" }, 1], store: [{}, { signal }] });
    metastore.clock.exactMs.mockImplementation(() => {
      throw new CaskError("DONT_KNOW", "");
    });
    expect(await put()).toBe("catchUp !DONT_KNOW (unfinished)");
  });

  it("abandon an upload whose bytes or condition fail, and close the source of a copy", async () => {
    const [{ steps, objects }, close] = [setUp(), jest.fn()];
    steps.answer("decide", new CaskError("PRECONDITION_FAILED", ""));
    const copy = () =>
      steps.of(() =>
        objects.writeOpened({ ...FILE, expected: "absent" }, stub({ kind: "stream", chunks: streamOf(), close }), {
          signal,
        }),
      );
    expect(await copy()).toMatch(/store decide abandon !PRECONDITION_FAILED$/);
    steps.answer("store", new Error("full"));
    expect(await copy()).toContain("store abandon !full");
    expect([close.mock.calls.length, steps.args["store"]?.[1]]).toEqual([2, { signal }]);
  });

  it("say why they can't be made", async () => {
    const { steps, objects, metastore } = setUp();
    steps.answer("publish", false).answer("setAttributes", false);
    await expect(publish(objects)).rejects.toMatchObject({ code: "INTERNAL" });
    metastore.table.hasDeleteMarker.mockReturnValue(true);
    await expect(publish(objects)).rejects.toMatchObject({ code: "NAME_DELETED" });
    await expect(setAttributes(objects)).rejects.toThrow("replaced or deleted meanwhile");
    metastore.find.mockReturnValue(VERSION);
    expect(await steps.of(() => objects.findDeleted("docs", "a"))).toBe("catchUp spread !PRECONDITION_FAILED");
  });
});
